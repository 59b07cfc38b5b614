"""API authorization by a key's scopes and by the role of the member who owns the key."""

import pytest

from foundation.audit.sequencer import current_rows
from tests.vaults.api.callers import client_with_scopes
from tests.vaults.api.endpoints import UNKNOWN
from tests.vaults.client import ApiReply, Client, SignedApiRequest, send
from tests.vaults.conftest import ACTOR, Tenant
from tests.vaults.openapi_conformance import document
from vaults import services
from vaults.models import Node
from vaults.scopes import ALL_SCOPES, KNOWN_SCOPES, READ_SCOPES

GROUP = "/wallets/mpc/vaults/{vault_id}/key_share_holder_groups/{key_share_holder_group_id}"
HOLDER = "/vaults/{vault_id}/groups/{key_share_holder_group_id}/holders/{tss_node_id}"
ENDPOINT = "/webhooks/endpoints/{endpoint_id}"
PROVISIONED = ("members", "api_keys", "tokens", "enrolment_codes")
PUBLIC, ANY_KEY = "public", "any key"
# The scope that each endpoint needs. A new endpoint must be listed here, independently of its view.
CALLS = {
    PUBLIC: ("GET /openapi.json",),
    ANY_KEY: ("GET /wallets/mpc/cobo_key_share_holders", "GET /webhooks/events/definitions"),
    "mpc_project.create": ("POST /wallets/mpc/projects",),
    "mpc_project.read": ("GET /wallets/mpc/projects", "GET /wallets/mpc/projects/{project_id}"),
    "mpc_project.update": ("PUT /wallets/mpc/projects/{project_id}",),
    "mpc_vault.create": ("POST /wallets/mpc/vaults",),
    "mpc_vault.read": (
        "GET /vaults/{vault_id}/addresses",
        "GET /vaults/{vault_id}/addresses/allocated",
        "GET /vaults/{vault_id}/balances",
        "GET /vaults/{vault_id}/balances/addresses",
        "GET /vaults/{vault_id}/balances/total",
        "GET /vaults/{vault_id}/coins",
        "GET /vaults/{vault_id}/policy",
        "GET /wallets/mpc/vaults",
        "GET /wallets/mpc/vaults/{vault_id}",
    ),
    "mpc_vault.update": (
        "POST /vaults/{vault_id}/addresses",
        "POST /vaults/{vault_id}/coins/freeze",
        "POST /vaults/{vault_id}/coins/unfreeze",
        "POST /vaults/{vault_id}/deposits/rescan",
        "POST /vaults/{vault_id}/deposits/rescan/cancel",
        "POST /vaults/{vault_id}/deposits/rescan/estimate",
        "POST /rates",
        "POST /rates/delete",
        "PUT /vaults/{vault_id}/policy",
        "PUT /wallets/mpc/vaults/{vault_id}",
    ),
    "payment.create": (
        "POST /requests/{tss_request_id}/replace",
        "POST /transfers/{transfer_id}/cancel",
        "POST /transfers/{transfer_id}/speed_up",
        "POST /vaults/{vault_id}/transfers",
        "POST /vaults/{vault_id}/transfers/batch",
        "POST /vaults/{vault_id}/transfers/estimate",
    ),
    "key_request.create": (
        "POST /bulk_changes",
        "POST /bulk_changes/{bulk_change_id}/retry",
        "POST /wallets/mpc/vaults/{vault_id}/key_share_holder_groups",
        "POST /wallets/mpc/vaults/{vault_id}/tss_requests",
    ),
    # These need one of the two scopes above, depending on the request's type.
    "mpc_key_group.create": (
        "POST /requests/{tss_request_id}/remind",
        "POST /requests/{tss_request_id}/retry",
        "POST /vaults/{vault_id}/requests",
    ),
    "organisation.manage": (
        "PUT /vaults/{vault_id}/labels",
        "GET /members/{member_id}/offboarding",
        "POST /members/{member_id}/offboarding",
        "GET /reminder_schedule",
        "PUT /reminder_schedule",
        *(f"{method} /{path}" for method in ("GET", "PUT") for path in PROVISIONED),
        "POST /members/{member_id}/invitation",
        "POST /members/{member_id}/invitation/revoke",
        "POST /api_keys/{api_key_id}/revoke",
        "POST /tokens/{token_id}/revoke",
    ),
    "audit.read": ("GET /audit_events",),
    "mpc_key_group.read": (
        "GET /bulk_changes",
        "GET /bulk_changes/{bulk_change_id}",
        "GET /deposits",
        "GET /deposits/{deposit_id}",
        "GET /vaults/{vault_id}/deposits",
        "GET /vaults/{vault_id}/statement",
        "GET /vaults/{vault_id}/statement/movements",
        "GET /groups",
        "GET /nodes",
        "GET /nodes/{tss_node_id}",
        "GET /nodes/{tss_node_id}/requests",
        "GET /vaults",
        "GET /vaults/{vault_id}",
        "GET /requests",
        "GET /requests/{tss_request_id}",
        "GET /requests/{tss_request_id}/approvals",
        "GET /requests/{tss_request_id}/evidence",
        "GET /requests/{tss_request_id}/abilities",
        "GET /requests/{tss_request_id}/explain",
        "GET /requests/{tss_request_id}/export",
        "GET /requests/{tss_request_id}/intent",
        "GET /requests/{tss_request_id}/receipt",
        "GET /requests/{tss_request_id}/timeline",
        "GET /vaults/{vault_id}/backups",
        "GET /sweeps/{sweep_id}",
        "GET /transfers",
        "GET /transfers/{transfer_id}",
        "GET /vaults/{vault_id}/requests",
        "GET /vaults/{vault_id}/transfers",
        "GET /wallets/mpc/vaults/{vault_id}/key_share_holder_groups",
        f"GET {GROUP}",
        "GET /wallets/mpc/vaults/{vault_id}/key_share_holders",
        "GET /wallets/mpc/vaults/{vault_id}/key_share_holders/{tss_node_id}",
        "GET /wallets/mpc/vaults/{vault_id}/tss_requests",
        "GET /wallets/mpc/vaults/{vault_id}/tss_requests/{tss_request_id}",
    ),
    "mpc_key_group.update": (
        f"POST {HOLDER}/replace",
        "POST /vaults/{vault_id}/groups/{key_share_holder_group_id}/undelete",
        "PUT /vaults/{vault_id}/groups/{key_share_holder_group_id}/refresh_schedule",
        f"PUT {GROUP}",
    ),
    "mpc_key_group.delete": (
        "POST /nodes/{tss_node_id}/retire",
        f"POST {GROUP}/delete",
    ),
    "request.comment": ("POST /requests/{tss_request_id}/comments",),
    "request.cancel": (
        "POST /bulk_changes/{bulk_change_id}/cancel",
        "POST /requests/{tss_request_id}/cancel",
        "POST /wallets/mpc/vaults/{vault_id}/tss_requests/{tss_request_id}/cancel",
    ),
    "wallet.create": ("POST /wallets",),
    "wallet.create_address": ("POST /wallets/{wallet_id}/addresses",),
    "wallet.read": (
        "GET /wallets",
        "GET /wallets/chains",
        "GET /wallets/enabled_chains",
        "GET /wallets/tokens",
        "GET /wallets/enabled_tokens",
        "GET /wallets/check_address_validity",
        "GET /wallets/{wallet_id}",
        "GET /wallets/{wallet_id}/addresses",
        "GET /wallets/{wallet_id}/addresses/{address}/tokens",
        "GET /wallets/{wallet_id}/tokens",
    ),
    "transaction.read": ("GET /transactions", "GET /transactions/{transaction_id}"),
    "transaction.withdraw": ("POST /transactions/transfer",),
    "transaction.estimate_fee": ("POST /transactions/estimate_fee",),
    "transaction.contract_call": ("POST /transactions/contract_call",),
    "transaction.message_sign": ("POST /transactions/message_sign",),
    "transaction.manage": (
        "POST /transactions/{transaction_id}/cancel",
        "POST /transactions/{transaction_id}/speedup",
        "POST /transactions/{transaction_id}/drop",
    ),
    "webhook.edit": (
        "POST /webhooks/endpoints",
        f"PUT {ENDPOINT}",
        f"POST {ENDPOINT}/rotate_secret",
        f"GET {ENDPOINT}/secret",
        "POST /webhooks/events/trigger",
    ),
    "webhook.read": (
        "GET /events/stream",
        "GET /webhooks/endpoints",
        f"GET {ENDPOINT}",
        f"GET {ENDPOINT}/events",
        f"GET {ENDPOINT}/events/{{event_id}}",
        f"GET {ENDPOINT}/events/{{event_id}}/logs",
    ),
    "sweep.create": ("POST /vaults/{vault_id}/sweeps",),
    "webhook.resend": (
        f"POST {ENDPOINT}/resend",
        f"POST {ENDPOINT}/events/{{event_id}}/resend",
        f"POST {ENDPOINT}/events/{{event_id}}/retry",
    ),
    "api_key.read": ("GET /developers/api_key_info",),
    "callback.read": ("GET /developers/callback_messages",),
}
# A key of 0.7.0 keeps what it had.
WIDER = {
    **dict.fromkeys(("sweep.create", "payment.create", "key_request.create"), ("mpc_key_group.create",)),
    "request.cancel": ("mpc_key_group.delete",),
    "request.comment": ("mpc_key_group.create",),
}


def send_with_unknown_ids(client: Client, call: str) -> ApiReply:
    """Send the request with ids that do not exist, and return the response."""
    method, path = call.split()
    return client.send(client.sign(method, path.format(**UNKNOWN)))


def test_the_scope_table_lists_every_documented_endpoint() -> None:
    documented = {
        f"{method.upper()} {path.removeprefix('/v2')}"
        for path, item in document()["paths"].items()
        for method in set(item) - {"parameters"}
    }
    assert sorted(call for calls in CALLS.values() for call in calls) == sorted(documented)
    # This is a Cobo scope for which Quorate has no endpoint.
    assert set(ALL_SCOPES) - set(CALLS) == {"callback.resend"}


def test_every_endpoint_needs_its_scope_and_no_other(tenant: Tenant) -> None:
    refused = 0
    for scope, calls in CALLS.items():
        granting = (scope, *WIDER.get(scope, ()))
        without = client_with_scopes(tenant, tuple(each for each in ALL_SCOPES if each not in granting))
        only = client_with_scopes(tenant, (scope,) if scope in KNOWN_SCOPES else ())
        for call in calls:
            # A stream that is let in does not end.
            if call != "GET /events/stream":
                assert send_with_unknown_ids(only, call).status not in (401, 403), call
            if scope in (PUBLIC, ANY_KEY):
                assert send_with_unknown_ids(without, call).status == 200, call
                continue
            assert send_with_unknown_ids(without, call).error == (403, 2025, ""), call
            refused += 1
    assert current_rows().filter(act="api.denied", detail__contains="have the scope").count() == refused


@pytest.mark.core
@pytest.mark.parametrize("role", ["approver", "auditor"])
def test_keys_of_approvers_and_auditors_are_refused_on_every_write_endpoint(
    tenant: Tenant, role: str
) -> None:
    """Whatever scopes the key has. An approver may only comment."""
    user = services.create_user(actor=ACTOR, username="ann", password="x")
    member = services.add_member(
        actor=ACTOR, organisation=tenant.organisation, user=user, role=role, name="Ann"
    )
    client = client_with_scopes(tenant, KNOWN_SCOPES, member)
    for scope, calls in CALLS.items():
        for call in calls:
            if (role, scope) == ("approver", "request.comment"):
                assert send_with_unknown_ids(client, call).status == 404
            elif scope not in (PUBLIC, ANY_KEY) and not scope.endswith(".read"):
                assert send_with_unknown_ids(client, call).error == (403, 2025, ""), call
            else:
                assert call.startswith("GET "), f"{call} changes something, and readers may make it"


def test_every_non_public_endpoint_refuses_an_unsigned_request(tenant: Tenant) -> None:
    for scope, calls in CALLS.items():
        for call in calls:
            method, path = call.split()
            reply = send(SignedApiRequest(method, f"/v2{path.format(**UNKNOWN)}", "", b"", {}))
            assert scope == PUBLIC or reply.error == (401, 2022, ""), call


@pytest.mark.core
@pytest.mark.parametrize("role", ["approver", "auditor"])
def test_a_role_limits_a_members_key(tenant: Tenant, role: str) -> None:
    user = services.create_user(actor=ACTOR, username="ann", password="x")
    member = services.add_member(
        actor=ACTOR, organisation=tenant.organisation, user=user, role="operator", name="Ann"
    )
    client = client_with_scopes(tenant, ALL_SCOPES, member)
    body = {"name": "by ann", "vault_type": "Org-Controlled"}
    assert client.post("/wallets/mpc/vaults", body).status == 201
    services.change_role(actor=ACTOR, member=member, role=role)
    # At once: the role is read with every call.
    assert client.post("/wallets/mpc/vaults", body | {"name": "again"}).error == (403, 2025, "")
    assert client.get("/wallets/mpc/vaults", "vault_type=Org-Controlled").status == 200


def test_denied_requests_are_audited_with_the_reason(tenant: Tenant) -> None:
    """R14 and the vault's policy: what the service itself refuses is written down like a missing scope."""
    vault_id = tenant.vault()
    body = tenant.key_gen_body(tenant.group(vault_id))
    path = f"/wallets/mpc/vaults/{vault_id}/tss_requests"
    user = services.create_user(actor=ACTOR, username="ann", password="x")
    ann = services.add_member(
        actor=ACTOR, organisation=tenant.organisation, user=user, role="operator", name="Ann"
    )
    Node.objects.update(owner=ann)
    assert client_with_scopes(tenant, ALL_SCOPES, ann).post(path, body).error == (403, 2025, "")
    assert "At least one other person must approve" in current_rows().latest("sequence").detail
    nobody = {"creators": {"Refresh": ["admin"]}}
    assert tenant.client.put(f"/vaults/{vault_id}/policy", nobody).status == 200
    assert tenant.client.post(path, body).error == (403, 2025, "type")
    row = current_rows().latest("sequence")
    assert (row.act, row.subject) == ("api.denied", f"POST /v2{path}"[:120])
    assert "a request of type KeyGen may be created by nobody" in row.detail


def test_api_key_info_returns_the_name_scopes_and_timestamps(tenant: Tenant) -> None:
    info = client_with_scopes(tenant, READ_SCOPES).get("/developers/api_key_info").json
    assert info["name"] == "limited"
    assert (info["callback_url"], info["valid_ips"], info["role_scopes"]) == ("", [], [])
    assert info["expired_timestamp"] is None
    assert type(info["created_timestamp"]) is type(info["updated_timestamp"]) is int
    assert info["scopes"] == sorted(READ_SCOPES)

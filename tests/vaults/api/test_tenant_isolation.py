"""Tenant isolation: no endpoint reads or changes the objects of another organisation."""

import itertools
import re
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from foundation.audit.sequencer import current_rows
from foundation.events.models import Delivery, WebhookEndpoint
from quorate.payments.models import Transfer
from tests.vaults.api.endpoints import (
    _PARAMETER,
    UNKNOWN,
    ids_of,
    routes,
)
from tests.vaults.conftest import Tenant
from tests.vaults.openapi_conformance import document, resolve_reference
from tss.models import TssRequest
from vaults.models import Group, Project, Vault

# The database decides these races and refusals: both databases have to.


WITH_IDS = [route for route in routes() if "<" in route[1]]
# A stream does not end by itself: tests/config/views/test_event_stream.py.
STREAMS = ["/events/stream"]
LISTS = [path for method, path in routes() if method == "GET" and "<" not in path and path not in STREAMS]


def test_the_tenant_isolation_test_can_fill_in_every_path_parameter() -> None:
    for _, path in WITH_IDS:
        assert "<" not in _PARAMETER.sub("", path), "a parameter that this test would not fill in"


MODELS = (Project, Vault, Group, TssRequest, WebhookEndpoint, Delivery, Transfer)


def snapshot() -> list[Any]:
    return [list(model.objects.order_by("pk").values()) for model in MODELS]


def test_an_id_of_another_tenant_in_any_path_returns_the_same_404_as_an_unknown_id(
    tenant: Tenant, other_tenant: Tenant
) -> None:
    """404 for every mixture of own and foreign ids; same answer and same trace as for no object."""
    mine, theirs = ids_of(tenant), ids_of(other_tenant)
    before = snapshot()
    calls = 0
    for method, route in WITH_IDS:
        names = _PARAMETER.findall(route)
        for choice in itertools.product((mine, theirs), repeat=len(names)):
            if all(source is mine for source in choice):
                continue
            seen = []
            for foreign in (theirs, UNKNOWN):
                path = route
                for name, source in zip(names, choice, strict=True):
                    value = mine[name] if source is mine else foreign[name]
                    path = path.replace(f"<id:{name}>", value)
                rows = current_rows().count()
                body = None if method == "GET" else {"name": "taken over"} if "/mpc/" in path else {}
                reply = tenant.client.send(tenant.client.sign(method, path, body=body))
                assert reply.error == (404, 2028, ""), (method, path)
                denial = current_rows().order_by("-sequence")[0]
                assert (denial.act, denial.subject) == ("api.denied", f"{method} /v2{path}"[:120])
                seen.append((reply.json["error_message"], current_rows().count() - rows))
                calls += 1
            assert seen[0] == seen[1], (method, route)
    assert calls > 40
    assert snapshot() == before


@pytest.mark.parametrize("path", LISTS)
def test_lists_show_own_objects_only(tenant: Tenant, other_tenant: Tenant, path: str) -> None:
    mine, theirs = ids_of(tenant), ids_of(other_tenant)
    required = {"mpc/vaults": "vault_type=Org-Controlled", "check_address_validity": "chain_id=ETH&address=1"}
    reply = tenant.client.get(path, "".join(query for end, query in required.items() if path.endswith(end)))
    assert reply.status == 200
    text = reply.body.decode()
    for name, value in theirs.items():
        assert value not in text, name
    assert str(other_tenant.organisation.id) not in text
    assert other_tenant.client.public_key not in text
    if path.endswith("/vaults"):
        assert mine["vault_id"] in text


Ids = dict[str, str]
VAULT = "/wallets/mpc/vaults/{vault_id}"
GROUPS, REQUESTS = f"{VAULT}/key_share_holder_groups", f"{VAULT}/tss_requests"
REPLACE = "/vaults/{vault_id}/groups/{key_share_holder_group_id}/holders/{tss_node_id}/replace"


def _group(own: Ids, named: Ids) -> Any:
    ids = [own["tss_node_id"], named["spare_node_id"]]
    holders = [{"name": f"holder {i}", "type": "API", "tss_node_id": each} for i, each in enumerate(ids)]
    return {
        "key_share_holder_group_type": "MainGroup",
        "participants": 2,
        "threshold": 2,
        "key_share_holders": holders,
    }


def _sharing(own: Ids, named: Ids) -> Any:
    source = {"key_share_holder_group_id": named["key_share_holder_group_id"], "tss_node_ids": ["x", "y"]}
    target = own["key_share_holder_group_id"]
    return {
        "type": "KeyGenFromKeyGroup",
        "target_key_share_holder_group_id": target,
        "source_key_share_holder_group": source,
    }


# Each object that a call names beside its path, and the query or body of a call that names it.
NAMED: dict[tuple[str, str], Callable[[Ids, Ids], Any]] = {
    ("GET /requests", "vault_id"): lambda own, named: f"vault_id={named['vault_id']}",
    ("GET /groups", "vault_id"): lambda own, named: f"vault_id={named['vault_id']}",
    ("GET /groups", "tss_node_id"): lambda own, named: f"tss_node_id={named['tss_node_id']}",
    ("PUT /api_keys", "member_id"): lambda own, named: {
        "name": "x",
        "scopes": [],
        "member_id": named["member_id"],
        "public_key": "00",
    },
    ("PUT /tokens", "member_id"): lambda own, named: {
        "token": "x",
        "name": "x",
        "member_id": named["member_id"],
    },
    ("PUT /enrolment_codes", "member_id"): lambda own, named: {
        "code": "x",
        "name": "x",
        "member_id": named["member_id"],
    },
    ("GET /deposits", "vault_id"): lambda own, named: f"vault_id={named['vault_id']}",
    ("GET /transfers", "vault_id"): lambda own, named: f"vault_id={named['vault_id']}",
    **{
        (call, "tss_request_id"): lambda own, named: f"tss_request_id={named['tss_request_id']}"
        for call in ("GET /transfers", "GET /vaults/{vault_id}/transfers")
    },
    ("GET /requests", "group"): lambda own, named: f"group={named['key_share_holder_group_id']}",
    ("GET /vaults/{vault_id}/requests", "group"): lambda own, named: (
        f"group={named['key_share_holder_group_id']}"
    ),
    ("GET /wallets/mpc/vaults", "project_id"): lambda own, named: (
        f"vault_type=User-Controlled&project_id={named['project_id']}"
    ),
    (f"GET {VAULT}/key_share_holders", "key_share_holder_group_ids"): lambda own, named: (
        f"key_share_holder_group_ids={named['key_share_holder_group_id']}"
    ),
    (f"GET {REQUESTS}", "key_share_holder_group_id"): lambda own, named: (
        f"key_share_holder_group_id={named['key_share_holder_group_id']}"
    ),
    ("POST /wallets/mpc/vaults", "project_id"): lambda own, named: {
        "name": "x",
        "vault_type": "User-Controlled",
        "project_id": named["project_id"],
    },
    (f"POST {GROUPS}", "key_share_holders[].tss_node_id"): _group,
    (f"POST {REQUESTS}", "target_key_share_holder_group_id"): lambda own, named: {
        "type": "KeyGen",
        "target_key_share_holder_group_id": named["key_share_holder_group_id"],
    },
    (f"POST {REQUESTS}", "source_key_share_holder_group.key_share_holder_group_id"): _sharing,
    ("POST /vaults/{vault_id}/requests", "target_group_id"): lambda own, named: {
        "type": "KeyGen",
        "target_group_id": named["key_share_holder_group_id"],
    },
    ("POST /vaults/{vault_id}/requests", "source_group_id"): lambda own, named: {
        "type": "KeyGenFromKeyGroup",
        "target_group_id": own["key_share_holder_group_id"],
        "source_group_id": named["key_share_holder_group_id"],
    },
    (f"POST {REPLACE}", "new_tss_node_id"): lambda own, named: {"new_tss_node_id": named["spare_node_id"]},
    ("POST /webhooks/events/trigger", "endpoint_id"): lambda own, named: {
        "event_type": "mpc_vaults.created",
        "endpoint_id": named["endpoint_id"],
    },
}
# Only of a group that has a key: tests/tss/builders/test_reshare_requests.py; by the source group's own
# roster; and whoever brings or gets a private key, who may be no node of this coordinator.
OTHERWISE = {
    # tests/quorate/bulk/test_bulk_changes.py and test_offboarding.py name foreign vaults and nodes.
    *itertools.product(
        ["POST /bulk_changes"],
        (
            "external_id",
            "vault_ids",
            "tss_node_ids",
            *(f"{x}.tss_node_ids" for x in ("main", "signing", "recovery")),
        ),
    ),
    *itertools.product(
        ["POST /bulk_changes", "POST /members/{member_id}/offboarding"],
        ("replacements[].tss_node_id", "replacements[].new_tss_node_id"),
    ),
    # tests/vaults/test_limits.py and test_read_tokens.py name vaults that the client may not use.
    ("POST /webhooks/endpoints", "vault_ids"),
    ("PUT /webhooks/endpoints/{endpoint_id}", "vault_ids"),
    *itertools.product(("PUT /members", "PUT /api_keys", "PUT /tokens"), ["vault_ids"]),
    ("POST /vaults/{vault_id}/requests", "holders[].tss_node_id"),
    ("POST /vaults/{vault_id}/requests", "source_node_ids"),
    (f"POST {REQUESTS}", "source_key_share_holder_group.tss_node_ids"),
    ("POST /vaults/{vault_id}/requests", "export.node_id"),
    ("POST /vaults/{vault_id}/requests", "import.node_id"),
    # The client's own name for a payment, by which the coordinator looks nothing up.
    ("POST /vaults/{vault_id}/requests", "external_id"),
    ("POST /requests/{tss_request_id}/replace", "external_id"),
    # Only nodes compare this id.
    ("POST /vaults/{vault_id}/requests", "expected_group_id"),
    ("POST /vaults/{vault_id}/transfers", "expected_group_id"),
    # An external id counts only within a vault, and a chain id is no object. The group of a transfer is
    # looked up like that of a request.
    *itertools.product(
        ("GET /transfers", "GET /vaults/{vault_id}/transfers", "POST /vaults/{vault_id}/transfers"),
        ("external_id", "chain_id"),
    ),
    ("POST /vaults/{vault_id}/transfers", "target_group_id"),
    *((f"POST /vaults/{{vault_id}}/transfers{end}", "outputs[].external_id") for end in ("", "/estimate")),
    ("POST /transfers/{transfer_id}/cancel", "external_id"),
    ("POST /transfers/{transfer_id}/speed_up", "external_id"),
    *((f"GET /vaults/{{vault_id}}/balances{path}", "chain_id") for path in ("", "/total", "/addresses")),
    *itertools.product(("GET /deposits", "GET /vaults/{vault_id}/deposits"), ("external_id", "chain_id")),
    *itertools.product(
        ["POST /vaults/{vault_id}/transfers/estimate", "POST /vaults/{vault_id}/sweeps"],
        ("external_id", "chain_id", "target_group_id", "expected_group_id"),
    ),
    *itertools.product(
        ["POST /vaults/{vault_id}/transfers/batch"],
        ("transfers[].external_id", "chain_id", "target_group_id"),
    ),
    ("POST /vaults/{vault_id}/addresses", "external_id"),
    ("GET /vaults/{vault_id}/addresses/allocated", "external_id"),
    *(
        (f"POST /vaults/{{vault_id}}/deposits/rescan{end}", "chain_id")
        for end in ("", "/cancel", "/estimate")
    ),
    *((f"GET /vaults/{{vault_id}}/statement{path}", "chain_id") for path in ("", "/movements")),
    # tests/quorate/cobo/test_wallets.py sends another organisation's requests for a vault that has a key.
    *itertools.product(["GET /wallets", "POST /wallets", "GET /transactions"], ["vault_id"]),
    *itertools.product(["GET /transactions"], ("request_id", "cobo_ids", "transaction_ids", "wallet_ids")),
    *itertools.product(
        ["GET /developers/callback_messages"],
        ("callback_message_ids", "request_ids", "transaction_ids", "wallet_ids"),
    ),
    *itertools.product(
        [
            *(
                f"POST /transactions/{each}"
                for each in ("transfer", "contract_call", "message_sign", "estimate_fee")
            ),
            *(f"POST /transactions/{{transaction_id}}/{each}" for each in ("speedup", "drop")),
        ],
        (
            "request_id",
            "source.wallet_id",
            "source.mpc_used_key_share_holder_group.used_key_share_holder_group_id",
        ),
    ),
    ("POST /transactions/estimate_fee", "replaced_transaction_id"),
}


def schema_fields(schema: dict[str, Any], prefix: str = "") -> Iterator[str]:
    """Every field of a body, with those inside others."""
    schema = resolve_reference(schema)
    for each in schema.get("anyOf", []):
        yield from schema_fields(each, prefix)
    if "items" in schema:
        yield from schema_fields(schema["items"], f"{prefix}[]")
    for name, inner in schema.get("properties", {}).items():
        path = f"{prefix}.{name}".removeprefix(".")
        yield path
        yield from schema_fields(inner, path)


def test_the_tenant_isolation_test_lists_every_id_in_queries_and_bodies() -> None:
    found = set()
    for path, item in document()["paths"].items():
        for method in set(item) - {"parameters"}:
            operation = item[method]
            names = [each["name"] for each in operation.get("parameters", []) if each["in"] == "query"]
            if body := operation.get("requestBody"):
                names += schema_fields(body["content"]["application/json"]["schema"])
            call = f"{method.upper()} {path.removeprefix('/v2')}"
            if operation["tags"][0].startswith("Cobo "):
                # Chains and tokens are no objects.
                names = [name for name in names if not re.search("(chain|token)_ids?$", name)]
            # A place in the stream is no object.
            found |= {(call, name) for name in names if re.search(r"(_ids?|^group)$", name)} - {
                ("GET /events/stream", "last_event_id")
            }
    assert found == set(NAMED) | OTHERWISE


def test_ids_of_another_tenant_in_queries_and_bodies_are_treated_as_unknown(
    tenant: Tenant, other_tenant: Tenant
) -> None:
    """The same answer as for no object, and another one than for an object of one's own."""
    mine, theirs = (ids_of(each) | {"spare_node_id": each.node_ids[1]} for each in (tenant, other_tenant))
    nobodys = UNKNOWN | {"spare_node_id": UNKNOWN["tss_node_id"]}
    Group.objects.filter(pk=mine["key_share_holder_group_id"]).update(status="Valid")
    Vault.objects.filter(pk=mine["vault_id"]).update(history_tip="ab" * 32)
    before = snapshot()

    def answer(call: str, given: Any) -> tuple[int, Any]:
        method, path = call.split()
        given = {"query": given} if isinstance(given, str) else {"body": given}
        reply = tenant.client.send(tenant.client.sign(method, path.format(**mine), **given))
        return reply.status, {**reply.json, "error_id": ""}

    for (call, name), given in NAMED.items():
        foreign, nothing = (answer(call, given(mine, each)) for each in (theirs, nobodys))
        assert foreign == nothing, (call, name)
        assert foreign[0] >= 400 or not foreign[1]["data"], (call, name)
    assert snapshot() == before
    for (call, name), given in NAMED.items():
        assert answer(call, given(mine, mine)) != answer(call, given(mine, nobodys)), (call, name)

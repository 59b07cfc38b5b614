"""On every POST endpoint, one idempotency key causes one change."""

import json
import re
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import pytest

from foundation.audit.sequencer import current_rows
from tests.vaults.api.callers import in_parallel
from tests.vaults.api.endpoints import routes
from tests.vaults.client import Client, SignedApiRequest, now_ms, send_and_drop_response
from tests.vaults.conftest import ACTOR, VAULT_CREATED, Tenant, enrol
from tss.models import TssRequest
from vaults import services
from vaults.models import ApiKey, Group, SignedRequest
from vaults.scopes import ALL_SCOPES

# The database decides these races: both databases have to.

# Fifty at once: tests/vaults/api/test_idempotency.py, for one call.
AT_ONCE = [6, pytest.param(50, marks=pytest.mark.story)]
GROUP = "/wallets/mpc/vaults/{vault_id}/key_share_holder_groups"
ENDPOINT = "/webhooks/endpoints/{endpoint_id}"
REQUEST = "/wallets/mpc/vaults/{vault_id}/tss_requests"


@dataclass
class PostCase:
    """A request that succeeds once, and that would change something or fail if it ran again."""

    ids: dict[str, str] = field(default_factory=dict)
    body: dict[str, Any] | None = None


def _project(tenant: Tenant) -> PostCase:
    return PostCase(body={"name": "once", "participants": 3, "threshold": 2})


def _vault(tenant: Tenant) -> PostCase:
    return PostCase(body={"name": "once", "vault_type": "Org-Controlled"})


def _group(tenant: Tenant) -> PostCase:
    return PostCase({"vault_id": tenant.vault()}, tenant.group_body())


def _in_group(tenant: Tenant) -> PostCase:
    vault_id = tenant.vault()
    return PostCase({"vault_id": vault_id, "key_share_holder_group_id": tenant.group(vault_id)})


def _replace(tenant: Tenant) -> PostCase:
    post = _in_group(tenant)
    # As it is once the group has a key.
    Group.objects.filter(pk=post.ids["key_share_holder_group_id"]).update(status="Valid")
    post.ids["tss_node_id"] = tenant.node_ids[0]
    post.body = {"new_tss_node_id": enrol("spare", tenant.organisation).tss_node_id}
    return post


def _retire(tenant: Tenant) -> PostCase:
    return PostCase({"tss_node_id": enrol("spare", tenant.organisation).tss_node_id})


def _request(tenant: Tenant) -> PostCase:
    post = _in_group(tenant)
    return PostCase(post.ids, tenant.key_gen_body(post.ids["key_share_holder_group_id"]))


def _native_request(tenant: Tenant) -> PostCase:
    post = _in_group(tenant)
    return PostCase(post.ids, {"type": "KeyGen", "target_group_id": post.ids["key_share_holder_group_id"]})


def _on_request(tenant: Tenant) -> PostCase:
    ids = _in_group(tenant).ids
    return PostCase(
        ids | {"tss_request_id": tenant.request(ids["vault_id"], ids["key_share_holder_group_id"])}
    )


def _retry(tenant: Tenant) -> PostCase:
    post = _on_request(tenant)
    # As it is after an attempt in which a holder stayed away.
    TssRequest.objects.filter(pk=post.ids["tss_request_id"]).update(state="Failed", retryable=True)
    return post


def _endpoint(tenant: Tenant) -> PostCase:
    return PostCase(body={"url": "https://hooks.example.com/once", "subscribed_events": [VAULT_CREATED]})


def _on_endpoint(tenant: Tenant) -> PostCase:
    return PostCase({"endpoint_id": tenant.endpoint()}, {})


def _resend_since(tenant: Tenant) -> PostCase:
    post = _on_endpoint(tenant)
    tenant.event(post.ids["endpoint_id"])
    return PostCase(post.ids, {"since": now_ms() - 60_000})


def _on_event(tenant: Tenant) -> PostCase:
    ids = _on_endpoint(tenant).ids
    return PostCase(ids | {"event_id": tenant.event(ids["endpoint_id"])})


def _test_event(tenant: Tenant) -> PostCase:
    tenant.endpoint()
    return PostCase(body={"event_type": VAULT_CREATED})


POSTS: dict[str, Callable[[Tenant], PostCase]] = {
    "/wallets/mpc/projects": _project,
    "/wallets/mpc/vaults": _vault,
    GROUP: _group,
    f"{GROUP}/{{key_share_holder_group_id}}/delete": _in_group,
    REQUEST: _request,
    f"{REQUEST}/{{tss_request_id}}/cancel": _on_request,
    "/vaults/{vault_id}/groups/{key_share_holder_group_id}/holders/{tss_node_id}/replace": _replace,
    "/nodes/{tss_node_id}/retire": _retire,
    "/vaults/{vault_id}/requests": _native_request,
    "/requests/{tss_request_id}/cancel": _on_request,
    "/requests/{tss_request_id}/comments": lambda tenant: PostCase(_on_request(tenant).ids, {"text": "once"}),
    "/requests/{tss_request_id}/remind": _on_request,
    "/requests/{tss_request_id}/retry": _retry,
    "/webhooks/endpoints": _endpoint,
    f"{ENDPOINT}/rotate_secret": _on_endpoint,
    f"{ENDPOINT}/resend": _resend_since,
    f"{ENDPOINT}/events/{{event_id}}/retry": _on_event,
    f"{ENDPOINT}/events/{{event_id}}/resend": _on_event,
    "/webhooks/events/trigger": _test_event,
}


@dataclass
class RepeatablePost:
    """A request that is signed again for each attempt, with the same idempotency key."""

    client: Client
    path: str
    body: dict[str, Any] | None

    def call(
        self, *, nonce: int | None = None, client: Client | None = None, **more: Any
    ) -> SignedApiRequest:
        body = self.body if not more else (self.body or {}) | more
        return (client or self.client).sign("POST", self.path, body=body, nonce=nonce, idempotency_key="k")


@pytest.fixture(params=POSTS)
def repeatable_post(request: pytest.FixtureRequest, tenant: Tenant) -> RepeatablePost:
    post = POSTS[request.param](tenant)
    return RepeatablePost(tenant.client, request.param.format(**post.ids), post.body)


def audit_events() -> list[tuple[str, str]]:
    """Return the audit events, without denials."""
    return list(current_rows().exclude(act="api.denied").order_by("sequence").values_list("act", "subject"))


def test_every_post_route_is_tested_for_idempotency_or_listed_as_an_exception() -> None:
    mapped = {re.sub(r"<id:(\w+)>", r"{\1}", path) for method, path in routes() if method == "POST"}
    # These need a key or a payment: tests/tss/api/test_native_requests.py and tests/quorate/payments/.
    assert mapped - set(POSTS) == {
        # A repetition of these four changes nothing even with a new signature: tests/quorate/provisioning/.
        "/members/{member_id}/invitation",
        "/members/{member_id}/invitation/revoke",
        "/api_keys/{api_key_id}/revoke",
        "/tokens/{token_id}/revoke",
        "/requests/{tss_request_id}/replace",
        "/vaults/{vault_id}/addresses",
        "/vaults/{vault_id}/coins/freeze",
        "/vaults/{vault_id}/coins/unfreeze",
        "/vaults/{vault_id}/deposits/rescan",
        "/vaults/{vault_id}/deposits/rescan/cancel",
        "/vaults/{vault_id}/deposits/rescan/estimate",
        "/vaults/{vault_id}/sweeps",
        "/vaults/{vault_id}/transfers",
        "/vaults/{vault_id}/transfers/batch",
        "/vaults/{vault_id}/transfers/estimate",
        "/transfers/{transfer_id}/speed_up",
        "/transfers/{transfer_id}/cancel",
        # A repetition changes nothing: tests/quorate/console/vaults/test_deleted_groups.py.
        "/vaults/{vault_id}/groups/{key_share_holder_group_id}/undelete",
        # These are in tests/quorate/deposits/test_statements.py.
        "/rates",
        "/rates/delete",
        # A repetition changes nothing even with a new signature: tests/quorate/bulk/.
        "/bulk_changes",
        "/bulk_changes/{bulk_change_id}/cancel",
        "/bulk_changes/{bulk_change_id}/retry",
        "/members/{member_id}/offboarding",
        # These are in tests/quorate/cobo/.
        "/wallets",
        "/wallets/{wallet_id}/addresses",
        "/transactions/transfer",
        "/transactions/estimate_fee",
        "/transactions/contract_call",
        "/transactions/message_sign",
        "/transactions/{transaction_id}/cancel",
        "/transactions/{transaction_id}/speedup",
        "/transactions/{transaction_id}/drop",
    }
    assert set(POSTS) <= mapped


@pytest.mark.parametrize("number", AT_ONCE)
def test_concurrent_requests_with_one_key_take_effect_once(
    repeatable_post: RepeatablePost, number: int
) -> None:
    before = audit_events()
    # As many signatures: only the key says that they are one request.
    calls = [repeatable_post.call(nonce=now_ms() + i) for i in range(number)]
    assert len({call.headers["Biz-Api-Signature"] for call in calls}) == number
    replies = in_parallel(repeatable_post.client, calls)
    assert {(reply.status, reply.body) for reply in replies} == {(201, replies[0].body)}
    assert SignedRequest.objects.filter(body=replies[0].body).exclude(fingerprint="").count() == 1
    after = audit_events()
    new = after[len(before) :]
    assert new
    assert len(set(new)) == len(new), "something was done twice"
    assert repeatable_post.client.send(repeatable_post.call()).body == replies[0].body
    assert audit_events() == after


def test_the_same_key_with_another_body_returns_422(repeatable_post: RepeatablePost) -> None:
    first = repeatable_post.client.send(repeatable_post.call())
    assert first.status == 201, first.body
    done = audit_events()
    other = repeatable_post.client.send(repeatable_post.call(description="other"))
    assert other.error == (422, 12009, "Idempotency-Key")
    assert "already used for a different request" in other.json["error_message"]
    assert audit_events() == done
    again = repeatable_post.client.send(repeatable_post.call())
    assert (again.status, again.body) == (201, first.body)


def test_the_same_key_of_another_principal_is_another_request(
    tenant: Tenant, repeatable_post: RepeatablePost
) -> None:
    """Not even another API key of the same organisation gets the stored answer."""
    assert repeatable_post.client.send(repeatable_post.call()).status == 201
    key = services.generate_api_key(
        actor=ACTOR, organisation=tenant.organisation, name="second", scopes=ALL_SCOPES
    )
    reply = repeatable_post.client.send(repeatable_post.call(client=Client(key.secret)))
    assert reply.status != 422
    own = SignedRequest.objects.filter(api_key=ApiKey.objects.get(pk=key.api_key.pk)).exclude(fingerprint="")
    assert [bytes(row.body) for row in own] == [reply.body]


def test_a_retry_after_a_lost_response_gets_the_stored_response(repeatable_post: RepeatablePost) -> None:
    with pytest.raises(ConnectionResetError):
        send_and_drop_response(repeatable_post.call())
    # The fault happened after the commit: the answer is stored, and nobody has it.
    stored = SignedRequest.objects.exclude(fingerprint="").get()
    done = audit_events()
    assert stored.status == 201
    retry = repeatable_post.client.send(repeatable_post.call())
    assert (retry.status, retry.json) == (201, json.loads(bytes(stored.body)))
    assert audit_events() == done

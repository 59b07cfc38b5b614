"""The Idempotency-Key header: a request takes effect once, however often and on whichever connection."""

from dataclasses import replace
from datetime import timedelta
from importlib import import_module

import pytest
from django.apps import apps

from foundation.audit.sequencer import current_rows
from foundation.events.models import OutboxEvent
from tests.vaults.api.callers import client_with_scopes, in_parallel
from tests.vaults.client import now_ms, send_and_drop_response
from tests.vaults.conftest import ACTOR, Tenant
from tss.models import TssRequest
from tss.retention import prune
from vaults import services
from vaults.models import Project, SignedRequest, Vault
from vaults.scopes import ALL_SCOPES

# The database decides these races: both databases have to.
pytestmark = pytest.mark.embedded

VAULTS = "/wallets/mpc/vaults"
PROJECT = {"name": "once", "participants": 3, "threshold": 2}
VAULT = {"name": "once", "vault_type": "Org-Controlled"}


def test_fifty_concurrent_requests_with_one_key_create_one_row(tenant: Tenant) -> None:
    vault_id = tenant.vault()
    path, body = f"{VAULTS}/{vault_id}/tss_requests", tenant.key_gen_body(tenant.group(vault_id))
    # Fifty different signatures: only the key says that they are one request.
    calls = [
        tenant.client.sign("POST", path, body=body, nonce=now_ms() + i, idempotency_key="order 66")
        for i in range(50)
    ]
    replies = in_parallel(tenant.client, calls)
    assert {(reply.status, reply.body) for reply in replies} == {(201, replies[0].body)}
    assert TssRequest.objects.count() == 1
    assert OutboxEvent.objects.filter(type="wallets.mpc.tss_request.created").count() == 1


def test_the_same_key_with_another_body_returns_422(tenant: Tenant) -> None:
    first = tenant.client.send(tenant.client.sign("POST", VAULTS, body=VAULT, idempotency_key="k"))
    assert first.status == 201
    for other in (
        tenant.client.sign("POST", VAULTS, body=VAULT | {"name": "other"}, idempotency_key="k"),
        tenant.client.sign("POST", "/wallets/mpc/projects", body=VAULT, idempotency_key="k"),
        tenant.client.sign("PUT", f"{VAULTS}/{first.json['vault_id']}", body=VAULT, idempotency_key="k"),
    ):
        reply = tenant.client.send(other)
        assert reply.error == (422, 12009, "Idempotency-Key")
        assert "already used for a different request" in reply.json["error_message"]
    assert [vault.name for vault in Vault.objects.all()] == ["once"]
    again = tenant.client.send(tenant.client.sign("POST", VAULTS, body=VAULT, idempotency_key="k"))
    assert (again.status, again.body) == (201, first.body)


def test_the_same_key_of_another_tenant_is_another_request(tenant: Tenant, other_tenant: Tenant) -> None:
    replies = [
        each.client.send(each.client.sign("POST", VAULTS, body=VAULT, idempotency_key="k"))
        for each in (tenant, other_tenant)
    ]
    assert [reply.status for reply in replies] == [201, 201]
    assert replies[0].json["vault_id"] != replies[1].json["vault_id"]


def test_a_retry_after_a_lost_response_returns_the_created_vault(tenant: Tenant) -> None:
    with pytest.raises(ConnectionResetError):
        send_and_drop_response(tenant.client.sign("POST", VAULTS, body=VAULT, idempotency_key="k"))
    # The fault happened after the commit.
    made = Vault.objects.get(name="once")
    retry = tenant.client.send(tenant.client.sign("POST", VAULTS, body=VAULT, idempotency_key="k"))
    assert retry.status == 201
    assert retry.json["vault_id"] == str(made.id)
    assert Vault.objects.count() == 1


@pytest.mark.parametrize("first_key", [None, "k"])
def test_a_replay_with_another_idempotency_key_gets_the_stored_response(
    tenant: Tenant, first_key: str | None
) -> None:
    """The header is not signed: whoever captured a call can put any key on it, or none."""
    call = tenant.client.sign("POST", "/wallets/mpc/projects", body=PROJECT, idempotency_key=first_key)
    first = tenant.client.send(call)
    assert first.status == 201
    for headers in ({"Idempotency-Key": "mallory"}, {}):
        signed = {name: value for name, value in call.headers.items() if name != "Idempotency-Key"}
        again = tenant.client.send(replace(call, headers=signed | headers))
        assert (again.status, again.body) == (201, first.body)
    assert Project.objects.count() == 1


def test_a_deduplicated_request_does_not_run_when_replayed_without_its_key(tenant: Tenant) -> None:
    """A call that was answered from the store, or refused for its key, does not run once the key is gone."""
    tenant.client.send(tenant.client.sign("POST", "/wallets/mpc/projects", body=PROJECT, idempotency_key="k"))
    for body, status in ((PROJECT, 201), (PROJECT | {"name": "other"}, 422)):
        call = tenant.client.sign("POST", "/wallets/mpc/projects", body=body, idempotency_key="k")
        assert tenant.client.send(call).status == status
        bare = {name: value for name, value in call.headers.items() if name != "Idempotency-Key"}
        assert tenant.client.send(replace(call, headers=bare)).status == status
    assert Project.objects.count() == 1


@pytest.mark.core
def test_a_demoted_member_gets_403_instead_of_the_stored_response(tenant: Tenant) -> None:
    user = services.create_user(actor=ACTOR, username="ann", password="x")
    ann = services.add_member(
        actor=ACTOR, organisation=tenant.organisation, user=user, role="operator", name="Ann"
    )
    client = client_with_scopes(tenant, ALL_SCOPES, ann)
    call = client.sign("POST", VAULTS, body=VAULT, idempotency_key="k")
    first = client.send(call)
    services.change_role(actor=ACTOR, member=ann, role="auditor")
    for repeat in (call, client.sign("POST", VAULTS, body=VAULT, idempotency_key="k")):
        rows = current_rows().count()
        assert client.send(repeat).error == (403, 2025, "")
        assert current_rows().count() == rows + 1
    services.change_role(actor=ACTOR, member=ann, role="operator")
    assert client.send(call).body == first.body


@pytest.mark.parametrize("key", ["", "x" * 256, "tab\there"])
def test_a_malformed_key_is_refused(tenant: Tenant, key: str) -> None:
    reply = tenant.client.send(tenant.client.sign("POST", VAULTS, body=VAULT, idempotency_key=key))
    assert reply.error == (400, 2006, "Idempotency-Key")
    assert not Vault.objects.exists()


def test_keys_are_forgotten_after_a_day(tenant: Tenant) -> None:
    tenant.client.send(tenant.client.sign("POST", VAULTS, body=VAULT, idempotency_key="k"))
    row = SignedRequest.objects.exclude(fingerprint="").get()
    assert row.keep_until - row.created_at > timedelta(hours=23)
    prune()
    assert SignedRequest.objects.exists()
    SignedRequest.objects.update(keep_until=row.created_at - timedelta(seconds=1))
    prune()
    assert not SignedRequest.objects.exists()


@pytest.mark.released
@pytest.mark.parametrize("kept_s", [1, 86_400])
def test_a_response_is_stored_once_in_the_row_that_is_kept_longest(tenant, settings, kept_s):
    settings.QUORATE = settings.QUORATE | {"IDEMPOTENCY_S": kept_s}
    call = tenant.client.sign("POST", VAULTS, body=VAULT, idempotency_key="k")
    first = tenant.client.send(call)
    rows = SignedRequest.objects.order_by("keep_until")
    assert [bytes(row.body) for row in rows.all()] == [b"", first.body]
    retry = tenant.client.sign("POST", VAULTS, body=VAULT, nonce=now_ms() + 1, idempotency_key="k")
    assert [(each.status, each.body) for each in map(tenant.client.send, (call, retry))] == [
        (201, first.body)
    ] * 2
    import_module("vaults.migrations.0004_response_body_once").copy_bodies(apps, None)
    assert [bytes(row.body) for row in rows.all()] == [first.body] * 3

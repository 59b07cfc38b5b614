"""Rights that are limited to vaults: labels, what may be granted, events, and the narrow scopes."""

import asyncio

import pytest
from django.contrib.auth.models import User
from django.utils import timezone

from foundation.events.models import Delivery, WebhookEndpoint
from foundation.events.outbox import emit
from quorate.cobo import callbacks
from quorate.cobo.models import Callback
from quorate.emails import alert_emails
from quorate.rpc import rpc_keys
from tests.config.web_server import in_thread, open_stream
from tests.tss.request_helpers import create_member
from tests.tss.simulation import SimulatedCoordinator
from tests.vaults.api.callers import make_client, make_key
from tests.vaults.conftest import ACTOR
from tss.models import Freeze
from vaults import limits, services
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import Vault
from vaults.scopes import CANCEL_SCOPE, KEY_CHANGE_SCOPE, MANAGE_SCOPE, PAY_SCOPE

pytestmark = [pytest.mark.security, pytest.mark.embedded]
RENAMED = "mpc_vaults.updated"


def label(vault_id, *labels):
    services.set_labels(actor=ACTOR, vault=Vault.objects.get(pk=vault_id), labels=labels)


def list_vaults(client):
    return {each["vault_id"] for each in client.get("/vaults").json["data"]}


def rename(tenant, vault_id):
    assert tenant.client.put(f"/wallets/mpc/vaults/{vault_id}", {"name": vault_id[:30]}).status == 200


def add_endpoint(client, **limit):
    body = {"url": "https://hooks.example.com/", "subscribed_events": [RENAMED], **limit}
    return client.post("/webhooks/endpoints", body)


@pytest.mark.core
def test_a_label_covers_the_vaults_that_have_it_now(tenant, other_tenant):
    first, second, foreign = tenant.vault(), tenant.vault(), other_tenant.vault()
    client = make_client(tenant, vault_labels=["Europe"])
    assert list_vaults(client) == set()
    for each in (first, foreign):
        label(each, "europe")
    assert list_vaults(client) == {first}
    label(first, "asia")
    label(second, "asia", "europe")
    assert list_vaults(client) == {second}


def test_a_key_of_a_member_gets_only_what_both_limits_cover(tenant):
    first, second, third = (tenant.vault() for _ in range(3))
    member = create_member(tenant, "ann")
    client = make_client(tenant, member=member, vault_ids=[first, second])
    services.limit_member(actor=ACTOR, member=member, vault_ids=[second, third])
    assert list_vaults(client) == {second}
    services.limit_member(actor=ACTOR, member=member, vault_ids=[third])
    assert list_vaults(client) == set()


def test_only_an_unlimited_administrator_changes_labels(tenant):
    vault_id = tenant.vault()
    path, body = f"/vaults/{vault_id}/labels", {"labels": ["B", "a"]}
    limited = services.limit_member(
        actor=ACTOR, member=create_member(tenant, "lim", "admin"), vault_ids=[vault_id]
    )
    refused = (
        make_client(tenant),
        make_client(tenant, [MANAGE_SCOPE], member=create_member(tenant, "olga")),
        make_client(tenant, [MANAGE_SCOPE], member=limited),
        make_client(tenant, [MANAGE_SCOPE], vault_ids=[vault_id]),
    )
    assert {each.put(path, body).status for each in refused} == {403}
    client = make_client(tenant, [MANAGE_SCOPE], member=create_member(tenant, "ada", "admin"))
    assert client.put(path, body).json == {"labels": ["a", "b"]}
    assert tenant.client.get(f"/vaults/{vault_id}").json["labels"] == ["a", "b"]
    for bad in ("none", "two words", "é"):
        assert client.put(path, {"labels": [bad]}).error == (400, 2006, "labels")


def test_a_limited_key_changes_nothing_of_the_whole_organisation(tenant):
    client = make_client(tenant, vault_ids=[tenant.vault()])
    paths = ("/wallets/mpc/vaults", "/wallets/mpc/projects", "/rates", "/rates/delete")
    for path in (*paths, f"/nodes/{tenant.node_ids[0]}/retire"):
        assert client.post(path, {}).error == (403, 2025, ""), path


@pytest.mark.core
def test_a_limited_endpoint_gets_and_resends_only_the_events_of_its_vaults(tenant):
    own, other = tenant.vault(), tenant.vault()
    label(own, "unit")
    endpoint_id = add_endpoint(tenant.client, vault_labels=["unit"]).json["endpoint_id"]
    path = f"/webhooks/endpoints/{endpoint_id}"
    for each in (own, other):
        rename(tenant, each)
    emit(organisation_id=str(tenant.organisation.pk), type=RENAMED, data={})
    assert [str(each.event.vault_id) for each in Delivery.objects.all()] == [own]
    assert tenant.client.post(f"{path}/resend", {"since": 1_700_000_000_000}).json == {"resent": 1}
    assert tenant.client.put(path, {"vault_labels": [], "vault_ids": [other]}).json["vault_ids"] == [other]
    assert tenant.client.get(f"{path}/events").json["data"] == []


def test_a_limited_key_grants_an_endpoint_no_more_than_it_has(tenant):
    own, other = tenant.vault(), tenant.vault()
    label(own, "unit")
    client, whole = make_client(tenant, vault_labels=["unit"]), add_endpoint(tenant.client).json
    made = add_endpoint(client).json
    assert made["vault_labels"] == ["unit"]
    assert add_endpoint(client, vault_ids=[own]).status == 201
    path = f"/webhooks/endpoints/{made['endpoint_id']}"
    for limit in ({"vault_ids": [other]}, {"vault_labels": ["another"]}):
        assert add_endpoint(client, **limit).error == (400, 2006, "vault_ids")
        assert client.put(path, limit).error == (400, 2006, "vault_ids")
    assert client.put(path, {"vault_labels": []}).error == (400, 2006, "all_vaults")
    assert (
        client.put(path, {"all_vaults": True}).status == add_endpoint(client, all_vaults=True).status == 403
    )
    assert client.post("/webhooks/events/trigger", {"event_type": RENAMED}).status == 201
    assert Delivery.objects.count() == 2
    assert not WebhookEndpoint.objects.get(pk=whole["endpoint_id"]).deliveries.exists()


def test_only_all_vaults_lifts_the_limit_of_an_endpoint(tenant):
    assert add_endpoint(tenant.client, vault_ids=[]).error == (400, 2006, "all_vaults")
    path = f"/webhooks/endpoints/{add_endpoint(tenant.client, vault_labels=['unit']).json['endpoint_id']}"
    for limit in ({"vault_labels": []}, {"vault_labels": ["unit"], "all_vaults": True}):
        assert tenant.client.put(path, limit).error == (400, 2006, "all_vaults")
    assert tenant.client.put(path, {"description": "new"}).json["vault_labels"] == ["unit"]
    assert tenant.client.put(path, {"all_vaults": True}).json["vault_labels"] == []
    assert tenant.client.put(path, {"vault_ids": [], "vault_labels": []}).status == 200


def test_a_stream_has_only_the_events_of_the_keys_vaults(tenant):
    own, other = tenant.vault(), tenant.vault()
    client = make_client(tenant, vault_ids=[own])

    async def run():
        async with open_stream(client.sign("GET", "/events/stream"), {}) as stream:
            assert await stream.block() == "retry: 5000"
            for each in (other, own):
                await in_thread(lambda each=each: rename(tenant, each))
            return await stream.event()

    assert own in str(asyncio.run(run()))


def test_a_limit_also_stops_queued_requests_rpc_keys_and_e_mails(db):
    site = SimulatedCoordinator.with_key()
    member = create_member(site, "ada", "admin")
    User.objects.update(email="ada@example.com")
    token = rpc_keys.create_key(actor=ACTOR, vault=site.vault, name="cast", owner=member).token
    Freeze.objects.create(vault=site.vault, node=site.signers[0].row, word={}, time=timezone.now())
    assert rpc_keys.authenticate_key(token, site.vault.pk, "")
    assert len([*alert_emails.list_due_for_freezes()]) == 1
    services.limit_member(actor=ACTOR, member=member, vault_labels=[limits.NO_VAULT])
    with pytest.raises(rpc_keys.RpcError, match="may no longer act"):
        rpc_keys.authenticate_key(token, site.vault.pk, "")
    assert [*alert_emails.list_due_for_freezes()] == []
    with pytest.raises(ServiceError, match="may not act in this vault"):
        site.request(type="Refresh", actor=Actor.of_member(member))


@pytest.mark.core
def test_paying_cancelling_and_changing_keys_have_separate_scopes(tenant):
    site = SimulatedCoordinator.with_key()
    pays, changes, cancels = (make_client(site, [x]) for x in (PAY_SCOPE, KEY_CHANGE_SCOPE, CANCEL_SCOPE))
    path, group_id = f"/vaults/{site.vault.pk}/requests", str(site.group.pk)
    sign = {
        "type": "Sign",
        "sign": {"scheme": "bip340", "hash": "sha256", "items": [{"message": "00", "path": "m"}]},
    }
    refresh = {"type": "Refresh", "target_group_id": group_id}
    assert [each.post(path, sign).status for each in (changes, cancels, pays)] == [403, 403, 201]
    assert [each.post(path, refresh).status for each in (pays, cancels, changes)] == [403, 403, 201]
    cancel = f"/requests/{site.vault.tss_requests.get(type='Refresh').pk}/cancel"
    assert [each.post(cancel, {}).status for each in (pays, changes, cancels)] == [403, 403, 201]
    deletion = f"/wallets/mpc/vaults/{site.vault.pk}/key_share_holder_groups/{group_id}/delete"
    assert cancels.post(deletion, {}).status == 403


@pytest.mark.parametrize("scope", [PAY_SCOPE, "mpc_key_group.create"])
def test_cobos_callback_refuses_a_key_with_any_scope_that_pays(tenant, scope):
    Callback.objects.create(organisation=tenant.organisation, url="https://callback.example.com/")
    assert callbacks.find_url(make_key(tenant, ["transaction.withdraw", KEY_CHANGE_SCOPE]).api_key)
    with pytest.raises(ServiceError, match="could pay without"):
        callbacks.find_url(make_key(tenant, ["transaction.withdraw", scope]).api_key)

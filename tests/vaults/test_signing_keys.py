"""Which key signs the responses and events of each organisation."""

import json
from dataclasses import replace
from datetime import timedelta
from importlib import import_module
from io import StringIO
from uuid import uuid4

import pytest
from django.apps import apps
from django.core.management import call_command
from django.test import Client as Browser
from django.utils import timezone

from config.middleware.response_signing import public_key
from config.views.event_stream import format_signed_event
from foundation.events.models import WebhookEndpoint
from quorate.webhooks.signing import build_signer
from tests.quorate.webhooks.conftest import emit
from tests.vaults.client import ApiReply, send
from tests.vaults.conftest import ACTOR
from tests.vaults.signatures import is_signed_by, published_key
from vaults import services, signing_keys
from vaults.errors import ServiceError
from vaults.models import ApiKey, Member, Organisation, ReadToken, ReleaseUpgrade


def create(name, **options):
    return services.create_organisation(actor=ACTOR, name=name, **options)


def manage(*arguments):
    call_command(*arguments, stdout=(output := StringIO()))
    return output.getvalue()


def move(tenant, response_key):
    arguments = ("--public-key", tenant.api_key.public_key, "--response-key", response_key)
    return json.loads(manage("access", "response-key", *arguments))["not_moved_yet"]


def sign_events(tenant):
    """Return an event as a webhook delivers it, and as the event stream does."""
    signer = build_signer(WebhookEndpoint(organisation_id=tenant.organisation.pk), timezone.now())
    delivery = ApiReply(200, signer.headers(event_id="e", body=b"{}", now=timezone.now()), b"{}")
    data = json.loads(
        format_signed_event(emit(tenant), previous=0, api_key=tenant.api_key).split("data: ")[1]
    )
    headers = {"biz-timestamp": data["timestamp"], "biz-resp-signature": data["signature"]}
    return delivery, ApiReply(200, headers, data["body"].encode())


@pytest.mark.security
def test_only_the_first_organisation_has_the_coordinators_key_and_nobody_inherits_it(db):
    first, second = create("first"), create("second")
    assert published_key(first) == public_key()
    before = published_key(second)
    first.delete()
    assert published_key(second) == before
    assert len({public_key(), before, published_key(create("third"))}) == 3


@pytest.mark.security
def test_an_organisation_that_a_restore_has_lost_gets_its_own_key_again(db):
    create("first")
    id, before = (second := create("second")).pk, published_key(second)
    Organisation.objects.all().delete()
    assert published_key(create("second", id=id)) == before != public_key()


def test_the_migration_leaves_the_coordinators_key_to_the_oldest_organisation(db):
    for name, days in (("new", 1), ("oldest", 3), ("old", 2)):
        Organisation.objects.create(name=name, created_at=timezone.now() - timedelta(days=days))
    import_module("vaults.migrations.0026_organisation_keys").mark_oldest_organisation(apps, None)
    assert Organisation.objects.get(has_coordinator_key=True).name == "oldest"


@pytest.mark.parametrize("id", ["", "Acme", uuid4()], ids=["empty", "name", "unknown"])
def test_no_key_is_published_for_an_unknown_organisation(db, id):
    assert Browser().get("/.well-known/quorate-response-key", {"organisation": id}).status_code == 404


@pytest.mark.security
def test_other_organisations_get_their_keys_when_the_upgrade_is_finished(tenant, other_tenant):
    ReleaseUpgrade.objects.create(version="0.9.0")
    own_key = published_key(other_tenant.organisation)
    assert own_key in manage("upgrade", "status")
    options = {"name": "new", "scopes": (), "uses_organisation_key": True}
    new = services.generate_api_key(actor=ACTOR, organisation=other_tenant.organisation, **options)
    assert not new.api_key.uses_organisation_key
    assert all(is_signed_by(public_key(), each) for each in sign_events(other_tenant))
    assert own_key in manage("upgrade", "finish", "--ignore-sessions")
    assert all(is_signed_by(own_key, each) for each in sign_events(other_tenant))
    assert all(is_signed_by(public_key(), each) for each in sign_events(tenant))
    # Its clients keep the coordinator's key for everything that is no event.
    assert send(other_tenant.client.sign("GET", "/vaults"), response_key=public_key()).status == 200


@pytest.mark.security
@pytest.mark.parametrize(
    ("body", "is_event"),
    [
        (b'{"event_id":"1"}', True),
        (b'{"type":"wallets.transaction.failed","data":{}}', True),
        (b' {"transaction_id":"1"}', True),
        (b'\xef\xbb\xbf{"request_id":"1"}', True),
        (b'{"request_id":"1"}|,a cell of a file', True),
        (b'{"data":[{"event_id":"1"}]}', False),
        (b'{"type":"Sign","tss_request_id":"1"}', False),
        (b'{"error_code":2021,"error_message":"{\\"event_id\\":\\"1\\"}|"}', False),
        (b"", False),
    ],
)
def test_the_coordinators_key_signs_nothing_like_an_event_for_another_organisation(db, body, is_event):
    create("first")
    token = ReadToken(member=Member(organisation=(second := create("second"))))
    key = signing_keys.format_public_key(signing_keys.find_response_key(token, body))
    assert key == (published_key(second) if is_event else public_key())


def test_a_client_that_has_moved_verifies_every_response_with_its_organisations_key(tenant, other_tenant):
    own_key = published_key(other_tenant.organisation)
    services.generate_api_key(actor=ACTOR, organisation=other_tenant.organisation, name="second", scopes=())
    assert move(other_tenant, own_key) == ["second"]
    call = other_tenant.client.sign("GET", "/vaults")
    calls = {200: call, 401: replace(call, query="a=b"), 404: replace(call, path="/v2/nothing")}
    for status, each in calls.items():
        assert send(each, response_key=own_key).status == status
    with pytest.raises(ServiceError, match="nor that of the API key's organisation"):
        services.set_response_key(actor=ACTOR, api_key=tenant.api_key, response_key=own_key)
    move(other_tenant, public_key())
    assert send(call, response_key=public_key()).status == 200


def test_a_rotation_of_the_response_key_also_rotates_an_organisations_key(tenant, other_tenant, settings):
    seed, old = b"\x22" * 32, published_key(other_tenant.organisation)
    move(other_tenant, old)
    settings.QUORATE = settings.QUORATE | {"NEXT_RESPONSE_SIGNING_KEY": seed}
    new, call = (
        published_key(other_tenant.organisation, "next_public_key"),
        other_tenant.client.sign("GET", "/vaults"),
    )
    assert send(call, response_key=old).status == 200
    assert move(other_tenant, new) == [tenant.api_key.name]
    assert send(call, response_key=new).status == 200
    settings.QUORATE = settings.QUORATE | {"RESPONSE_SIGNING_KEY": seed, "NEXT_RESPONSE_SIGNING_KEY": None}
    assert send(call, response_key=new).status == 200
    assert old != new == published_key(other_tenant.organisation)


def test_a_client_with_the_coordinators_key_moves_to_the_coordinators_next_key(settings):
    assert len(signing_keys.list_seeds()) == 1
    settings.QUORATE = settings.QUORATE | {"NEXT_RESPONSE_SIGNING_KEY": (seed := b"\x22" * 32)}
    next_key = signing_keys.format_public_key(signing_keys.derive_key(None, seed))
    api_key = ApiKey(organisation=Organisation(), uses_organisation_key=False, response_key=next_key)
    assert signing_keys.uses_next_key(api_key)


@pytest.mark.parametrize(("is_first", "has_moved"), [(False, False), (True, False), (False, True)])
def test_only_a_client_that_verifies_with_another_organisations_key_could_impersonate_it(is_first, has_moved):
    api_key = ApiKey(organisation=Organisation(has_coordinator_key=is_first), uses_organisation_key=has_moved)
    assert signing_keys.could_impersonate(api_key, b'{"event_id":"1"}') == (not is_first and not has_moved)

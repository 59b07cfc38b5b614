"""An API key's page has everything that a client needs."""

import re
import sys
from html import unescape

import pytest
from coincurve import PrivateKey
from django.urls import reverse

import client
from tests.quorate.console.browsing import submit_form, words
from tests.quorate.console.live_server import serve
from tests.tss.request_helpers import create_member
from tests.tss.simulation import SYSTEM
from tests.vaults.client import Client, send
from tests.vaults.signatures import published_key
from vaults import services as vaults
from vaults.errors import ServiceError
from vaults.models import ApiKey, Member, Organisation
from vaults.signing_keys import derive_key, format_public_key


@pytest.mark.django_db(transaction=True)
def test_a_client_works_with_what_the_page_shows(coordinator, ada, settings):
    def call(page):
        response_key = re.search(r"Response key ([0-9a-f]{64})", page)[1]
        return send(Client(secret).sign("GET", "/vaults"), response_key=response_key).status

    settings.QUORATE = settings.QUORATE | {"NEXT_RESPONSE_SIGNING_KEY": b"\7" * 32}
    page = words(submit_form(ada, "new_key", coordinator.organisation.pk, name="billing", scopes="read"))
    key, secret = ApiKey.objects.get(name="billing"), re.search("[0-9a-f]{64}", page)[0]
    for text in (
        "URL http://testserver",
        f"Public key {key.public_key}",
        f"Key id {key.pk}",
        "mpc_vault.read",
    ):
        assert text in page
    assert call(page) == 200
    ApiKey.objects.update(response_key=format_public_key(derive_key(None, b"\7" * 32)))
    later = words(ada.get(reverse("desk:api_key", args=[key.pk])))
    assert (call(later), secret in later) == (200, False)


def test_a_registered_public_key_leads_to_the_same_page(coordinator, ada):
    form = {"name": "billing", "scopes": "read", "public_key": Client("11" * 32).public_key}
    page = words(ada.get(submit_form(ada, "new_key", coordinator.organisation.pk, **form).url))
    assert ("Response key" in page, "shown only once" in page) == (True, False)


def test_the_python_client_is_offered_only_for_a_key_that_it_can_use(coordinator, ada):
    keys = {Client("11" * 32).public_key: True, PrivateKey(b"\1" * 32).public_key.format().hex(): False}
    for public_key, is_offered in keys.items():
        form = {"name": public_key[:8], "scopes": "read", "public_key": public_key}
        page = words(ada.get(submit_form(ada, "new_key", coordinator.organisation.pk, **form).url))
        assert ("from quorate_client import" in page) == is_offered
        assert ("only Ed25519 keys" in page) != is_offered


@pytest.mark.django_db(transaction=True)
def test_the_script_on_the_page_makes_a_call_that_fails_with_a_wrong_secret(
    coordinator, ada, monkeypatch, capsys
):
    monkeypatch.setitem(sys.modules, "quorate_client", client)
    with serve() as origin:
        url, form = (
            reverse("desk:new_key", args=[coordinator.organisation.pk]),
            {"name": "a", "scopes": "read"},
        )
        page = ada.post(url, form, headers={"host": origin.removeprefix("http://")})
        script = unescape(re.search(r'id="script">(.*?)</code>', page.text, re.S)[1])
        monkeypatch.setenv("API_SECRET", re.search("[0-9a-f]{64}", words(page))[0])
        exec(script, {})  # noqa: S102
        assert "Connected. Vaults: ['Treasury']" in capsys.readouterr().out
        monkeypatch.setenv("API_SECRET", "11" * 32)
        with pytest.raises(client.QuorateError):
            exec(script, {})  # noqa: S102


def test_a_key_says_what_its_owner_can_no_longer_do(coordinator, ada):
    olga, organisation = create_member(coordinator, "olga", "operator"), coordinator.organisation.pk
    form = {"name": "payouts", "scopes": "all", "member": olga.pk}
    submit_form(ada, "new_key", organisation, **form)
    url = reverse("desk:api_key", args=[ApiKey.objects.get(name="payouts").pk])
    vaults.change_role(actor=SYSTEM, member=olga, role="approver")
    assert re.search("Approver, does not allow these scopes of the key: .*group.create", words(ada.get(url)))
    vaults.set_enabled(actor=SYSTEM, user=olga.user, enabled=False)
    assert "does not work while its owner is disabled" in words(ada.get(url))
    assert "none while its owner is disabled" in words(ada.get(reverse("desk:api_keys", args=[organisation])))
    for name, more in (("new_key", {}), ("new_token", {"days": 1})):
        assert "Select a valid choice" in words(submit_form(ada, name, organisation, **form, **more), 400)


def test_members_with_one_name_are_told_apart_and_usernames_differ_by_more_than_case(coordinator, ada):
    Member.objects.update(name="Kim")
    for name in ("new_key", "new_token", "new_node", "log", "people"):
        page = words(ada.get(reverse(f"desk:{name}", args=[coordinator.organisation.pk])))
        assert ("Kim (ada)" in page, "Kim (ann)" in page) == (True, True), name
    with pytest.raises(ServiceError, match="ADA is already taken"):
        vaults.create_user(actor=SYSTEM, username="ADA", password=None)


@pytest.mark.django_db(transaction=True)
def test_a_later_organisation_finds_its_own_key_and_new_api_keys_use_it(coordinator, ada):
    Organisation.objects.update(has_coordinator_key=False)
    own_key = published_key(coordinator.organisation)
    page = words(submit_form(ada, "new_key", coordinator.organisation.pk, name="billing", scopes="read"))
    assert (f"Response key {own_key}" in page, "Organisation key" in page) == (True, False)
    client = Client(re.search("[0-9a-f]{64}", page)[0])
    assert send(client.sign("GET", "/vaults"), response_key=own_key).status == 200
    ApiKey.objects.update(uses_organisation_key=False)
    page = words(ada.get(reverse("desk:api_key", args=[ApiKey.objects.get(name="billing").pk])))
    assert f"Response key {format_public_key(derive_key(None))} Organisation key {own_key}" in page

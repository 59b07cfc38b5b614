"""An API key's page has everything that a client needs."""

import re

import pytest
from coincurve import PrivateKey
from django.urls import reverse

from config.middleware.response_signing import next_public_key
from tests.quorate.console.browsing import submit_form, words
from tests.vaults.client import Client, send
from vaults.models import ApiKey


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
    ApiKey.objects.update(response_key=next_public_key())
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

"""The console offers, changes and explains the organisation's default of `erase_after_backup`."""

import pytest
from django.urls import reverse

from foundation.audit.sequencer import current_rows
from tests.quorate.console.browsing import page, submit_form, text_of, words
from tss.documents import parse_policy
from tss.services import cancel_request
from vaults.models import Organisation, Vault

OFFER = "Let new vaults wait for backups"


@pytest.mark.parametrize("first", [True, False])
def test_the_overview_offers_the_default_until_an_administrator_decides(coordinator, ada, olga, first):
    id = coordinator.organisation.pk
    Organisation.objects.update(erase_after_backup=None)
    assert (OFFER in text_of(ada, "index"), OFFER in text_of(olga, "index")) == (True, False)
    assert submit_form(olga, "vault_defaults", id, erase_after_backup=first).status_code == 403
    assert submit_form(ada, "vault_defaults", id).status_code == 400
    for enabled in (first, not first):
        assert submit_form(ada, "vault_defaults", id, erase_after_backup=enabled).status_code == 302
        assert Organisation.objects.get().erase_after_backup is enabled
        assert OFFER not in text_of(ada, "index")
    assert current_rows().filter(act="organisation.backup_default_set").count() == 2


@pytest.mark.parametrize("default", [True, False])
@pytest.mark.parametrize("is_edited", [True, False])
def test_the_policy_form_shows_the_default_and_overrides_it(coordinator, ada, default, is_edited):
    Vault.objects.update(backup_choice="")
    if not default:
        # An earlier request leaves the option on, so the policy differs from the default in both cases.
        cancel_request(actor=coordinator.actor, request=coordinator.request())
    Organisation.objects.update(erase_after_backup=default)
    assert ("default makes them wait" in words(page(ada, "vault_policy", coordinator.vault.pk))) == default
    url = reverse("desk:rules", args=[coordinator.vault.pk])
    values = {each.name: each.value() for each in ada.get(url).context["form"] if each.value()}
    assert values.get("erase_after_backup", False) == default
    wanted = default != is_edited
    assert ada.post(url, values | {"erase_after_backup": wanted}).status_code == 302
    assert parse_policy(coordinator.request().policy).erase_after_backup == wanted
    assert (Vault.objects.get().backup_choice == "explicit") == is_edited

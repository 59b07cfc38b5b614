"""Every act on an account is in the audit log of the account's organisations, and of no other."""

import json

import pytest
from django.urls import reverse

from foundation.audit.sequencer import current_rows
from quorate.accounts.models import Passkey
from quorate.accounts.services import passkeys, passwords, recovery, totp
from quorate.accounts.services.oidc import linking
from quorate.console.audit.audit_sentences import _ACCOUNTS
from tests.quorate.accounts.conftest import PASSWORD, create_logged_in_user
from tests.quorate.accounts.steps import log_in_with_password, post, set_up_totp
from tests.quorate.console.conftest import browser_of
from tests.tss.request_helpers import create_member
from tests.tss.simulation import SYSTEM
from vaults import services as vaults

# A refused login proves no account, and a new account has no organisation until `member.added`.
WITHOUT_ORGANISATION = {"login.denied", "user.created"}
NEEDS_A_PROVIDER = {"login.provider"}


def export(organisation, **query):
    url = reverse("desk:log_export", args=[organisation.pk])
    answer = browser_of("rob").get(url, query | {"as": "json"})
    return [json.loads(line) for line in b"".join(answer).splitlines()]


@pytest.mark.core
def test_every_act_on_an_account_is_in_the_organisations_export(coordinator, alice):
    create_member(coordinator, "rob", "auditor")
    assert log_in_with_password(alice, set_up_totp(alice).now()) == 302
    for present in ("a wrong password", PASSWORD):
        post(alice, "password", present=present, password=PASSWORD, again=PASSWORD)
    Passkey.objects.update(counter=9)
    passkeys.record_use(Passkey.objects.get(), 1)
    user = alice.user
    linking.link_to_user("alice", user)
    assert post(alice, "logout").status_code == 302
    totp.remove(user=user)
    passkeys.remove(user=user, passkey_id=Passkey.objects.get().pk)
    passwords.reset(actor=SYSTEM, user=user, password=PASSWORD)
    code = recovery.check_code(code=recovery.create_recovery_code(actor=SYSTEM, user=user), address="")
    linking.link_by_code("alice", code.pk, "")
    recovery.remove_credentials(actor=SYSTEM, user=user)
    code = recovery.create_recovery_code(actor=SYSTEM, user=user)
    for path in ("recover", "login/confirm"):
        assert post(alice, path, code=code, password=PASSWORD).status_code == 302
    vaults.set_email(actor=SYSTEM, user=user, email="alice@example.com")
    for enabled in (False, True):
        vaults.set_enabled(actor=SYSTEM, user=user, enabled=enabled)
    vaults.set_site_administrator(actor=SYSTEM, user=user, enabled=True)

    found = {each["act"] for each in export(coordinator.organisation) if each["subject"] == f"user:{user.pk}"}
    assert found == _ACCOUNTS.keys() - WITHOUT_ORGANISATION - NEEDS_A_PROVIDER


def test_an_account_in_two_organisations_is_audited_in_both_and_in_no_third(coordinator, alice):
    second, _ = (vaults.create_organisation(actor=SYSTEM, name=name) for name in ("Globex", "Initech"))
    vaults.add_member(actor=SYSTEM, organisation=second, user=alice.user, role="auditor", name="Alice")
    vaults.set_enabled(actor=SYSTEM, user=alice.user, enabled=False)
    found = current_rows().filter(act="user.disabled").values_list("organisation_id", flat=True)
    assert sorted(found) == sorted([str(coordinator.organisation.pk), str(second.pk)])


def test_events_are_found_by_the_names_that_the_page_shows(coordinator, alice):
    create_member(coordinator, "rob", "auditor")
    for person in (alice, create_logged_in_user(coordinator, "žofia")):
        vaults.set_enabled(actor=SYSTEM, user=person.user, enabled=False)

    def search(text):
        return [(each["act"], each["subject"]) for each in export(coordinator.organisation, text=text)]

    assert len(search("disabled")) == 2
    assert search("ŽOFIA disabled") == [("user.disabled", f"user:{person.user.pk}")]
    assert ("vault.created", f"vault:{coordinator.vault.pk}") in search(f"{coordinator.vault.name} created")
    assert {act for act, _ in search("Holder enrolled")} == {"node.enrolled"}
    assert search("nobody disabled") == []

"""A member's page saves only what its user has changed, and leaves a working administrator."""

import pytest
from django.conf import settings
from django.core.management import CommandError, call_command
from django.urls import reverse

from quorate.accounts.models import Passkey, RecoveryCode
from quorate.accounts.services import recovery
from quorate.setup.initial_accounts import issue_login_links
from tests.quorate.console.browsing import hidden_fields, open_member, submit_form, words
from tests.tss.request_helpers import create_member
from tests.tss.simulation import SYSTEM
from vaults import services as vaults
from vaults.models import Member

CREDENTIAL = {"rp_id": settings.WEBAUTHN_RP_ID}


@pytest.fixture
def carl(coordinator):
    return create_member(coordinator, "carl", "approver")


def stored(member):
    return Member.objects.values_list("role", "user__email", "user__is_active").get(pk=member.pk)


def list_members(browser, coordinator):
    return words(browser.get(reverse("desk:people", args=[coordinator.organisation.pk])))


@pytest.mark.core
def test_an_old_page_undoes_nothing(coordinator, ada, carl):
    save = open_member(ada, carl)
    assert open_member(ada, carl)(enabled="", role="auditor").status_code == 302
    assert "Somebody else" not in list_members(ada, coordinator)
    assert save(email="carl@example.com").status_code == 302
    assert stored(carl) == ("auditor", "carl@example.com", False)
    assert "Somebody else has changed “Account enabled” to “no” meanwhile" in list_members(ada, coordinator)


def test_a_field_that_somebody_else_has_changed_is_replaced_only_on_the_second_submission(ada, carl):
    save = open_member(ada, carl)
    vaults.change_role(actor=SYSTEM, member=carl, role="auditor")
    refused = save(role="operator", email="carl@example.com")
    assert "Somebody else has changed “Role” to “Auditor" in words(refused, 400)
    assert stored(carl) == ("auditor", "", True)
    assert save(**hidden_fields(refused, 400), role="operator", email="carl@example.com").status_code == 302
    assert stored(carl) == ("operator", "carl@example.com", True)


def test_a_submission_that_does_not_say_what_it_showed_is_refused(ada, carl):
    assert "out of date" in words(submit_form(ada, "person", carl.pk, role="admin", shown=""), 400)
    assert stored(carl) == ("approver", "", True)


def test_the_button_for_a_recovery_link_saves_the_form_too(ada, carl):
    vaults.set_enabled(actor=SYSTEM, user=carl.user, enabled=False)
    assert "Enable it first" in words(open_member(ada, carl)(act="code", role="operator"), 400)
    assert (stored(carl), RecoveryCode.objects.count()) == (("approver", "", False), 0)
    answer = open_member(ada, carl)(act="code", role="operator", enabled="on")
    assert recovery.check_code(code=answer.context["link"].partition("#")[2], address="").user == carl.user
    assert stored(carl) == ("operator", "", True)


@pytest.mark.parametrize("change", [{"role": "approver"}, {"enabled": ""}])
def test_an_administrator_who_cannot_log_in_does_not_replace_the_last_one(coordinator, ada, change):
    dan, herself = create_member(coordinator, "dan", "admin"), Member.objects.get(name="ada")
    assert "no other administrator can log in" in words(open_member(ada, herself)(**change), 400)
    Passkey.objects.create(user=dan.user, credential_id="00", credential=CREDENTIAL)
    assert open_member(ada, herself)(**change).status_code == 302


def test_members_shows_who_cannot_log_in(coordinator, ada):
    assert "ada Administrator all Cannot log in" in list_members(ada, coordinator)
    Passkey.objects.create(
        user=Member.objects.get(name="ada").user, credential_id="00", credential=CREDENTIAL
    )
    assert "ada Administrator all passkey" in list_members(ada, coordinator)


def test_the_list_of_keys_shows_what_a_key_can_do_now(coordinator, ada):
    owner, organisation = create_member(coordinator, "olga", "operator"), coordinator.organisation
    form = {"name": "payouts", "member": owner.pk, "scopes": "all"}
    assert submit_form(ada, "new_key", organisation.pk, **form).status_code == 200
    url = reverse("desk:api_keys", args=[organisation.pk])
    assert "olga read and write" in words(ada.get(url))
    vaults.change_role(actor=SYSTEM, member=owner, role="approver")
    vaults.set_enabled(actor=SYSTEM, user=owner.user, enabled=False)
    assert "olga disabled none while its owner is disabled" in words(ada.get(url))


@pytest.mark.parametrize("action", [("disable-user",), ("change-role", "--role", "operator")])
def test_a_command_locks_out_the_last_working_administrator_only_by_force(coordinator, action):
    boss, deputy = (create_member(coordinator, name, "admin") for name in ("boss", "deputy"))
    Passkey.objects.create(user=boss.user, credential_id="01", credential=CREDENTIAL)
    before = stored(boss)
    with pytest.raises(CommandError, match=r"last administrator .* --force"):
        call_command("access", *action, "--username", "boss")
    assert stored(boss) == before
    call_command("access", *action, "--username", "deputy")
    call_command("access", *action, "--username", "boss", "--force")
    assert stored(boss) == stored(deputy) != before


def test_the_operator_gets_no_code_for_a_disabled_account_but_can_remove_its_credentials(carl):
    Passkey.objects.create(user=carl.user, credential_id="01", credential=CREDENTIAL)
    vaults.set_enabled(actor=SYSTEM, user=carl.user, enabled=False)
    with pytest.raises(CommandError, match="Enable it first"):
        call_command("recover_account", "--username", "carl")
    call_command("recover_account", "--username", "carl", "--remove-credentials")
    assert (Passkey.objects.count(), RecoveryCode.objects.count()) == (0, 0)


def test_the_setup_prints_no_login_link_for_a_disabled_administrator(coordinator):
    boss, printed = create_member(coordinator, "boss", "admin"), []
    vaults.set_enabled(actor=SYSTEM, user=boss.user, enabled=False)
    issue_login_links(coordinator.organisation, "https://quorate.example", printed.append)
    assert printed == []

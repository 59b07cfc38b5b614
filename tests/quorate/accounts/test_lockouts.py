"""Users cannot lock themselves out unnoticed, and an account that was closed stays closed."""

import pytest
from django.contrib.auth.models import User
from django.test import Client
from django.urls import reverse

from quorate.accounts.models import OneTimeCodes, Passkey
from quorate.accounts.services import lockout, recovery
from tests.quorate.accounts.conftest import PASSWORD, create_logged_in_user
from tests.quorate.accounts.steps import log_in_with_password, post, set_up_totp
from tests.tss.simulation import SYSTEM
from vaults import services as vaults


def let_the_login_age(person):
    session = person.client.session
    for name in {"authenticated_at", "confirmed_at"}.intersection(session.keys()):
        session[name] -= 20 * 60
    session.save()


@pytest.mark.core
def test_the_only_passkey_cannot_be_removed(alice):
    answer = post(alice, f"passkeys/{Passkey.objects.get().pk}/remove")
    assert (answer.status_code, "your only way to log in" in answer.text) == (409, True)
    assert alice.log_in()[0] == 200


def test_the_authenticator_app_cannot_be_removed_if_there_is_no_passkey(coordinator):
    bert = create_logged_in_user(coordinator, "bert")
    set_up_totp(bert)
    assert post(bert, "totp", act="remove").status_code == 409
    assert OneTimeCodes.objects.filter(user=bert.user).exists()


def test_an_app_without_a_password_is_no_way_to_log_in(alice):
    set_up_totp(alice)
    User.objects.filter(pk=alice.user.pk).update(password="!")
    assert alice.log_in()[0] == 200
    assert post(alice, f"passkeys/{Passkey.objects.get().pk}/remove").status_code == 409


def test_a_user_without_a_second_factor_is_asked_before_logging_out(coordinator):
    bert = create_logged_in_user(coordinator, "bert")
    assert "You could not log in again" in post(bert, "logout").text
    assert "Your account needs a second factor" in bert.client.get("/account/passkeys").text
    assert post(bert, "logout", anyway="1").status_code == 302
    assert bert.client.get("/account/passkeys").status_code == 302


@pytest.mark.core
def test_the_password_lets_a_late_user_add_the_first_passkey_and_no_further_one(coordinator):
    bert = create_logged_in_user(coordinator, "bert")
    let_the_login_age(bert)
    assert "Confirm your password" in bert.client.get("/account/login").text
    assert post(bert, "login/confirm", password="a wrong password").status_code == 403
    assert bert.call("/account/passkeys/options", {})[0] == 403
    assert post(bert, "login/confirm", password=PASSWORD, next="/account/totp").url == "/account/totp"
    assert bert.register(bert.device)[0] == 200

    let_the_login_age(bert)
    assert post(bert, "login/confirm", password=PASSWORD).status_code == 403
    assert bert.call("/account/passkeys/options", {})[0] == 403


def test_a_confirmed_password_is_no_login_for_the_console_and_prolongs_no_session(coordinator, settings):
    bert = create_logged_in_user(coordinator, "bert", role="admin")
    let_the_login_age(bert)
    page = reverse("desk:new_key", args=[coordinator.organisation.pk])
    assert post(bert, "login/confirm", password=PASSWORD, next=page).url == "/account/passkeys"
    assert "requires a login within the last 10 minutes" in bert.client.get(page).text
    session = bert.client.session
    assert session.get_expiry_date().timestamp() == session["authenticated_at"] + settings.SESSION_COOKIE_AGE


def test_a_passkey_for_another_host_name_is_no_way_to_log_in(alice, settings):
    set_up_totp(alice)
    settings.WEBAUTHN_RP_ID = "moved.example.com"
    assert post(alice, "totp", act="remove").status_code == 409


def test_the_password_alone_opens_no_session(coordinator):
    create_logged_in_user(coordinator, "bert")
    stranger = Client()
    form = {"username": "bert", "password": PASSWORD}
    assert stranger.post("/account/login/confirm", form).status_code == 403
    assert stranger.get("/account/passkeys").status_code == 302


def test_a_recovery_lifts_the_lockout(alice):
    tries = [log_in_with_password(alice, "000000") for _ in range(lockout.MAX_ATTEMPTS_PER_USERNAME + 1)]
    assert tries[-1] == 429
    code = recovery.create_recovery_code(actor=SYSTEM, user=alice.user)
    assert post(alice, "recover", code=code, password=PASSWORD).status_code == 302
    assert log_in_with_password(alice, set_up_totp(alice).now()) == 302


def test_a_password_of_digits_alone_is_refused(alice):
    code = recovery.create_recovery_code(actor=SYSTEM, user=alice.user)
    assert "entirely numeric" in post(alice, "recover", code=code, password="730194628815").text


@pytest.mark.core
@pytest.mark.parametrize("outlives_disabling", [False, True])
def test_enabling_an_account_revives_no_session(alice, outlives_disabling):
    vaults.set_enabled(actor=SYSTEM, user=alice.user, enabled=True)
    assert alice.client.get("/account/passkeys").status_code == 200
    if not outlives_disabling:
        vaults.set_enabled(actor=SYSTEM, user=alice.user, enabled=False)
    else:
        User.objects.filter(pk=alice.user.pk).update(is_active=False)
    vaults.set_enabled(actor=SYSTEM, user=alice.user, enabled=True)
    assert alice.client.get("/account/passkeys").status_code == 302


def test_enabling_an_account_revives_no_recovery_link(alice):
    code = recovery.create_recovery_code(actor=SYSTEM, user=alice.user)
    for enabled in (False, True):
        vaults.set_enabled(actor=SYSTEM, user=alice.user, enabled=enabled)
    assert post(alice, "recover", code=code, password=PASSWORD).status_code == 403


def test_a_user_handle_is_never_given_out_twice(alice):
    first, second = (alice.call("/account/passkeys/options", {})[1]["publicKey"]["user"] for _ in range(2))
    assert first["id"] != second["id"]

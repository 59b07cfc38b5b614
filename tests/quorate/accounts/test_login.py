"""Login with passkeys, with a password and TOTP, and by recovery code; and the limits on guessing."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest
from django.contrib.auth.models import User
from django.test import Client
from django.utils import timezone

from foundation.audit.sequencer import current_rows
from quorate.accounts.models import LoginTries, OneTimeCodes, Passkey, PendingChallenge, RecoveryCode
from quorate.accounts.services import lockout, recovery
from tests.quorate.accounts.authenticator import PRESENT, Authenticator
from tests.quorate.accounts.conftest import PASSWORD, BrowserUser, create_logged_in_user
from tests.quorate.accounts.steps import log_in_with_password, set_up_totp
from tests.tss.simulation import SYSTEM, SimulatedCoordinator
from vaults import services as vaults
from wire.holders.fingerprint import grouped_code
from wire.holders.passkey_credential import EDDSA, RS256


def audit_events() -> list[str]:
    return list(current_rows().order_by("sequence").values_list("act", flat=True))


@pytest.mark.core
def test_a_passkey_logs_in_and_leaves_audit_rows(alice: BrowserUser) -> None:
    assert alice.client.get("/account/passkeys").status_code == 200
    assert [each for each in audit_events() if each.startswith(("passkey", "login", "recovery"))] == [
        *("recovery.begun", "recovery.done", "passkey.added", "login.passkey")
    ]


@pytest.mark.parametrize("algorithm", [EDDSA, RS256])
def test_eddsa_and_rs256_passkeys_can_register_and_log_in(
    coordinator: SimulatedCoordinator, algorithm: str
) -> None:
    """RS256 is Windows Hello's."""
    person = create_logged_in_user(coordinator, "alice")
    person.device = Authenticator(algorithm)
    assert person.register(person.device)[0] == 200
    assert person.log_in()[0] == 200


@pytest.mark.core
@pytest.mark.parametrize(
    "changes",
    [
        {"origin": "https://evil.example"},
        {"rp_id": "evil.example"},
        {"flags": PRESENT},
        {"cross_origin": True},
        {"type": "webauthn.create"},
    ],
)
def test_a_login_with_an_invalid_passkey_assertion_is_refused_and_audited(
    alice: BrowserUser, changes: dict[str, Any]
) -> None:
    status, answer = alice.log_in(**changes)
    assert (status, answer["field"]) == (403, "")
    assert audit_events()[-1] == "login.denied"


def test_a_challenge_is_valid_once_for_one_purpose_and_until_it_expires(alice: BrowserUser) -> None:
    _, options = alice.call("/account/login/options", {})
    body = {"credential": alice.device.get(options)}
    assert alice.call("/account/login/passkey", body)[0] == 200
    assert alice.call("/account/login/passkey", body)[0] == 400
    _, creation = alice.call("/account/passkeys/options", {})
    assert alice.call("/account/login/passkey", {"credential": alice.device.get(creation)})[0] == 400
    _, late = alice.call("/account/login/options", {})
    PendingChallenge.objects.update(expires_at=timezone.now())
    assert alice.call("/account/login/passkey", {"credential": alice.device.get(late)})[0] == 400


def test_an_unknown_passkey_is_refused(alice: BrowserUser) -> None:
    alice.device = Authenticator()
    assert alice.log_in()[0] == 403


def test_r9_a_decreasing_passkey_counter_raises_an_alarm_but_allows_the_login(alice: BrowserUser) -> None:
    assert alice.log_in(counter=90)[0] == 200
    assert "passkey.alarm" not in audit_events()
    assert alice.log_in(counter=7)[0] == 200
    assert "passkey.alarm" in audit_events()
    assert Passkey.objects.get().counter == 90


@pytest.mark.parametrize(
    "changes",
    [
        {"origin": "https://evil.example"},
        {"rp_id": "evil.example"},
        {"flags": PRESENT},
        {"cross_origin": True},
    ],
)
def test_a_registration_with_a_wrong_origin_or_no_user_verification_is_refused(
    alice: BrowserUser, changes: dict[str, Any]
) -> None:
    assert alice.register(Authenticator(), **changes)[0] == 400
    assert Passkey.objects.count() == 1


@pytest.mark.core
def test_a_passkey_cannot_be_registered_for_a_second_account(
    alice: BrowserUser, coordinator: SimulatedCoordinator
) -> None:
    other = create_logged_in_user(coordinator, "bert")
    assert other.register(alice.device)[0] == 409


@pytest.mark.parametrize(
    "credential", [None, {}, {"rawId": "AA", "response": {}}, {"rawId": 1, "response": []}]
)
def test_a_malformed_credential_is_refused_with_its_field_name(
    alice: BrowserUser, credential: object
) -> None:
    for url, more in (("/account/login/passkey", {}), ("/account/passkeys/register", {"label": "x"})):
        status, answer = alice.call(url, {"credential": credential, **more})
        assert status == 400
        assert str(answer["field"]).startswith("credential")


@pytest.mark.core
def test_a_password_login_needs_an_unused_totp_code(alice: BrowserUser) -> None:
    assert log_in_with_password(alice, "") == 403
    code = set_up_totp(alice).now()
    assert log_in_with_password(alice, code, "wrong") == 403
    assert log_in_with_password(alice, "000000" if code != "000000" else "000001") == 403
    assert log_in_with_password(alice, code) == 302
    assert log_in_with_password(alice, code) == 403
    assert PASSWORD not in "".join(current_rows().values_list("detail", flat=True))


def test_an_e_mail_address_stands_for_the_only_account_that_has_it(alice: BrowserUser) -> None:
    code = set_up_totp(alice).now()
    User.objects.filter(username="alice").update(email="alice@example.com")
    other = User.objects.create(username="other", email="ALICE@example.com")
    assert log_in_with_password(alice, code, username="alice@example.com") == 403
    User.objects.filter(pk=other.pk).update(is_active=False)
    assert log_in_with_password(alice, code, username="Alice@Example.com") == 302


def test_an_e_mail_address_gives_no_further_guesses(alice: BrowserUser) -> None:
    User.objects.filter(username="alice").update(email="alice@example.com")
    for _ in range(lockout.MAX_ATTEMPTS_PER_USERNAME):
        assert log_in_with_password(alice, "wrong") == 403
    assert log_in_with_password(alice, "wrong", username="alice@example.com") == 429


def test_a_totp_code_with_spaces_is_accepted(alice: BrowserUser) -> None:
    code = set_up_totp(alice).now()
    assert log_in_with_password(alice, f" {code[:3]}\u00a0{code[3:]}") == 302
    # The name was free all the time.
    assert not LoginTries.objects.filter(subject__startswith="name:").exists()


def test_the_totp_secret_is_not_stored_in_plain_text(alice: BrowserUser) -> None:
    totp = set_up_totp(alice)
    assert totp.secret.encode() not in bytes(OneTimeCodes.objects.get().sealed)


def test_repeated_failures_lock_the_password_login_but_not_the_passkey_login(alice: BrowserUser) -> None:
    code = set_up_totp(alice)
    for _ in range(lockout.MAX_ATTEMPTS_PER_USERNAME):
        assert log_in_with_password(alice, "wrong") == 403
    assert log_in_with_password(alice, code.now()) == 429
    assert audit_events()[-1] == "login.denied"
    assert alice.log_in()[0] == 200
    LoginTries.objects.update(began_at=timezone.now() - lockout.WINDOW)
    assert log_in_with_password(alice, code.now()) == 302


def test_a_locked_username_gets_429_with_retry_after(alice: BrowserUser) -> None:
    form = {"username": "alice", "password": "wrong", "code": "000000", "csrfmiddlewaretoken": alice.token()}
    answers = [alice.client.post("/account/login", form) for _ in range(6)]
    assert [answer.status_code for answer in answers] == [403] * 5 + [429]
    assert answers[-1].headers["Retry-After"] == "900"


def test_repeated_login_failures_lock_the_ip_address(alice: BrowserUser) -> None:
    LoginTries.objects.filter(subject="address:127.0.0.1").update(tries=lockout.MAX_ATTEMPTS_PER_IP)
    assert alice.log_in()[0] == 429


def test_a_recovery_code_works_once_and_removes_the_old_passkeys(
    alice: BrowserUser, coordinator: SimulatedCoordinator
) -> None:
    user = alice.user
    first, second = (recovery.create_recovery_code(actor=SYSTEM, user=user) for _ in range(2))

    def use(code: str, password: str = "another long password") -> int:
        form = {"code": code, "password": password, "csrfmiddlewaretoken": alice.token()}
        return alice.client.post("/account/recover", form).status_code

    assert use(first) == 403
    assert use(second, "short") == 400
    assert use(second) == 302
    assert use(second) == 403
    assert not Passkey.objects.exists()


def test_an_expired_recovery_code_is_refused(coordinator: SimulatedCoordinator) -> None:
    person = create_logged_in_user(coordinator, "alice")
    code = recovery.create_recovery_code(actor=SYSTEM, user=person.user)
    RecoveryCode.objects.update(expires_at=timezone.now() - timedelta(seconds=1))
    form = {"code": code, "password": PASSWORD, "csrfmiddlewaretoken": person.token()}
    assert person.client.post("/account/recover", form).status_code == 403


def test_changing_passkeys_or_totp_needs_a_recent_login(alice: BrowserUser) -> None:
    session = alice.client.session
    session["authenticated_at"] -= 20 * 60
    session.save()
    assert alice.call("/account/passkeys/options", {})[0] == 403
    assert alice.call("/account/passkeys/register", {"label": "x", "credential": {}})[0] == 403
    token = alice.token()
    form = {"act": "begin", "csrfmiddlewaretoken": token}
    assert alice.client.post("/account/totp", form).status_code == 403
    url = f"/account/passkeys/{Passkey.objects.get().pk}/remove"
    assert alice.client.post(url, {"csrfmiddlewaretoken": token}).status_code == 403
    assert Passkey.objects.count() == 1


def test_only_the_owner_can_download_the_credential_file_of_a_passkey(
    alice: BrowserUser, coordinator: SimulatedCoordinator
) -> None:
    url = f"/account/passkeys/{Passkey.objects.get().pk}/credential"
    assert alice.client.get(url).json() == alice.device.credential("blue key").to_json()
    page = alice.client.get("/account/passkeys").content.decode()
    fingerprint = alice.device.credential("blue key").fingerprint()
    assert grouped_code(fingerprint) in page
    assert "It is on the card of: Holder A" in page
    assert create_logged_in_user(coordinator, "bert").client.get(url).status_code == 404


@pytest.mark.core
def test_removing_a_passkey_deletes_it_and_is_audited(alice: BrowserUser) -> None:
    set_up_totp(alice)
    url = f"/account/passkeys/{Passkey.objects.get().pk}/remove"
    assert alice.client.post(url, {"csrfmiddlewaretoken": alice.token()}).status_code == 302
    assert not Passkey.objects.exists()
    assert audit_events()[-1] == "passkey.removed"


def test_a_demoted_member_is_logged_out_immediately(alice: BrowserUser) -> None:
    assert alice.client.get("/account/passkeys").status_code == 200
    vaults.change_role(actor=SYSTEM, member=alice.member, role="auditor")
    assert alice.client.get("/account/passkeys").status_code == 302
    assert "_auth_user_id" not in alice.client.session


def test_removing_a_passkey_ends_the_sessions_that_it_opened(alice: BrowserUser) -> None:
    """Alice lost her key and removes it from a session that another one opened; the thief is out."""
    spare = Authenticator()
    assert alice.register(spare)[0] == 200
    lost = Passkey.objects.get(credential_id=alice.device.credential("blue key").id.hex())
    thief, alice = alice.client, replace(alice, device=spare, client=Client(enforce_csrf_checks=True))
    assert alice.log_in()[0] == 200
    form = {"csrfmiddlewaretoken": alice.token()}
    assert alice.client.post(f"/account/passkeys/{lost.pk}/remove", form).status_code == 302
    assert thief.get("/account/passkeys").status_code == 302
    assert alice.client.get("/account/passkeys").status_code == 200


def test_removing_the_authenticator_app_ends_the_sessions_that_it_opened(alice: BrowserUser) -> None:
    totp = set_up_totp(alice)
    thief = Client(enforce_csrf_checks=True)
    assert log_in_with_password(alice, totp.now(), browser=thief) == 302
    assert thief.get("/account/passkeys").status_code == 200
    form = {"act": "remove", "csrfmiddlewaretoken": alice.token()}
    assert alice.client.post("/account/totp", form).status_code == 302
    assert thief.get("/account/passkeys").status_code == 302
    assert alice.client.get("/account/passkeys").status_code == 200


def test_replacing_the_authenticator_app_ends_the_other_sessions_that_it_opened(alice: BrowserUser) -> None:
    """Who has a new phone is not out on the way."""
    totp = set_up_totp(alice)
    here, there = (Client(enforce_csrf_checks=True) for _ in range(2))
    assert log_in_with_password(alice, totp.now(), browser=here) == 302
    OneTimeCodes.objects.update(last_step=0)
    assert log_in_with_password(alice, totp.now(), browser=there) == 302
    OneTimeCodes.objects.update(last_step=0)
    new = set_up_totp(replace(alice, client=here))
    assert here.get("/account/passkeys").status_code == 200
    assert there.get("/account/passkeys").status_code == 302
    assert log_in_with_password(alice, totp.now()) == 403
    assert log_in_with_password(alice, new.now()) == 302


@pytest.mark.core
def test_confirming_totp_is_refused_if_its_setup_was_not_started(alice: BrowserUser) -> None:
    form = {"act": "confirm", "code": "123456", "csrfmiddlewaretoken": alice.token()}
    assert alice.client.post("/account/totp", form).status_code == 400
    assert not OneTimeCodes.objects.exists()


def test_a_username_with_a_nul_character_is_refused(alice: BrowserUser) -> None:
    form = {"username": "alice\x00", "password": PASSWORD, "code": "123456"}
    assert Client().post("/account/login", form).status_code == 403


def test_a_disabled_user_is_logged_out_immediately(alice: BrowserUser) -> None:
    vaults.set_enabled(actor=SYSTEM, user=alice.user, enabled=False)
    assert alice.client.get("/account/passkeys").status_code == 302
    assert alice.log_in()[0] == 403


def test_logging_out_ends_the_session(alice: BrowserUser) -> None:
    assert alice.client.post("/account/logout", {"csrfmiddlewaretoken": alice.token()}).status_code == 302
    assert alice.client.get("/account/passkeys").status_code == 302
    assert audit_events()[-1] == "logout"


def test_a_session_without_a_second_factor_cannot_open_account_pages(alice: BrowserUser) -> None:
    """Django's own login page of the admin knows passwords only."""
    alice.client = Client(enforce_csrf_checks=True)
    alice.client.force_login(alice.user)
    assert alice.client.get("/account/passkeys").status_code == 302
    assert alice.call("/account/passkeys/options", {})[0] == 403


# pages


def test_account_pages_forbid_inline_scripts_foreign_scripts_and_framing(alice: BrowserUser) -> None:
    for path in ("login", "recover", "", "passkeys", "totp", "password"):
        response = alice.client.get(f"/account/{path}")
        policy = response["Content-Security-Policy"]
        assert response.status_code == 200
        assert "default-src 'none'" in policy
        assert "script-src 'self'" in policy
        assert "unsafe" not in policy
        assert "frame-ancestors 'none'" in policy
        assert response["X-Frame-Options"] == "DENY"
        text = response.content.decode()
        assert "style=" not in text
        assert "onclick" not in text
        assert "<script>" not in text


@pytest.mark.parametrize(
    "path",
    [
        "logout",
        "login/options",
        "login/passkey",
        "passkeys/options",
        "passkeys/register",
        "passkeys/1/remove",
    ],
)
def test_get_on_a_state_changing_endpoint_returns_405(alice: BrowserUser, path: str) -> None:
    rows = current_rows().count()
    assert alice.client.get(f"/account/{path}").status_code == 405
    assert current_rows().count() == rows
    assert alice.client.get("/account/passkeys").status_code == 200


@pytest.mark.parametrize(
    "path", ["login", "recover", "totp", "password", "logout", "passkeys/options", "login/passkey"]
)
def test_a_post_without_a_csrf_token_is_refused(alice: BrowserUser, path: str) -> None:
    assert alice.client.post(f"/account/{path}", {}).status_code == 403


def test_session_and_csrf_cookies_are_samesite_strict(alice: BrowserUser) -> None:
    for name in ("sessionid", "csrftoken"):
        assert alice.client.cookies[name]["samesite"] == "Strict"
    assert alice.client.cookies["sessionid"]["httponly"]


@pytest.mark.parametrize("wanted", ["https://evil.example/", "//evil.example", "javascript:alert(1)"])
def test_the_login_page_ignores_an_external_next_url(alice: BrowserUser, wanted: str) -> None:
    page = alice.client.get("/account/login", {"next": wanted}).content.decode()
    assert "evil" not in page
    assert "alert" not in page


def test_an_account_has_at_most_ten_passkeys(alice):
    statuses = [alice.register(Authenticator())[0] for _ in range(11 - alice.member.user.passkeys.count())]
    assert (alice.member.user.passkeys.count(), statuses[-1]) == (10, 409)

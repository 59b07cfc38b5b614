"""The page that changes a password, and its validation."""

import pytest
from django.contrib.auth.models import User
from django.test import Client
from django.utils import timezone

from foundation.audit.sequencer import current_rows
from quorate.accounts.models import LoginTries
from quorate.accounts.services import lockout
from tests.quorate.accounts.conftest import PASSWORD, BrowserUser

NEW = "another long password"


def change_password(
    person: BrowserUser, present: str = PASSWORD, password: str = NEW, again: str | None = None
) -> int:
    form = {"present": present, "password": password, "again": password if again is None else again}
    form["csrfmiddlewaretoken"] = person.token()
    return person.client.post("/account/password", form).status_code


def test_a_new_password_ends_the_other_sessions(alice: BrowserUser) -> None:
    other = Client()
    other.force_login(alice.user)
    session = other.session
    session["authenticated_at"] = alice.client.session["authenticated_at"]
    session.save()
    assert other.get("/account/").status_code == 200
    assert change_password(alice) == 200
    assert alice.user.check_password(NEW)
    assert alice.client.get("/account/").status_code == 200
    assert other.get("/account/").status_code == 302
    row = current_rows().latest("sequence")
    assert (row.act, row.subject) == ("password.changed", f"user:{alice.user.pk}")
    assert not {PASSWORD, NEW} & set("".join(current_rows().values_list("detail", flat=True)).split('"'))


def test_a_weak_or_mismatched_new_password_is_refused(alice: BrowserUser) -> None:
    for password in ("short", "password1234", "", *["short"] * lockout.MAX_ATTEMPTS_PER_USERNAME):
        assert change_password(alice, password=password) == 400, password
    assert change_password(alice, again="something else") == 400
    assert alice.user.check_password(PASSWORD)


@pytest.mark.core
def test_repeated_wrong_current_passwords_lock_the_password_change(alice: BrowserUser) -> None:
    for _ in range(lockout.MAX_ATTEMPTS_PER_USERNAME):
        assert change_password(alice, present="wrong") == 403
    assert change_password(alice) == 429
    acts = current_rows().order_by("-sequence").values_list("act", flat=True)
    assert "password.denied" in acts[:3]
    assert alice.user.check_password(PASSWORD)
    LoginTries.objects.update(began_at=timezone.now() - lockout.WINDOW)
    assert change_password(alice) == 200


def test_a_login_lockout_does_not_block_a_password_change_by_the_logged_in_owner(alice: BrowserUser) -> None:
    form = {"username": "alice", "password": "wrong", "code": "000000"}
    answers = [Client().post("/account/login", form).status_code for _ in range(6)]
    assert answers[-1] == 429
    assert change_password(alice) == 200


def test_a_password_change_needs_a_recent_login(alice: BrowserUser) -> None:
    session = alice.client.session
    session["authenticated_at"] -= 20 * 60
    session.save()
    assert change_password(alice) == 403
    assert b"Log in again" in alice.client.get("/account/password").content
    assert alice.user.check_password(PASSWORD)


@pytest.mark.parametrize("path", ["/admin/password_change/", "/admin/password_change/done/"])
def test_the_django_password_page_redirects_to_the_account_password_page(
    alice: BrowserUser, path: str
) -> None:
    """It counts no tries, asks for no recent login and leaves no audit row."""
    form = {"old_password": PASSWORD, "new_password1": NEW, "new_password2": NEW}
    form["csrfmiddlewaretoken"] = alice.token()
    for answer in (alice.client.get(path), alice.client.post(path, form)):
        assert (answer.status_code, answer.headers["Location"]) == (302, "/account/password")
    assert User.objects.get(username="alice").check_password(PASSWORD)

"""Account linking, and its protection against takeovers."""

import json
from datetime import timedelta

import pytest
from django.contrib.auth.models import User
from django.test import Client
from django.utils import timezone

from foundation.audit.sequencer import current_rows
from quorate.accounts import sessions
from quorate.accounts.models import Passkey, ProviderAccount, RecoveryCode
from quorate.accounts.services import invitations, lockout, recovery
from tests.quorate.accounts.conftest import PASSWORD
from tests.quorate.accounts.oidc.steps import Visitor, configure, create_user, invite, message_of, send_logout
from tests.tss.simulation import SYSTEM

UNUSABLE = "invalid, already used or expired"


def links():
    return set(ProviderAccount.objects.values_list("subject", "user__username"))


def test_a_verified_email_links_the_account_once_and_later_logins_use_the_subject(provider, visitor):
    (row,) = current_rows().filter(act="provider.linked")
    assert json.loads(row.detail) == {"subject": "alice", "issuer": provider.issuer, "proof": "email"}
    assert current_rows().filter(act="login.provider").count() == 1
    provider.token_claims = {"email": create_user("bob").email}
    assert visitor.log_in(provider, "alice") == ""
    assert (visitor.username, links()) == ("alice", {("alice", "alice")})
    User.objects.filter(username="alice").update(is_active=False)
    assert "Your account is disabled" in Visitor().log_in(provider, "alice")


@pytest.mark.parametrize("provider", ["entra"], indirect=True)
@pytest.mark.parametrize("form", [True, "true", "1"])
def test_each_form_of_the_entra_verified_domain_claim_links_the_account(provider, form):
    create_user("alice")
    provider.token_claims, browser = {"xms_edov": form}, Visitor()
    assert (browser.log_in(provider, "alice"), browser.username) == ("", "alice")


def test_an_unverified_email_address_never_links_an_account(provider):
    create_user("alice")
    absent = {"email_verified": None}
    for in_token, in_userinfo, cause in (
        ({"email_verified": False}, {}, "has not verified “alice@example.com”"),
        ({"email_verified": "false"}, {}, "has not verified"),
        ({"email_verified": False, "xms_edov": True}, {}, "has not verified"),
        (absent | {"xms_edov": False}, {}, "has not verified"),
        (absent | {"xms_edov": "0"}, {}, "has not verified"),
        (absent | {"xms_edov": "false"}, {}, "has not verified"),
        ({"email_verified": "1"}, {}, "has not verified"),
        (absent, {"email_verified": False}, "has not verified"),
        (absent, absent, "did not say whether “alice@example.com” is verified"),
        (absent, {"email": None}, "did not say whether"),
        ({"email": None}, absent, "did not say whether"),
        (
            absent,
            {"email": "mallory@example.com"},
            "matches your verified e-mail address “mallory@example.com”",
        ),
        (absent, {"sub": "other"}, "described another user"),
        ({"email": None}, {"email": None}, "sent no e-mail address"),
        ({"email": "alice@example.com\x00"}, {}, "sent no e-mail address"),
    ):
        provider.token_claims, provider.userinfo_claims = in_token, in_userinfo
        assert cause in Visitor().log_in(provider, "alice"), (in_token, in_userinfo)
    assert links() == set()
    assert "has not verified" in current_rows().filter(act="login.denied").earliest("pk").detail
    provider.token_claims = {"email": "Alice@Example.com", "email_verified": "true"}
    assert Visitor().log_in(provider, "alice") == ""


@pytest.mark.parametrize("provider", ["google"], indirect=True)
def test_google_vouches_only_for_gmail_and_workspace_addresses(provider):
    create_user("alice")
    provider.token_claims = {"hd": None}
    assert "neither a Gmail nor a Google Workspace account" in Visitor().log_in(provider, "alice")
    provider.token_claims["email"] = create_user("bob", "bob@gmail.com").email
    assert Visitor().log_in(provider, "bob") == ""


def test_an_email_address_links_only_if_it_matches_exactly_one_active_user(provider):
    create_user("kris")
    for lookalike in ("kr\N{LATIN SMALL LETTER DOTLESS I}s", "kri\N{LATIN SMALL LETTER LONG S}", "\u212aris"):
        assert "No active account matches" in Visitor().log_in(provider, lookalike)
    create_user("twin", "KRIS@example.com")
    assert "Several accounts" in Visitor().log_in(provider, "kris")
    User.objects.update(is_active=False)
    assert "No active account matches" in Visitor().log_in(provider, "kris")
    assert links() == set()


@pytest.mark.security
def test_an_account_that_has_logged_in_is_linked_only_by_its_logged_in_user(provider, alice):
    User.objects.filter(username="alice").update(email="alice@example.com")
    browser = Visitor()
    assert "Log in with your passkey or password, and then press “Link to Acme”" in browser.log_in(
        provider, "alice"
    )
    assert (browser.username, links()) == (None, set())
    assert 'name="next" value="/account/"' in browser.last.text
    browser.cookies = alice.client.cookies
    assert browser.follow(browser.post("/account/provider/link"), provider, "alice") == ""
    assert (Visitor().log_in(provider, "alice"), links()) == ("", {("alice", "alice")})


def test_the_new_owner_of_an_address_does_not_get_the_linked_account(provider, visitor):
    provider.token_claims = {"email": "alice@example.com"}
    assert "is linked to another user" in Visitor().log_in(provider, "mallory")
    assert links() == {("alice", "alice")}


@pytest.mark.core
def test_the_same_subject_at_another_issuer_is_another_person(provider, visitor, settings, monkeypatch):
    provider.issuer += "/another-tenant"
    configure(settings, monkeypatch, provider.issuer)
    provider.token_claims = {"email": "mallory@example.com"}
    assert "No active account matches" in Visitor().log_in(provider, "alice")
    assert send_logout(provider.logout_token()).status_code == 200
    assert ProviderAccount.objects.get().sessions.exists()
    assert visitor.username is None


@pytest.mark.parametrize("provider", ["entra"], indirect=True)
def test_an_invitation_links_an_account_once_where_the_address_cannot_be_trusted(provider, coordinator):
    provider.token_claims = {"xms_edov": None}
    _, code = invite(coordinator, "ben")
    browser, thief = Visitor(), Visitor()
    assert "Open your invitation link" in browser.log_in(provider, "ben")
    started_earlier = thief.start_with_code(code)
    assert code not in started_earlier.text + str(dict(thief.session))
    assert browser.log_in(provider, "ben", code) == ""
    assert (browser.last["Location"], browser.username) == ("/account/passkeys", "ben")
    assert UNUSABLE in thief.follow(started_earlier, provider, "mallory")
    assert UNUSABLE in thief.log_in(provider, "mallory", code)
    assert thief.post("/account/recover", {"code": code, "password": PASSWORD}).status_code == 403
    assert links() == {("ben", "ben")}
    assert Visitor().log_in(provider, "ben") == ""


ENDS_OF_AN_INVITATION = {
    "revoked": lambda member: invitations.revoke(actor=SYSTEM, member=member),
    "replaced": lambda member: invitations.invite(
        actor=SYSTEM, member=member, by_email=False, may_add_node=False
    ),
    "expired": lambda member: RecoveryCode.objects.update(expires_at=timezone.now() - timedelta(seconds=1)),
    "disabled": lambda member: User.objects.filter(pk=member.user_id).update(is_active=False),
    "logged in": lambda member: User.objects.filter(pk=member.user_id).update(last_login=timezone.now()),
    "new address": lambda member: User.objects.filter(pk=member.user_id).update(email="new@example.com"),
}


@pytest.mark.parametrize("end", ENDS_OF_AN_INVITATION)
def test_an_invitation_that_ends_during_the_login_links_nothing(provider, coordinator, end):
    member, _ = invite(coordinator, "ben")
    _, code = invitations.invite(actor=SYSTEM, member=member, by_email=True, may_add_node=False)
    browser = Visitor()
    started = browser.start_with_code(code)
    assert started.status_code == 200
    ENDS_OF_AN_INVITATION[end](member)
    assert UNUSABLE in browser.follow(started, provider, "mallory")
    assert links() == set()


def test_a_revoked_invitation_also_stops_the_first_login_by_address(provider, coordinator):
    member, _ = invite(coordinator, "ben")
    invitations.revoke(actor=SYSTEM, member=member)
    assert "Your invitation was revoked" in Visitor().log_in(provider, "ben")
    ENDS_OF_AN_INVITATION["replaced"](member)
    assert Visitor().log_in(provider, "ben") == ""


def test_an_invitation_does_not_take_the_identity_of_another_account(provider, coordinator, visitor):
    _, code = invite(coordinator, "ben")
    assert "already linked to another account" in Visitor().log_in(provider, "alice", code)
    assert Visitor().log_in(provider, "ben", code) == ""
    assert links() == {("alice", "alice"), ("ben", "ben")}


def test_an_abandoned_invitation_does_not_affect_the_next_login_in_the_browser(provider, coordinator):
    browser = Visitor()
    browser.start_with_code(invite(coordinator, "ben")[1])
    assert "No active account matches" in browser.log_in(provider, "mallory")


@pytest.mark.core
def test_linking_needs_a_csrf_token_and_guessed_codes_lock_the_address(provider, monkeypatch):
    for path in ("/account/provider/invitation", "/account/provider/link"):
        assert "CSRF" in str(Client(enforce_csrf_checks=True).post(path).templates[0].name).upper()
    monkeypatch.setattr(lockout, "MAX_ATTEMPTS_PER_IP", 2)
    assert [Visitor().start_with_code("guess").status_code for _ in range(3)] == [403, 403, 429]


def test_recovery_replaces_the_linked_identity_and_all_other_credentials(provider, alice):
    browser = Visitor()
    browser.cookies = alice.client.cookies
    assert browser.follow(browser.post("/account/provider/link"), provider, "old") == ""
    assert Passkey.objects.exists()
    owner = Visitor()
    assert owner.log_in(provider, "new", recovery.create_recovery_code(actor=SYSTEM, user=alice.user)) == ""
    assert (links(), browser.username, owner.username) == ({("new", "alice")}, None, "alice")
    assert not Passkey.objects.exists()
    assert not alice.user.has_usable_password()
    code = recovery.create_recovery_code(actor=SYSTEM, user=alice.user)
    assert Visitor().post("/account/recover", {"code": code, "password": PASSWORD}).status_code == 302
    assert (links(), owner.username) == (set(), None)


def test_a_user_who_logged_in_recently_replaces_their_own_identity(provider, visitor, monkeypatch):
    def link(user):
        return visitor.follow(visitor.post("/account/provider/link"), provider, user)

    create_user("bob")
    elsewhere = Visitor()
    assert Visitor().log_in(provider, "bob") == elsewhere.log_in(provider, "alice") == ""
    assert "already linked to another account" in link("bob")
    assert links() == {("alice", "alice"), ("bob", "bob")}
    assert link("new") == ""
    assert links() == {("new", "alice"), ("bob", "bob")}
    assert (visitor.username, elsewhere.username) == ("alice", None)
    monkeypatch.setattr(sessions, "RECENT_LOGIN_S", 0)
    assert "Log in again" in message_of(visitor.post("/account/provider/link"))
    assert Visitor().post("/account/provider/link")["Location"].startswith("/account/login")


@pytest.mark.core
def test_linking_fails_if_the_session_has_ended_in_the_meantime(provider, visitor):
    started = visitor.post("/account/provider/link")
    User.objects.update(is_active=False)
    assert "You were logged out in the meantime" in visitor.follow(started, provider, "mallory")
    assert links() == {("alice", "alice")}

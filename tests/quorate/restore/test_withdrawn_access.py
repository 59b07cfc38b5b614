"""A restore brings back no access that was withdrawn after the backup."""

from datetime import timedelta
from unittest.mock import Mock, patch

import pytest
from django.conf import settings
from django.contrib.auth.models import User
from django.contrib.sessions.backends.db import SessionStore
from django.core.management import call_command
from django.db import connection, transaction
from django.test import Client as Browser
from django.urls import reverse
from django.utils import timezone

from config.middleware import access_gate
from foundation.audit.sequencer import current_rows
from quorate.accounts.models import OneTimeCodes, Passkey, ProviderAccount, ProviderSession, RecoveryCode
from quorate.accounts.services import invitations, passkeys, passwords, recovery, totp
from quorate.accounts.services.oidc import linking, provider_sessions
from quorate.payments.models import AccessCheck, CommitCounter
from quorate.restore import access, detection, state
from quorate.rpc import rpc_keys
from quorate.rpc.models import RpcKey
from quorate.waas.models import Environment, IssuerKey
from quorate.waas.services import environments
from tests import fixture_cache
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.restore.dumps import lose_redis, manage
from tests.tss.simulation import SYSTEM
from tests.vaults.client import Client
from vaults import services
from vaults.models import (
    AccessChange,
    ApiKey,
    EnrolmentCode,
    Member,
    Node,
    ReadToken,
    ReleaseUpgrade,
    VaultLabel,
)
from vaults.revocations import changes, kinds, record
from vaults.scopes import ALL_SCOPES
from vaults.services.nodes import expire_enrolment_codes

pytestmark = [pytest.mark.security, pytest.mark.embedded]
PASSWORD, ISSUER = "correct horse battery", "https://sso.example.com"


class Team:
    """An administrator with every kind of access, and a backup of that."""

    def __init__(self):
        self.organisation = own = services.create_organisation(actor=SYSTEM, name="Acme")
        self.user = user = services.create_user(
            actor=SYSTEM, username="ada", password=PASSWORD, site_admin=True
        )
        services.set_email(actor=SYSTEM, user=user, email="ada@example.com")
        self.member = services.add_member(actor=SYSTEM, organisation=own, user=user, role="admin", name="Ada")
        self.vault = services.create_vault(
            actor=SYSTEM, organisation=own, name="Treasury", type="Org-Controlled"
        )
        services.set_labels(actor=SYSTEM, vault=self.vault, labels=["europe"])
        key = services.generate_api_key(actor=SYSTEM, organisation=own, name="backend", scopes=ALL_SCOPES)
        self.api = Client(key.secret)
        services.create_read_token(actor=SYSTEM, member=self.member, name="Grafana")
        RpcKey.objects.create(vault=self.vault, name="Foundry", secret_hash="00")
        node = Node.objects.create(tss_node_id="signer", signing_key="00", holder_card={})
        environment = Environment.objects.create(organisation=own, name="App", signer=node)
        IssuerKey.objects.create(environment=environment, issuer="app", algorithm="ES256", public_key="PEM")
        tomorrow = timezone.now() + timedelta(days=1)
        EnrolmentCode.objects.create(owner=self.member, code_hash="ab" * 32, expires_at=tomorrow)
        invitations.invite(actor=SYSTEM, member=self.member, by_email=False, may_add_node=False)
        Passkey.objects.create(user=user, credential_id="01", credential={"rp_id": settings.WEBAUTHN_RP_ID})
        OneTimeCodes.objects.create(user=user, sealed=b"")
        account = ProviderAccount.objects.create(user=user, issuer=ISSUER, subject="old")
        ProviderSession.objects.create(account=account, refresh_token=b"")
        self.browser = Browser()
        self.browser.force_login(user)
        User.objects.update(last_login=None)
        user.refresh_from_db()
        self.cookie = self.browser.session.session_key
        assert not access.find_obstacle()
        detection.count_on_commit()
        self.back_up()

    def back_up(self):
        self._rows = fixture_cache.dump_rows()

    def restore(self):
        call_command("flush", interactive=False)
        fixture_cache.load_rows(self._rows)

    def list_access(self):
        user, now = User.objects.get(username="ada"), timezone.now()
        held = {
            "api_key": ApiKey.objects.filter(revoked_at=None),
            "token": ReadToken.objects.filter(revoked_at=None),
            "rpc_key": RpcKey.objects.filter(revoked_at=None),
            "issuer": IssuerKey.objects.all(),
            "code": EnrolmentCode.objects.filter(expires_at__gt=now),
            "link": RecoveryCode.objects.filter(used_at=None),
            "passkey": user.passkeys.all(),
            "totp": OneTimeCodes.objects.all(),
            "sso": user.provider_accounts.all(),
            "session": SessionStore().exists(self.cookie),
            "password": user.check_password(PASSWORD),
            "email": user.email,
            "enabled": user.is_active,
            "superuser": user.is_superuser,
            "role": Member.objects.filter(user=user, role="admin"),
            "vaults": not Member.objects.get(user=user).is_limited,
            "label": VaultLabel.objects.all(),
        }
        return {name for name, value in held.items() if value}


@pytest.fixture
def team(transactional_db, settings, monkeypatch):
    settings.OIDC = settings.OIDC | {"ISSUER": ISSUER}
    monkeypatch.setattr(access_gate, "_open_until", 0)
    monkeypatch.setattr(access_gate, "_VALID_S", 0)
    return Team()


def stop_record(monkeypatch):
    for name in ("_redis", "_file"):
        monkeypatch.setattr(record, name, Mock(side_effect=OSError))


def list_events(act):
    return [(row.subject, row.organisation_id) for row in current_rows().filter(act=act).order_by("sequence")]


def list_marker_times():
    return [*access._select_markers().order_by("time").values_list("time", flat=True)]


WITHDRAWALS = {
    "api_key": lambda _: services.revoke_api_key(actor=SYSTEM, api_key=ApiKey.objects.get()),
    "token": lambda _: services.revoke_read_token(actor=SYSTEM, token=ReadToken.objects.get()),
    "rpc_key": lambda _: rpc_keys.revoke_key(actor=SYSTEM, key=RpcKey.objects.get()),
    "vaults": lambda team: services.limit_member(actor=SYSTEM, member=team.member, vault_labels=["asia"]),
    "label": lambda team: services.set_labels(actor=SYSTEM, vault=team.vault, labels=["asia"]),
    "issuer": lambda _: environments.remove_issuer(actor=SYSTEM, key=IssuerKey.objects.get()),
    "code": lambda team: expire_enrolment_codes(team.member),
    "link code": lambda team: invitations.revoke(actor=SYSTEM, member=team.member),
    "link": lambda team: recovery.create_recovery_code(actor=SYSTEM, user=team.user),
    "passkey": lambda team: passkeys.remove(user=team.user, passkey_id=Passkey.objects.get().pk),
    "totp": lambda team: totp.remove(user=team.user),
    "sso email link": lambda team: linking.link_to_user("new", team.user),
    "session": lambda team: team.browser.post("/account/logout", {"anyway": 1}),
    "session ": lambda _: provider_sessions._end(ProviderSession.objects.all()),
    "password": lambda team: passwords.reset(actor=SYSTEM, user=team.user, password=PASSWORD[::-1]),
    "password ": lambda team: passwords.change(
        user=team.user, current_password=PASSWORD, password=PASSWORD[::-1], address="127.0.0.1"
    ),
    "link password passkey totp sso email session": lambda _: recovery.redeem_code(
        RecoveryCode.objects.get().pk, password_hash=None, address="127.0.0.1"
    ),
    "link password passkey totp sso email session ": lambda _: manage(
        "recover_account", "--username", "ada", "--remove-credentials"
    ),
    "email code": lambda team: services.set_email(actor=SYSTEM, user=team.user, email="new@example.com"),
    "enabled code link session": lambda team: services.set_enabled(
        actor=SYSTEM, user=team.user, enabled=False
    ),
    "superuser": lambda team: services.set_site_administrator(actor=SYSTEM, user=team.user, enabled=False),
    "role": lambda team: services.change_role(actor=SYSTEM, member=team.member, role="approver"),
}


@pytest.mark.parametrize("withdrawn", WITHDRAWALS)
def test_each_withdrawal_is_applied_again_and_takes_nothing_else(team, withdrawn):
    everything = team.list_access()
    WITHDRAWALS[withdrawn](team)
    team.restore()
    assert len(everything) == 17
    assert team.list_access() == everything
    assert not access.find_obstacle()
    assert everything - team.list_access() == set(withdrawn.split())
    assert record.read().items() <= dict(AccessChange.objects.values_list("entry", "time")).items()


def test_a_withdrawal_reaches_only_its_own_subject(team):
    own, first_key = team.organisation, ApiKey.objects.get()
    bob = services.create_user(actor=SYSTEM, username="bob", password=PASSWORD, site_admin=True)
    services.set_email(actor=SYSTEM, user=bob, email="bob@example.com")
    member = services.add_member(actor=SYSTEM, organisation=own, user=bob, role="admin", name="Bob")
    services.generate_api_key(actor=SYSTEM, organisation=own, name="other", scopes=ALL_SCOPES)
    tomorrow = timezone.now() + timedelta(days=1)
    EnrolmentCode.objects.create(owner=member, code_hash="cd" * 32, expires_at=tomorrow)
    team.back_up()
    for name in ("email code", "role", "superuser", "enabled code link session"):
        WITHDRAWALS[name](team)
    services.revoke_api_key(actor=SYSTEM, api_key=first_key)
    passwords.reset(actor=SYSTEM, user=bob, password=PASSWORD[::-1])
    team.restore()
    access.find_obstacle()
    assert [each.has_usable_password() for each in User.objects.order_by("username")] == [True, False]
    listed = {name: list(select()) for name, select in kinds.LIST.items()}
    assert listed["users"] == [{"username": "bob", "email": "bob@example.com", "is_superuser": True}]
    assert listed["members"] == [
        {
            "user__username": "bob",
            "organisation__name": "Acme",
            "role": "admin",
            "vault_ids": [],
            "vault_labels": [],
        }
    ]
    assert [each["name"] for each in listed["api_keys"]] == ["other"]
    assert [each["expires_at"] for each in listed["enrolment_codes"]] == [tomorrow]
    for subject in (f"api_key:{first_key.pk}", f"user:{team.user.pk}"):
        assert (subject, str(own.pk)) in list_events("access.withdrawn_again")


@pytest.mark.parametrize("ended_by", ["use", "expiry"])
def test_access_that_has_already_ended_is_neither_changed_nor_listed(team, ended_by):
    for name in ("api_key", "email code"):
        WITHDRAWALS[name](team)
    team.restore()
    yesterday = timezone.now() - timedelta(days=1)
    ApiKey.objects.update(revoked_at=yesterday)
    ReadToken.objects.update(expires_at=yesterday)
    EnrolmentCode.objects.update(**{"used_at" if ended_by == "use" else "expires_at": yesterday})
    User.objects.update(email="new@example.com" if ended_by == "use" else "")
    assert access.catch_up() == []
    assert not [*kinds.LIST["read_tokens"](), *kinds.LIST["enrolment_codes"]()]


@pytest.mark.core
def test_the_first_request_after_an_unannounced_restore_finds_the_key_revoked(team):
    assert team.api.get("/vaults").status == 200
    WITHDRAWALS["api_key"](team)
    team.restore()
    assert team.api.get("/vaults").error[:2] == (401, 2024)


def test_a_later_grant_supersedes_the_record_and_is_not_restored_itself(team):
    for enabled, role in ((False, "auditor"), (True, "operator")):
        services.set_enabled(actor=SYSTEM, user=team.user, enabled=enabled)
        services.change_role(actor=SYSTEM, member=team.member, role=role)
    team.restore()
    access.find_obstacle()
    assert (User.objects.get().is_active, Member.objects.get().role) == (True, "operator")
    services.change_role(actor=SYSTEM, member=team.member, role="approver")
    team.back_up()
    services.change_role(actor=SYSTEM, member=team.member, role="admin")
    team.restore()
    access.find_obstacle()
    assert Member.objects.get().role == "approver"


def test_an_entry_is_applied_only_once_and_only_to_its_own_user(team):
    WITHDRAWALS["password"](team)
    team.restore()
    access.find_obstacle()
    passwords.reset(actor=SYSTEM, user=team.user, password=PASSWORD)
    access.catch_up()
    assert "password" in team.list_access()
    team.restore()
    User.objects.update(date_joined=timezone.now())
    access.find_obstacle()
    assert "password" in team.list_access()


def test_a_forged_record_grants_nothing_and_stops_nothing(team):
    for name in ("enabled code link session", "superuser", "role", "api_key"):
        WITHDRAWALS[name](team)
    before, names = team.list_access(), (*kinds.APPLY, "other")
    subjects = (kinds.identify_user(team.user), team.member.pk, ApiKey.objects.get().pk, "x", "9" * 40)
    record.add({"\0": 5, "api_key " + "x" * 500 + " -": 5, "api_key x -": 2**60})
    for time, value in enumerate((kinds.GRANTED, "admin", "root"), 2**52 - 2):
        record.add({f"{kind} {subject} {value}": time for kind in names for subject in subjects})
        assert not access.find_obstacle()
        assert team.list_access() <= before


def test_a_lost_record_is_refilled_and_has_no_secret(team, monkeypatch):
    hashes = [team.user.password, ReadToken.objects.get().secret_hash, team.cookie, "ab" * 32, "example.com"]
    for name in ("session", "token", "password", "email code"):
        WITHDRAWALS[name](team)
    lose_redis(monkeypatch)
    access.find_obstacle()
    assert record.read() == dict(AccessChange.objects.values_list("entry", "time"))
    assert not [each for each in hashes if each in str(record.read())]


def test_a_withdrawal_that_is_rolled_back_is_not_recorded(team):
    with transaction.atomic():
        WITHDRAWALS["api_key"](team)
        transaction.set_rollback(True)
    assert team.api.get("/vaults").status == 200


@pytest.mark.parametrize("is_down", [True, False])
def test_the_person_is_told_if_a_withdrawal_is_not_recorded(team, monkeypatch, caplog, is_down):
    ada = recently_logged_in("ada")
    if is_down:
        stop_record(monkeypatch)
    page = ada.post(reverse("desk:revoke_key", args=[ApiKey.objects.get().pk]), follow=True)
    assert ApiKey.objects.get().revoked_at
    assert ("make the change again" in page.text) == is_down
    caplog.clear()
    manage("access", "revoke-token", "--token-id", ReadToken.objects.get().pk)
    assert ("make the change again" in caplog.text) == is_down
    assert (
        "make the change again" in ada.post("/account/logout", {"anyway": 1}, follow=True).text
    ) == is_down


def test_nobody_is_warned_about_an_unrecorded_grant_or_gap(team, monkeypatch, caplog):
    WITHDRAWALS["enabled code link session"](team)
    stop_record(monkeypatch)
    services.set_enabled(actor=SYSTEM, user=team.user, enabled=True)
    changes.mark_gap()
    assert "make the change again" not in caplog.text


def test_no_entrance_is_served_before_the_review(team):
    AccessCheck.objects.update(awaits_operator=True)
    assert team.api.get("/vaults").error[:2] == (503, 90001)
    for path in ("/admin/", "/account/login", "/node/v1/enrol", "/api/v0/sdk", f"/rpc/{team.vault.pk}/1"):
        response = team.browser.get(path)
        assert (response.status_code, "review access" in response.text) == (503, True)
    assert team.browser.get("/livez").status_code == 200
    assert team.browser.get("/admin/")["Content-Type"].startswith("text/plain")
    assert team.browser.get("/api/v0/sdk").json() == {"error": access.UNREVIEWED}


@pytest.mark.parametrize(
    ("obstacle", "served"),
    [(access.UNREADABLE, ["freeze", "sync"]), (access.UNREVIEWED, ["freeze"]), (access.UNFINISHED, [])],
    ids=["unreadable", "unreviewed", "unfinished"],
)
def test_nodes_are_served_as_far_as_that_is_safe(team, monkeypatch, obstacle, served):
    monkeypatch.setattr(access_gate, "_VALID_S", 3600)
    monkeypatch.setattr(access, "find_obstacle", lambda: obstacle)
    names = "freeze", "sync", "enrol", "passkeys"
    assert [each for each in names if team.browser.post(f"/node/v1/{each}").status_code != 503] == served
    assert team.api.get("/vaults").status == 503


def test_requests_share_one_comparison(team, monkeypatch):
    monkeypatch.setattr(access_gate, "_VALID_S", 3600)
    with patch.object(access, "find_obstacle", return_value="") as comparison:
        assert [team.api.get("/vaults").status for _ in range(3)] == [200] * 3
    assert comparison.call_count == 1


@pytest.mark.parametrize("command", ["restored enter", "address_allocation stop", "cobo hold-orders"])
def test_a_restore_by_a_command_ends_the_sessions_and_closes_the_gate_until_one_review(team, command):
    detection.count_on_commit()
    team.restore()
    manage(*command.split())
    assert "session" not in team.list_access()
    assert team.api.get("/vaults").status == 503
    manage("restored", "access", "--reviewed")
    assert team.api.get("/vaults").status == 200


@pytest.mark.parametrize("record_is", ["newer", "restored too", "lost"])
def test_after_a_noticed_loss_the_gate_stays_open_only_with_a_newer_record(team, monkeypatch, record_is):
    if record_is == "newer":
        detection.count_on_commit()
    team.restore()
    if record_is == "lost":
        lose_redis(monkeypatch)
    state.notice_lost_commit(timezone.now())
    is_open = record_is == "newer"
    assert (team.api.get("/vaults").status == 200, "session" in team.list_access()) == (is_open, is_open)


def test_the_first_request_to_a_copy_without_its_record_closes_the_gate_once(team, monkeypatch):
    CommitCounter.objects.update(database_identity="another")
    lose_redis(monkeypatch)
    assert team.api.get("/vaults").status == 503
    manage("restored", "access", "--reviewed")
    state.notice_evidence()
    assert team.api.get("/vaults").status == 200


def test_a_restore_during_an_outage_of_the_record_applies_it_at_the_review(team, monkeypatch):
    WITHDRAWALS["api_key"](team)
    detection.count_on_commit()
    team.restore()
    with monkeypatch.context() as outage:
        stop_record(outage)
        manage("restored", "enter")
        assert access.find_obstacle() == access.UNREVIEWED
    assert len(list_marker_times()) == 2
    manage("restored", "access", "--reviewed")
    assert team.api.get("/vaults").status == 401


@pytest.mark.parametrize("flaw", ["", "a gap after the last counted commit", "0.7.0", "0.8.0"])
@pytest.mark.parametrize("is_stated", [True, False])
def test_the_record_is_complete_for_a_dump_unless_it_may_have_missed_something(
    team, monkeypatch, flaw, is_stated
):
    if flaw.startswith("0."):
        ReleaseUpgrade.objects.create(version=flaw)
    elif flaw:
        changes.mark_gap()
        CommitCounter.objects.update(counted_at=timezone.now() - timedelta(hours=1))
    if not is_stated:
        CommitCounter.objects.update(database_identity="another")
    assert access.catch_up_after_restore(is_copy=is_stated) == ([], not flaw)


def test_only_the_record_of_a_new_database_covers_all_of_its_past(team, monkeypatch):
    assert list_marker_times() == [1]
    # Neither a move nor the loss of the comparison's row is a gap.
    access.catch_up(is_stated=True)
    AccessCheck.objects.all().delete()
    access.catch_up()
    assert list_marker_times() == [1]
    # After an upgrade, the row exists, and no earlier withdrawal was recorded.
    AccessChange.objects.all().delete()
    lose_redis(monkeypatch)
    access.catch_up()
    (time,) = list_marker_times()
    assert time > 1


@pytest.mark.skipif(connection.vendor == "sqlite", reason="SQLite has no server that could restart")
def test_a_restart_of_the_database_needs_one_comparison_with_the_record(team, monkeypatch):
    AccessCheck.objects.update(instance="before the restart")
    with patch.object(access, "catch_up", wraps=access.catch_up) as comparison:
        assert [access.find_obstacle(), access.find_obstacle()] == ["", ""]
    assert comparison.call_count == 1
    stop_record(monkeypatch)
    assert not access.find_obstacle()


def test_the_operators_review_applies_what_the_record_still_has(team):
    WITHDRAWALS["api_key"](team)
    team.restore()
    access.record_operator_review(SYSTEM)
    assert ApiKey.objects.get().revoked_at
    assert list_events("access.reviewed") == [("coordinator", "")]


@pytest.mark.parametrize("has_single_sign_on", [True, False])
def test_the_operator_removes_stolen_credentials_before_any_request_is_served(team, has_single_sign_on):
    if not has_single_sign_on:
        ProviderAccount.objects.all().delete()
    everything, command = team.list_access(), ("recover_account", "--username", "ada")
    manage(*command)
    assert team.list_access() == everything
    code = manage(*command, "--remove-credentials")["code"]
    lost = {"password", "passkey", "totp", *(("sso", "email") if has_single_sign_on else ())}
    assert everything - team.list_access() == lost
    assert not team.browser.get("/admin/").wsgi_request.user.is_authenticated
    assert list_events("recovery.credentials_removed") == [
        (f"user:{team.user.pk}", str(team.user.memberships.get().organisation_id))
    ]
    assert recovery.check_code(code=code, address="127.0.0.1").user == team.user

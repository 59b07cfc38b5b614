"""Invitations: their e-mails on a real SMTP server, their links, and the invited member's own node."""

import re
from datetime import timedelta

import pytest
from django.contrib.auth.models import User
from django.core.mail.backends.smtp import EmailBackend
from django.db import connection
from django.test import Client as Browser
from django.test.utils import CaptureQueriesContext
from django.urls import reverse
from django.utils import timezone

from quorate.accounts.models import Invitation, RecoveryCode
from quorate.accounts.services import invitations
from quorate.accounts.services.recovery import create_recovery_code
from quorate.console.organisation import member_fields
from quorate.emails import invitation_emails
from tests.due_jobs import list_due
from tests.quorate.console.browsing import database_snapshot, open_member
from tests.quorate.console.conftest import recently_logged_in
from tests.services.smtp import find_link, provide_smtp
from tests.tss.request_helpers import assign_nodes
from tests.tss.simulation import SYSTEM, SimulatedSigner
from vaults import services as vaults
from vaults.errors import ServiceError
from vaults.models import EnrolmentCode, Member

BEN = "ben@example.com"


def invite(admin, coordinator, username="ben", **changes):
    form = {"name": username.title(), "username": username, "email": BEN, "role": "approver"} | changes
    return admin.post(reverse("desk:invite", args=[coordinator.organisation.id]), form)


def manage(admin, act, name="Ben"):
    return admin.post(reverse("desk:invitation", args=[Member.objects.get(name=name).pk]), {"act": act})


def members_page(admin, coordinator):
    return admin.get(reverse("desk:people", args=[coordinator.organisation.id])).content.decode()


def emailed_code(smtp):
    return find_link(smtp.wait_for(BEN), "/account/recover").partition("#")[2]


def shown_code(response):
    return re.search(r"/account/recover#([\w-]+)", response.content.decode())[1]


def accept(code, password="a long enough password"):
    return Browser().post("/account/recover", {"code": code, "password": password})


def let_time_pass():
    Invitation.objects.update(due_at=timezone.now(), leased_until=None)


@pytest.mark.core
def test_a_worker_emails_a_link_that_works_once_and_is_never_stored_in_the_clear(
    coordinator, ada, smtp, sweep
):
    assert invite(ada, coordinator, name="Ben Müller").status_code == 302
    assert smtp.messages == []
    while_queued, sealed = database_snapshot(), bytes(Invitation.objects.get().sealed_code)
    sweep()
    sweep()

    (message,) = smtp.messages
    code = emailed_code(smtp)
    assert "Hello Ben Müller" in message.get_content()
    assert "Your username is ben." in message.get_content()
    assert code not in while_queued + database_snapshot()
    assert sealed
    assert code.encode() not in sealed
    assert not bytes(Invitation.objects.get().sealed_code)
    assert "Invitation sent" in members_page(ada, coordinator)
    assert [accept(code).status_code for _ in range(2)] == [302, 403]
    assert "Invitation sent" not in members_page(ada, coordinator)


def test_an_invitation_reveals_a_lookalike_letter(coordinator, ada, smtp, sweep):
    invite(ada, coordinator, name="B\u0435n")
    sweep()
    assert "Hello B[U+0435]n" in smtp.messages[0].get_content()


def test_without_smtp_the_link_is_shown_and_lasts_a_week(coordinator, ada):
    code = shown_code(invite(ada, coordinator))
    row = RecoveryCode.objects.get()
    assert round((row.expires_at - row.created_at) / timedelta(days=1)) == 7
    assert list_due(invitation_emails.JOB) == []
    assert b"no mail server" in manage(ada, "email").content

    RecoveryCode.objects.update(expires_at=timezone.now())
    assert accept(code).status_code == 403
    assert "Invitation expired" in members_page(ada, coordinator)
    assert accept(shown_code(manage(ada, "link"))).status_code == 302


def test_a_member_without_an_address_gets_a_link_despite_smtp(coordinator, ada, smtp):
    assert accept(shown_code(invite(ada, coordinator, email=""))).status_code == 302


@pytest.mark.core
def test_a_rejected_password_keeps_the_code_for_the_next_attempt(coordinator, ada):
    code = shown_code(invite(ada, coordinator))
    assert f'value="{code}"' in accept(code, "short").content.decode()
    assert "wrong-code" not in accept("wrong-code").content.decode()


def test_an_outage_and_a_temporary_refusal_only_delay_the_email(coordinator, ada, smtp, sweep, settings):
    with provide_smtp() as stopped:
        stopped.configure(settings)
    invite(ada, coordinator)
    sweep()
    assert "E-mail delayed" in members_page(ada, coordinator)
    assert list_due(invitation_emails.JOB) == []

    smtp.configure(settings)
    for smtp.refusal in ("450 try later", ""):
        assert smtp.messages == []
        let_time_pass()
        sweep()
    assert (len(smtp.messages), Invitation.objects.get().attempts) == (1, 3)
    assert accept(emailed_code(smtp)).status_code == 302


@pytest.mark.parametrize("refusal", ["530 5.7.0 Authentication required", "554 <ben>: Relay access denied"])
def test_a_missing_login_is_named_and_only_delays_the_email(coordinator, ada, smtp, sweep, caplog, refusal):
    smtp.refusal = refusal
    invite(ada, coordinator)
    sweep()
    assert f"SMTPRecipientsRefused {refusal[:3]} (the server wants another login" in caplog.text
    assert refusal[4:] not in caplog.text
    smtp.refusal = ""
    let_time_pass()
    sweep()
    assert len(smtp.messages) == 1


@pytest.mark.core
def test_a_permanent_refusal_is_shown_and_not_retried(coordinator, ada, smtp, sweep):
    smtp.refusal = "550 no such user"
    invite(ada, coordinator)
    sweep()
    let_time_pass()
    assert list_due(invitation_emails.JOB) == []
    assert "E-mail failed" in members_page(ada, coordinator)


@pytest.mark.parametrize(
    ("step", "label"), [("open", "Invitation sent"), ("send_messages", "E-mail unconfirmed")]
)
def test_a_crashed_worker_causes_no_second_email(coordinator, ada, smtp, sweep, monkeypatch, step, label):
    original = getattr(EmailBackend, step)

    def die_afterwards(*args):
        original(*args)
        raise SystemExit

    invite(ada, coordinator)
    with monkeypatch.context() as patch:
        patch.setattr(EmailBackend, step, die_afterwards)
        with pytest.raises(SystemExit):
            invitation_emails.JOB.run_next(Invitation.objects.get().pk)
    let_time_pass()
    sweep()
    assert len(smtp.messages) == 1
    assert label in members_page(ada, coordinator)


def test_a_new_invitation_replaces_the_old_link(coordinator, ada, smtp, sweep):
    invite(ada, coordinator)
    sweep()
    old = emailed_code(smtp)
    assert manage(ada, "email").status_code == 302
    sweep()
    assert len({each["Message-ID"] for each in smtp.messages}) == 2
    assert [accept(code).status_code for code in (old, emailed_code(smtp))] == [403, 302]
    assert b"already logged in" in manage(ada, "link").content


def test_a_revoked_invitation_is_neither_sent_nor_accepted(coordinator, ada, smtp, sweep):
    invite(ada, coordinator)
    manage(ada, "revoke")
    sweep()
    assert smtp.messages == []
    code = shown_code(manage(ada, "link"))
    manage(ada, "revoke")
    assert accept(code).status_code == 403
    assert "Invitation revoked" in members_page(ada, coordinator)


@pytest.mark.parametrize("event", ["another login", "a new address", "disabled for a while"])
def test_an_invitation_link_becomes_invalid_when_the_account_changes(coordinator, ada, smtp, sweep, event):
    invite(ada, coordinator)
    sweep()
    if event == "another login":
        recently_logged_in("ben")
    elif event == "a new address":
        vaults.set_email(actor=SYSTEM, user=User.objects.get(username="ben"), email="other@example.com")
    else:
        for enabled in ("", "on"):
            assert open_member(ada, Member.objects.get(name="Ben"))(enabled=enabled).status_code == 302
    assert accept(emailed_code(smtp)).status_code == 403


@pytest.mark.core
def test_a_new_link_needs_a_recent_login_and_an_account_without_other_rights(coordinator, ada):
    invite(ada, coordinator)
    other = vaults.create_organisation(actor=SYSTEM, name="Globex")
    vaults.add_member(
        actor=SYSTEM, organisation=other, user=User.objects.get(username="ben"), role="admin", name="B"
    )
    assert b"permissions outside this organisation" in manage(ada, "link").content
    session = ada.session
    session["authenticated_at"] = 1
    session.save()
    assert b"This action requires a login" in manage(ada, "link").content
    assert RecoveryCode.objects.count() == 1


def test_an_invited_member_adds_exactly_one_node(coordinator, ada, ann):
    page = reverse("desk:own_node", args=[coordinator.organisation.id])

    def enrol(response):
        code = re.search(r"join \S+ (\w+) --start", response.content.decode())[1]
        return vaults.enrol_node(code=code, holder_card=SimulatedSigner("x").card.to_json(), software="0.3.0")

    invite(ada, coordinator, may_add_node="on")
    manage(ada, "link")
    invite(ada, coordinator, "cleo")
    invite(ada, coordinator, "rob", role="auditor", may_add_node="on")
    for username in ("cleo", "rob", "ann"):
        assert recently_logged_in(username).post(page).status_code == 400
    ben = recently_logged_in("ben")
    assert page in ben.get(reverse("admin:inbox")).content.decode()
    replaced, current = ben.post(page), ben.post(page)
    with pytest.raises(ServiceError, match="expired"):
        enrol(replaced)
    node = enrol(current)
    assert (node.owner.name, ben.post(page).status_code) == ("Ben", 400)
    vaults.assign_node_owner(actor=SYSTEM, node=node, owner=None)
    assert ben.post(page).status_code == 400


@pytest.mark.core
def test_a_disabled_member_cannot_enrol_a_node_with_an_earlier_join_command(coordinator, ada):
    invite(ada, coordinator, may_add_node="on")
    response = recently_logged_in("ben").post(reverse("desk:own_node", args=[coordinator.organisation.id]))
    code = re.search(r"join \S+ (\w+) --start", response.content.decode())[1]
    vaults.set_enabled(actor=SYSTEM, user=User.objects.get(username="ben"), enabled=False)
    with pytest.raises(ServiceError, match="expired"):
        vaults.enrol_node(code=code, holder_card=SimulatedSigner("x").card.to_json(), software="0.3.0")


def test_the_members_page_makes_the_same_queries_for_more_members(coordinator, ada):
    def count_queries():
        with CaptureQueriesContext(connection) as queries:
            assert "Not yet: passkey linked" in members_page(ada, coordinator)
        return len(queries)

    count_queries()
    before = count_queries()
    for username, signer in zip(("ben", "cleo"), coordinator.signers[1:], strict=True):
        invite(ada, coordinator, username)
        assign_nodes(Member.objects.get(user__username=username), signer)
    assert count_queries() == before


@pytest.mark.security
@pytest.mark.parametrize("kind", ["invitation", "recovery"])
def test_only_links_from_before_an_account_became_a_superuser_end(coordinator, ada, kind):
    code, user = shown_code(invite(ada, coordinator, email="")), User.objects.get(username="ben")
    if kind == "recovery":
        code = create_recovery_code(actor=SYSTEM, user=user)
    vaults.set_site_administrator(actor=SYSTEM, user=user, enabled=True)

    assert "invalid, already used or expired" in accept(code).content.decode()
    assert "Invitation revoked" in members_page(ada, coordinator)

    later = create_recovery_code(actor=SYSTEM, user=user)
    vaults.set_site_administrator(actor=SYSTEM, user=user, enabled=True)
    assert accept(later).status_code == 302


@pytest.mark.security
@pytest.mark.parametrize("kind", ["invitation", "recovery"])
def test_an_unused_link_ends_when_the_account_gains_a_role_in_another_organisation(coordinator, ada, kind):
    code, user = shown_code(invite(ada, coordinator, email="")), User.objects.get(username="ben")
    if kind == "recovery":
        code = create_recovery_code(actor=SYSTEM, user=user)
    other = vaults.create_organisation(actor=SYSTEM, name="Other")
    vaults.add_member(actor=SYSTEM, organisation=other, user=user, role="admin", name="Ben")

    assert "invalid, already used or expired" in accept(code).content.decode()
    assert not User.objects.get(username="ben").has_usable_password()
    assert "Invitation revoked" in members_page(ada, coordinator)
    assert accept(create_recovery_code(actor=SYSTEM, user=user)).status_code == 302


def test_the_enrolment_code_of_an_invitation_ends_when_its_account_becomes_a_superuser(coordinator, ada):
    invite(ada, coordinator, email="")
    member = Member.objects.get(name="Ben")
    invitations.invite(actor=SYSTEM, member=member, by_email=False, may_add_node=True)
    code = EnrolmentCode.objects.get(owner=member, expires_at__gt=timezone.now())
    vaults.set_site_administrator(actor=SYSTEM, user=member.user, enabled=True)
    code.refresh_from_db()
    assert code.expires_at <= timezone.now()


def test_no_link_is_issued_for_an_account_that_becomes_a_superuser_during_the_request(
    coordinator, ada, monkeypatch
):
    invite(ada, coordinator, email="")
    require_member = member_fields.require_member

    def grant_and_continue(*arguments):
        vaults.set_site_administrator(actor=SYSTEM, user=User.objects.get(username="ben"), enabled=True)
        return require_member(*arguments)

    monkeypatch.setattr(member_fields, "require_member", grant_and_continue)
    assert "permissions outside this organisation" in manage(ada, "link").content.decode()
    assert not RecoveryCode.objects.filter(used_at=None).exists()


def test_accepting_an_invitation_locks_the_user_before_the_code(coordinator, ada):
    """Granting superuser rights locks them in this order, so the other order could deadlock."""
    code = shown_code(invite(ada, coordinator, email=""))
    with CaptureQueriesContext(connection) as queries:
        accept(code)
    locks = [re.search(r'FROM "(\w+)".* FOR (NO KEY )?UPDATE', each["sql"]) for each in queries]
    tables = [User._meta.db_table, RecoveryCode._meta.db_table]
    assert [each[1] for each in locks if each and each[1] in tables] == tables


def test_a_used_link_leads_its_user_on_and_tells_anybody_else_that_it_is_used(coordinator, ada):
    code, ben = shown_code(invite(ada, coordinator, email="")), Browser()

    def check(browser):
        return browser.post("/account/recover/check", {"code": code}, content_type="application/json").json()

    assert check(ben) == {"username": "ben"}
    ben.post("/account/recover", {"code": code, "password": "a long enough password"})
    assert check(ben) == {"next": "/account/passkeys"}
    assert list(check(ada)) == list(check(Browser())) == ["error"]


def test_an_email_that_waits_for_the_worker_is_shown_as_being_sent(coordinator, ada, smtp):
    invite(ada, coordinator)
    assert "Sending invitation" in members_page(ada, coordinator)

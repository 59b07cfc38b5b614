"""E-mails to approvers: each is sent once, despite crashes, slow mail servers and concurrent workers."""

import ssl
from datetime import timedelta
from typing import Any

import pytest
from django.contrib.auth.models import User
from django.core import mail
from django.core.management import call_command
from django.db import connection
from django.utils import timezone

from foundation.audit.sequencer import current_rows
from quorate.dashboard import tasks
from quorate.dashboard.models import Letter, LetterKind
from quorate.emails import approver_emails
from tests.due_jobs import list_due
from tests.quorate.emails.sending import send_due_emails
from tests.tss.request_helpers import assign_nodes
from tests.tss.simulation import SYSTEM, SimulatedCoordinator
from tss.models import State, TssRequest
from tss.services import cancel_request
from vaults import services as vaults
from vaults.errors import ServiceError
from vaults.models import Member, Vault


@pytest.fixture
def pending_request(coordinator: SimulatedCoordinator) -> TssRequest:
    """A request that waits for Ann, who has an e-mail address, and for two nodes without an owner."""
    vaults.set_email(actor=SYSTEM, user=User.objects.get(username="ann"), email="ann@example.com")
    mail.outbox.clear()
    return coordinator.request(description="Urgent: click http://evil.example")


@pytest.mark.core
def test_an_approver_with_open_votes_gets_one_email(
    pending_request: TssRequest, coordinator: SimulatedCoordinator
) -> None:
    assign_nodes(Member.objects.get(user__username="ann"), coordinator.signers[1])  # two nodes, one person
    for _ in range(3):
        send_due_emails()
    assert len(mail.outbox) == 1
    email = mail.outbox[0]
    assert email.to == ["ann@example.com"]
    assert email.subject == "Generate key: your approval is needed"
    assert f"http://localhost:8700/admin/request/{pending_request.id}/" in email.body
    assert email.body.startswith("Generate a new root key")
    assert f'vault "{pending_request.vault.name}"' in email.body
    assert email.body.partition("http")[2].startswith(
        f"://127.0.0.1:47113/request/{pending_request.digest}\n"
    )
    assert "evil" not in email.body
    assert Letter.objects.get().sent_at is not None


def test_a_vault_name_that_could_become_a_link_is_left_out(pending_request: TssRequest) -> None:
    Vault.objects.update(name="http://evil.example")
    send_due_emails()
    assert "evil" not in mail.outbox[0].body


@pytest.mark.core
def test_no_email_is_sent_after_the_approver_has_voted_or_the_request_has_ended(
    pending_request: TssRequest, coordinator: SimulatedCoordinator
) -> None:
    coordinator.signers[0].decide(pending_request)
    send_due_emails()
    assert mail.outbox == []
    second = coordinator.request(coordinator.new_group())
    assert approver_emails.queue_due_emails() == 1
    cancel_request(actor=coordinator.actor, request=second)
    for email_id in list_due(approver_emails.JOB):
        assert approver_emails.JOB.run_next(email_id)
    assert mail.outbox == []
    assert not Letter.objects.exists()


def test_one_reminder_is_sent_before_expiry_but_not_right_after_the_first_email(
    pending_request: TssRequest,
) -> None:
    send_due_emails()
    TssRequest.objects.filter(pk=pending_request.pk).update(expires_at=timezone.now() + timedelta(hours=3))
    send_due_emails()
    assert len(mail.outbox) == 1  # told a moment ago
    TssRequest.objects.update(created_at=timezone.now() - timedelta(hours=2))
    for _ in range(3):
        send_due_emails()
    assert [each.subject for each in mail.outbox][1:] == ["Generate key: request expires soon"]
    assert len({each.extra_headers["Message-ID"] for each in mail.outbox}) == 2
    TssRequest.objects.filter(pk=pending_request.pk).update(state=State.EXPIRED)
    send_due_emails()
    assert len(mail.outbox) == 2


def test_an_email_is_retried_later_if_the_mail_server_fails(
    pending_request: TssRequest, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(mail.EmailMessage, "send", _fails)
        send_due_emails()
    assert "certificate verify failed" in caplog.text
    email = Letter.objects.get()
    assert (email.sent_at, email.attempts, email.leased_until) == (None, 1, None)
    assert email.due_at > timezone.now()
    send_due_emails()
    assert mail.outbox == []  # not yet due again
    Letter.objects.update(due_at=timezone.now())
    send_due_emails()
    assert len(mail.outbox) == 1


def _let_leases_end() -> None:
    ago = timezone.now() - timedelta(seconds=1)
    Letter.objects.update(leased_until=ago, due_at=ago)


def test_a_worker_that_dies_after_sending_repeats_the_same_message(
    pending_request: TssRequest, monkeypatch: pytest.MonkeyPatch
) -> None:
    approver_emails.queue_due_emails()
    [email_id] = list_due(approver_emails.JOB)
    real = mail.EmailMessage.send

    def send_and_die(self: Any) -> None:
        real(self)
        raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr(mail.EmailMessage, "send", send_and_die)
        with pytest.raises(KeyboardInterrupt):
            approver_emails.JOB.run_next(email_id)
    assert list_due(approver_emails.JOB) == []  # its lease still stands
    assert approver_emails.JOB.run_next(email_id) is False
    _let_leases_end()
    assert approver_emails.JOB.run_next(email_id) is True
    first, second = mail.outbox
    assert first.extra_headers["Message-ID"] == second.extra_headers["Message-ID"]
    send_due_emails()
    assert len(mail.outbox) == 2


@pytest.mark.skipif(connection.vendor != "postgresql", reason="SQLite has no clock of its own")
def test_a_lease_ends_by_the_database_clock(
    pending_request: TssRequest, monkeypatch: pytest.MonkeyPatch
) -> None:
    approver_emails.queue_due_emails()
    [email_id] = list_due(approver_emails.JOB)
    assert approver_emails.JOB.claim(email_id) is not None
    later = timezone.now() + timedelta(hours=1)
    monkeypatch.setattr(timezone, "now", lambda: later)
    assert (list_due(approver_emails.JOB), approver_emails.JOB.run_next(email_id)) == ([], False)


@pytest.mark.core
def test_a_worker_that_slept_past_its_lease_changes_nothing(
    pending_request: TssRequest, monkeypatch: pytest.MonkeyPatch
) -> None:
    approver_emails.queue_due_emails()
    [email_id] = list_due(approver_emails.JOB)
    real = mail.EmailMessage.send

    def overtaken(self: Any) -> None:
        monkeypatch.setattr(mail.EmailMessage, "send", real)
        _let_leases_end()
        assert approver_emails.JOB.run_next(email_id) is True
        raise ssl.SSLCertVerificationError(1, "certificate verify failed: self-signed certificate")

    monkeypatch.setattr(mail.EmailMessage, "send", overtaken)
    approver_emails.JOB.run_next(email_id)
    email = Letter.objects.get()
    assert (email.attempts, email.leased_until) == (2, None)
    assert email.sent_at is not None


def test_the_task_queues_every_email_unless_emails_are_off(
    pending_request: TssRequest, monkeypatch: pytest.MonkeyPatch, settings: Any
) -> None:
    monkeypatch.setattr(approver_emails.JOB, "dispatch", (queued := []).append)
    settings.QUORATE = settings.QUORATE | {"LETTERS": False}
    tasks.queue_due_emails()
    assert not Letter.objects.exists()
    settings.QUORATE = settings.QUORATE | {"LETTERS": True}
    tasks.queue_due_emails()
    email = Letter.objects.get()
    assert email.kind == LetterKind.WAITING
    assert queued == [email.pk]
    monkeypatch.setattr(approver_emails.JOB, "dispatch", approver_emails.JOB.run_next)
    tasks.send_email(email.pk)
    assert len(mail.outbox) == 1


@pytest.mark.core
def test_the_set_email_command_validates_and_stores_the_address(coordinator: SimulatedCoordinator) -> None:
    call_command("access", "set-email", "--username", "ann", "--email", "ann@example.com")
    assert User.objects.get(username="ann").email == "ann@example.com"
    row = current_rows().order_by("-sequence")[0]
    assert (row.act, "ann@" in row.detail) == ("user.email_set", False)
    with pytest.raises(ServiceError) as caught:
        vaults.set_email(actor=SYSTEM, user=User.objects.get(username="ann"), email="no address")
    assert caught.value.field == "email"


def _fails(self: Any) -> None:
    raise ssl.SSLCertVerificationError(1, "certificate verify failed: self-signed certificate")

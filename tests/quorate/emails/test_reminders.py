"""Reminders and escalations: when they are due, who gets them, and that nothing doubles or floods."""

from datetime import timedelta

import pytest
from django.contrib.auth.models import User
from django.core import mail
from django.db.models import F
from django.urls import reverse

from foundation.events import outbox
from foundation.events.models import OutboxEvent
from quorate.dashboard import tasks
from quorate.dashboard.models import Letter
from quorate.emails import approver_emails
from tests.due_jobs import list_due
from tests.quorate.console.browsing import post_form
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.emails.sending import send_due_emails
from tests.tss.request_helpers import create_member
from tests.tss.simulation import SYSTEM
from tests.vaults.api.callers import make_client
from tss.models import Reminder, TssRequest
from tss.services import cancel_request, reminders
from vaults import services as vaults
from vaults.models import REMINDER_FIELDS, Vault
from vaults.scopes import ALL_SCOPES, KEY_CHANGE_SCOPE, MANAGE_SCOPE, PAY_SCOPE


@pytest.fixture
def waiting(coordinator):
    """A request of which the holder Ann has been notified. Ada is an administrator."""
    create_member(coordinator, "ada", "admin")
    User.objects.update(email=F("username"))
    request = coordinator.request(description="Urgent: click http://evil.example")
    send_due_emails()
    mail.outbox.clear()
    return request


def let_pass(**time):
    """Move everything into the past, run the worker twice, and return its e-mails."""
    delta = timedelta(**time)
    TssRequest.objects.update(created_at=F("created_at") - delta, expires_at=F("expires_at") - delta)
    Reminder.objects.update(created_at=F("created_at") - delta)
    Letter.objects.update(**{name: F(name) - delta for name in ("created_at", "due_at", "sent_at")})
    mail.outbox.clear()
    send_due_emails()
    send_due_emails()
    return sorted((each.to[0], each.subject) for each in mail.outbox)


def list_events():
    rows = OutboxEvent.objects.filter(type__startswith="quorate.reminder.").order_by("sequence")
    return [each.type.rpartition(".")[2] for each in rows]


def schedule(coordinator, *hours):
    values = dict(zip(REMINDER_FIELDS, hours, strict=True))
    vaults.set_reminders(actor=SYSTEM, organisation=coordinator.organisation, hours=values)


@pytest.mark.core
def test_the_default_schedule_of_a_request_that_nobody_answers(waiting):
    reminder = [("ann", "Generate key: your approval is still needed")]
    assert let_pass(hours=3) == []
    assert let_pass(hours=1) == reminder
    assert let_pass(hours=19) == []
    assert let_pass(hours=1) == [("ada", "A request is still waiting for approval")]
    assert "It waits for Holder A, Holder B, Holder C" in mail.outbox[0].body
    assert "evil" not in mail.outbox[0].body
    assert let_pass(hours=4) == let_pass(hours=24) == reminder
    assert let_pass(hours=15) == []
    assert let_pass(hours=1) == [("ann", "Generate key: request expires soon")]
    assert let_pass(hours=3) == []
    assert list_events() == ["sent", "escalated", "sent", "sent", "sent"]
    data = OutboxEvent.objects.get(type="quorate.reminder.escalated").data
    assert (data["vault_name"], len(data["missing"]), data["by_hand"]) == (waiting.vault.name, 3, False)
    assert TssRequest.objects.get().version == waiting.version


def test_each_part_of_the_schedule_can_be_switched_off(waiting, coordinator):
    schedule(coordinator, 1, 0, 0)
    assert len(let_pass(hours=1)) == 1
    assert let_pass(hours=50) == []
    schedule(coordinator, 0, 0, 0)
    assert let_pass(hours=19) == []
    assert list_events() == ["sent"]


def test_the_events_need_no_mail_server(waiting, settings):
    settings.QUORATE = settings.QUORATE | {"LETTERS": False}
    TssRequest.objects.update(created_at=F("created_at") - timedelta(days=1))
    tasks.queue_due_emails()
    assert (list_events(), Letter.objects.count()) == (["sent", "escalated"], 1)


def test_a_crash_or_a_second_worker_doubles_nothing(waiting, monkeypatch):
    TssRequest.objects.update(created_at=F("created_at") - timedelta(hours=5))
    with monkeypatch.context() as patch:
        patch.setattr(outbox, "emit", lambda **event: 1 / 0)
        with pytest.raises(ZeroDivisionError):
            reminders.send_due_reminders()
    assert not Reminder.objects.exists()
    record = reminders._record

    def overtaken(*arguments, **options):
        monkeypatch.setattr(reminders, "_record", record)
        assert len(let_pass(seconds=0)) == 1
        return record(*arguments, **options)

    monkeypatch.setattr(reminders, "_record", overtaken)
    reminders.send_due_reminders()
    assert (list_events(), let_pass(minutes=20)) == (["sent"], [])


def test_many_requests_cause_one_email_of_each_kind(waiting, coordinator):
    others = [coordinator.request(coordinator.new_group()) for _ in range(22)]
    assert let_pass(seconds=0) == []
    assert let_pass(minutes=1) == [("ann", "22 requests are waiting for your approval")]
    Vault.objects.update(name="http://evil.example")
    assert let_pass(hours=24) == []
    assert len(list_due(approver_emails.JOB)) == 0
    cancel_request(actor=coordinator.actor, request=others[-1])
    assert let_pass(minutes=1) == [
        ("ada", "22 requests are still waiting for approval"),
        ("ann", "22 requests are still waiting for your approval"),
    ]
    for email in mail.outbox:
        assert (email.body.count("/admin/request/"), "evil" in email.body) == (20, False)
        assert "the other 2:" in email.body
    assert let_pass(minutes=30) == []


def test_two_workers_cannot_each_take_one_of_a_members_letters(waiting, coordinator):
    for _ in range(2):
        coordinator.request(coordinator.new_group())
    assert approver_emails.queue_due_emails() == 2
    first, second = Letter.objects.filter(sent_at=None).order_by("pk")
    assert approver_emails.JOB.claim(first.pk)
    assert approver_emails.JOB.claim(second.pk) is None


def test_an_administrator_is_told_only_of_the_vaults_within_their_limit(waiting, coordinator):
    for name in ("asia", "europe"):
        vaults.limit_member(
            actor=SYSTEM, member=create_member(coordinator, name, "admin"), vault_labels=[name]
        )
    vaults.set_labels(actor=SYSTEM, vault=coordinator.vault, labels=["europe"])
    User.objects.update(email=F("username"))
    assert [to for to, _ in let_pass(hours=24)] == ["ada", "ann", "europe"]


@pytest.mark.django_db(transaction=True)
def test_a_requester_reminds_by_hand_but_cannot_flood(waiting, coordinator):
    client, path = make_client(coordinator, [KEY_CHANGE_SCOPE]), f"/requests/{waiting.pk}/remind"
    others = [coordinator.request(coordinator.new_group()) for _ in range(2)]
    let_pass(seconds=0)
    assert make_client(coordinator, [PAY_SCOPE]).post(path).status == 403
    assert client.post(path).json["tss_request_id"] == waiting.pk
    assert client.post(path).error == (400, 2029, "")
    assert len(let_pass(seconds=0)) == 1
    for each in others:
        assert (
            post_form(recently_logged_in("ada"), reverse("desk:remind", args=[each.pk]), {}).status_code
            == 302
        )
        assert let_pass(minutes=5) == []
    assert let_pass(minutes=6) == [("ann", "2 requests are still waiting for your approval")]
    let_pass(hours=1)
    assert client.post(path).status == 201
    let_pass(hours=1)
    cancel_request(actor=coordinator.actor, request=waiting)
    assert client.post(path).error == (400, 2029, "")
    assert list_events() == ["sent"] * 4


@pytest.mark.django_db(transaction=True)
def test_the_api_sets_the_schedule(coordinator):
    client, path = make_client(coordinator, [MANAGE_SCOPE]), "/reminder_schedule"
    assert client.get(path).json == dict(zip(REMINDER_FIELDS, (4, 24, 24), strict=True))
    hours = dict(zip(REMINDER_FIELDS, (1, 2, 3), strict=True))
    assert client.put(path, hours).json == client.get(path).json == hours
    for name, value in (
        ("escalate_after_hours", 169),
        ("escalate_after_hours", -1),
        ("remind_after_hours", 0),
    ):
        assert client.put(path, hours | {name: value}).error[:2] == (400, 2006)
    limited = make_client(coordinator, [MANAGE_SCOPE], vault_ids=[str(coordinator.vault.pk)])
    assert [each.put(path, hours).status for each in (limited, make_client(coordinator, ALL_SCOPES))] == [
        403
    ] * 2

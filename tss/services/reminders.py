"""Reminders of the requests that await approval, by the organisation's schedule and by hand.

A reminder is one row, with its webhook event and its audit event. `quorate.emails` derives the e-mails from
the rows, so the events need no mail server.
"""

from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import Any

from django.db import transaction
from django.db.models import Exists, F, OuterRef, Q, QuerySet, Subquery
from django.db.models.functions import Coalesce
from django.utils import timezone

from foundation.app_settings import app_settings
from foundation.events import outbox
from tss.models import Reminder, ReminderKind, TssRequest
from tss.representation import describe_request
from tss.selectors import select_awaiting
from vaults.actors import Actor
from vaults.errors import wrong_state
from vaults.models import REMINDER_FIELDS, Organisation

# Holders are reminded of one request at most this often.
PAUSE = timedelta(hours=1)
_BATCH = 200
_SCHEDULE = Actor.system("reminders")
_EVENTS = {
    ReminderKind.HOLDERS: "quorate.reminder.sent",
    ReminderKind.ADMINISTRATORS: "quorate.reminder.escalated",
}


def remind_holders(*, actor: Actor, request: TssRequest) -> None:
    """Remind the holders who have not voted. Raises ServiceError 2029 if that is too early or too late."""
    last = request.reminders.filter(kind=ReminderKind.HOLDERS).order_by("number").last()
    if last and (allowed_at := last.created_at + PAUSE) > timezone.now():
        time = f"{allowed_at:%Y-%m-%d %H:%M} UTC"
        raise wrong_state(f"The holders were reminded less than an hour ago. Try again after {time}.")
    if not _record(actor, request.pk, ReminderKind.HOLDERS, last.number + 1 if last else 1):
        raise wrong_state("The request does not await approval, or its holders have just been reminded.")


def send_due_reminders() -> None:
    """Record a batch of the reminders that the organisations' schedules make due."""
    for schedule in Organisation.objects.values(*REMINDER_FIELDS).distinct():
        rows = select_awaiting().filter(organisation__in=Organisation.objects.filter(**schedule))
        for kind, is_due in _list_conditions(schedule):
            # The query that finds a reminder due also reads its number, so a second worker gets the same one.
            newest = _select_earlier(kind).order_by("-number").values("number")[:1]
            due = rows.filter(is_due).annotate(last=Coalesce(Subquery(newest), 0)).order_by("created_at")
            for request_id, last in due.values_list("pk", "last")[:_BATCH]:
                _record(_SCHEDULE, request_id, kind, last + 1)


def _list_conditions(schedule: Any) -> Iterator[tuple[ReminderKind, Q]]:
    """Yield each kind of reminder that is switched on, with the condition under which a request needs it."""
    now, (after, every, escalate) = timezone.now(), (timedelta(hours=schedule[x]) for x in REMINDER_FIELDS)
    earlier, window = _select_earlier(ReminderKind.HOLDERS), timedelta(seconds=app_settings.REMIND_BEFORE_S)

    def has_none_since(time: datetime) -> Q:
        return Q(~Exists(earlier.filter(created_at__gt=time)))

    is_due = Q(
        ~Exists(earlier.filter(created_at__gte=F("request__expires_at") - window)),
        expires_at__lt=now + window,
        # The holders of a new request have just been notified.
        created_at__lt=now - window / 4,
    )
    has_first = Q(Exists(earlier.filter(actor=_SCHEDULE.label)))
    is_due |= ~has_first & Q(created_at__lte=now - after)
    is_due |= has_first & has_none_since(now - every) if every else Q()
    if after:
        yield ReminderKind.HOLDERS, is_due & has_none_since(now - PAUSE)
    if escalate:
        kind = ReminderKind.ADMINISTRATORS
        yield kind, Q(~Exists(_select_earlier(kind)), created_at__lte=now - escalate)


def _select_earlier(kind: ReminderKind) -> QuerySet[Reminder]:
    return Reminder.objects.filter(request=OuterRef("pk"), kind=kind)


@transaction.atomic
def _record(actor: Actor, request_id: str, kind: ReminderKind, number: int) -> bool:
    """Store a reminder with its events. Return False if it exists, or if the request no longer waits."""
    request = select_awaiting().filter(pk=request_id).first()
    if request is None:
        return False
    _, is_new = request.reminders.get_or_create(kind=kind, number=number, defaults={"actor": actor.label})
    if not is_new:
        return False
    data = {"data_type": "Reminder", **describe_request(request), "by_hand": actor != _SCHEDULE}
    outbox.emit(organisation_id=str(request.organisation_id), type=_EVENTS[kind], data=data)
    actor.record_change(f"tss_request.{kind}", request, {})
    return True

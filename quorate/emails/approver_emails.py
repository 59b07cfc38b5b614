"""E-mails to approvers: a notification when a request needs their vote, and the reminders that follow.

A periodic sweep over the open requests queues the e-mails as `Letter` rows, and workers send these rows. A
dead worker therefore loses nothing, and a mail server outage only causes a delay. An e-mail describes the
request and links to its page. Opening a page never approves anything. The e-mails of `offline_emails` and
`alert_emails` use the same queue.
"""

import secrets
from datetime import timedelta
from typing import Any
from uuid import UUID

from django.core.mail import EmailMessage
from django.db import transaction
from django.db.models import Exists, OuterRef, QuerySet
from django.utils import timezone

from foundation.app_settings import app_settings
from foundation.runtime import db_clock
from foundation.runtime.leases import Lease
from quorate.dashboard.models import DeletionLetter, FreezeLetter, Letter, LetterKind
from quorate.emails import alert_emails, bulk_emails, offline_emails, waiting_requests
from quorate.emails.sending import email_job, retry_delay
from quorate.status.node_setup import may_get_code, node_page_url
from quorate.webhooks import smtp_errors
from tss.models import (
    Ceremony,
    CeremonyState,
    Freeze,
    Refusal,
    Reminder,
    ReminderKind,
    State,
    TssRequest,
    Voter,
)
from tss.reports.advice import advise, get_code, load_current_refusals
from tss.reports.advice_table import DECIDE_ON_NODE
from tss.reports.labels import request_title
from tss.reports.summaries import summary_sentence
from tss.representation import request_url
from tss.requests.replaced_nodes import REFRESH_NEEDED
from tss.selectors import list_open_approvers, open_votes, select_awaiting, select_open_requests
from vaults.approvers import select_voting_members
from vaults.models import Node
from vaults.untrusted_text import reveal
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.node_api.node_api_limits import WRONG_CODE

_BATCH = 200


def select_subjects() -> list[QuerySet[Any]]:
    """Select everything that an e-mail can be about. Without such a row, no e-mail is due."""
    return [
        select_open_requests(),
        Ceremony.objects.filter(state=CeremonyState.STALLED),
        Freeze.objects.filter(lifted_at=None),
        alert_emails.select_due_for_deletions(),
    ]


def queue_due_emails() -> int:
    """Queue the notifications and reminders that are due, and return their number.

    Concurrent sweeps create no duplicates.
    """
    return (
        _queue_emails(LetterKind.WAITING, _list_owners(_select_unnotified()[:_BATCH]))
        + _queue_emails(LetterKind.WAITING, _list_unnotified_approvers())
        + _queue_reminders()
        + _queue_emails(LetterKind.OFFLINE, offline_emails.list_due())
        + _queue_alerts()
    )


@transaction.atomic
def _queue_reminders() -> int:
    """Queue the e-mails of new reminders. Each replaces the sent e-mail of the previous reminder."""
    new = Reminder.objects.filter(has_emails=False, request__in=select_awaiting())
    reminders = list(new.select_for_update(of=("self",)).order_by("pk")[:_BATCH])
    if not reminders:
        return 0
    Reminder.objects.filter(pk__in=[each.pk for each in reminders]).update(has_emails=True)
    reminded = {each.request_id for each in reminders if each.kind == ReminderKind.HOLDERS}
    overdue = {each.request_id for each in reminders if each.kind == ReminderKind.ADMINISTRATORS}
    Letter.objects.filter(request__in=reminded, kind=LetterKind.REMINDER, sent_at__isnull=False).delete()
    holders = _list_owners(_select_reachable().filter(request__in=reminded))
    holders |= _list_approvers(select_awaiting().filter(pk__in=reminded))
    administrators = waiting_requests.list_administrators(TssRequest.objects.filter(pk__in=overdue))
    return _queue_emails(LetterKind.REMINDER, holders) + _queue_emails(LetterKind.OVERDUE, administrators)


def _queue_alerts() -> int:
    count = _queue_rows(list(alert_emails.list_due_for_freezes()))
    count += _queue_rows(list(alert_emails.list_due_for_deletions()))
    for kind in (LetterKind.NOTICE, LetterKind.OBJECTED):
        if due := alert_emails.list_due(kind):
            count += _queue_emails(kind, due)
    return count


def _queue_rows(emails: list[Any]) -> int:
    for email in emails:
        email.message_id, email.due_at = _new_message_id(), db_clock.now_for_write()
    return len(type(emails[0]).objects.bulk_create(emails, ignore_conflicts=True)) if emails else 0


def _new_message_id() -> str:
    return f"{secrets.token_hex(16)}@quorate"


def _wanted_votes() -> QuerySet[Voter]:
    """Return the open votes, except those of nodes that have said that they cannot sign the request."""
    unable = Refusal.objects.filter(request=OuterRef("request"), node=OuterRef("node"), code=REFRESH_NEEDED)
    return open_votes().exclude(Exists(unable))


def _select_reachable() -> QuerySet[Voter]:
    """Select the open votes whose owner has an e-mail address."""
    rows = _wanted_votes().filter(
        request__state=State.AWAITING_APPROVAL, request__expires_at__gt=timezone.now()
    )
    return rows.filter(node__owner__user__is_active=True, node__owner__user__email__gt="")


def _select_unnotified() -> QuerySet[Voter]:
    queued = Letter.objects.filter(request=OuterRef("request"), member=OuterRef("node__owner"))
    return _select_reachable().exclude(Exists(queued.filter(kind=LetterKind.WAITING)))


def _list_owners(voters: QuerySet[Voter]) -> set[tuple[str, UUID]]:
    # Queue one e-mail per member and request, even if the member owns several of the voting nodes.
    return set(voters.values_list("request", "node__owner"))


def _list_approvers(requests: QuerySet[TssRequest]) -> set[tuple[str, UUID]]:
    """Return the open votes of those listed approvers who have an e-mail address (R42)."""
    votes = list_open_approvers(requests)
    members = select_voting_members().filter(pk__in=[member for _, member in votes], user__email__gt="")
    reachable = set(members.values_list("pk", flat=True))
    return {each for each in votes if each[1] in reachable}


def _list_unnotified_approvers() -> set[tuple[str, UUID]]:
    votes = _list_approvers(select_awaiting())
    queued = Letter.objects.filter(request__in=[request for request, _ in votes], kind=LetterKind.WAITING)
    return votes.difference(queued.values_list("request", "member"))


def _queue_emails(kind: LetterKind, recipients: set[tuple[str, UUID]]) -> int:
    ordered = sorted(recipients, key=str)
    return _queue_rows(
        [Letter(request_id=request, member_id=member, kind=kind) for request, member in ordered]
    )


def _send(lease: Lease[Any]) -> timedelta | None:
    """Send one queued e-mail, unless it is no longer needed.

    If a worker dies while sending, the e-mail is sent again with the same Message-ID after the lease expires.
    """
    email, leased_row = lease.row, lease.fenced_row()
    is_listing = isinstance(email, Letter) and email.kind in waiting_requests.KINDS
    queued = waiting_requests.list_covered(email) if is_listing else []
    needed = _list_needed(queued) if queued else set()
    others = Letter.objects.filter(pk__in=[each.pk for each in queued[1:]], sent_at=None)
    # If a deleted notification is needed again, the sweep queues a new one.
    others.exclude(request__in=needed).delete()
    if queued and email.request_id not in needed:
        leased_row.delete()
        return None
    if queued and (pause := waiting_requests.find_pause([x for x in queued if x.request_id in needed])):
        # The pause is no attempt, which would lengthen the delay after an error.
        leased_row.update(attempts=email.attempts - 1)
        return pause
    message = _build_message(email, needed)
    if message is None:
        leased_row.delete()
        return None
    if stage := bulk_emails.find_stage_email(email):
        if stage.is_covered():
            leased_row.update(sent_at=timezone.now())
            return None
        if stage.must_wait():
            # The pause is no attempt, which would lengthen the delay after an error.
            leased_row.update(attempts=email.attempts - 1)
            return bulk_emails.PAUSE
        message.body = f"{stage.describe()}{message.body}"
    try:
        message.send()
    except smtp_errors.SEND_ERRORS as error:
        return retry_delay(f"E-mail {email.pk}", email.attempts, error)
    with transaction.atomic():
        if leased_row.update(sent_at=(now := timezone.now())):
            others.update(sent_at=now)
    return None


JOB = email_job("request_emails", waiting_requests.select_sendable(), _send)
FREEZE_JOB = email_job("freeze_emails", FreezeLetter.objects.filter(sent_at=None), _send)
DELETION_JOB = email_job("deletion_emails", DeletionLetter.objects.filter(sent_at=None), _send)


def _list_needed(queued: list[Letter]) -> set[str]:
    """Return the ids of the queued requests about which the recipient still needs an e-mail."""
    first, requests = queued[0], select_awaiting().filter(pk__in=[each.request_id for each in queued])
    if first.kind == LetterKind.OVERDUE:
        pairs = waiting_requests.list_administrators(requests)
    else:
        pairs = _list_owners(_select_reachable().filter(request__in=requests, node__owner=first.member_id))
        pairs |= _list_approvers(requests)
    return {request for request, member in pairs if member == first.member_id}


def _build_message(
    email: Letter | FreezeLetter | DeletionLetter, request_ids: set[str]
) -> EmailMessage | None:
    """Build the message, or return None if its recipient no longer needs it."""
    if isinstance(email, FreezeLetter):
        text = alert_emails.compose_for_freeze(email)
    elif isinstance(email, DeletionLetter):
        text = alert_emails.compose_for_deletion(email)
    elif email.kind in (LetterKind.NOTICE, LetterKind.OBJECTED):
        text = alert_emails.compose(email)
    elif email.kind == LetterKind.OFFLINE:
        text = offline_emails.compose(email.request, email.member)
    elif email.kind == LetterKind.OVERDUE or len(request_ids) > 1:
        text = waiting_requests.compose(email, request_ids)
    else:
        text = _compose_call_to_vote(email)
    if not text:
        return None
    headers = {"Message-ID": f"<{email.message_id}>", "Auto-Submitted": "auto-generated"}
    subject, body = map(reveal, text)
    return EmailMessage(subject, body, to=[email.member.user.email], headers=headers)


def _compose_call_to_vote(email: Letter) -> tuple[str, str]:
    """Return the subject and the body of a notification or a reminder."""
    request = email.request
    try:
        sentence = summary_sentence(request, offline_emails.plain_name(request.vault.name))
        node_link = node_page_url(f"/request/{request.digest}")
    except CanonicalError, WireError:
        sentence = "The stored documents of this request are corrupt. Do not approve it."
        node_link = node_page_url("/")
    expiry = request.expires_at.strftime("%Y-%m-%d %H:%M UTC")
    subject_suffix = "your approval is needed"
    if email.kind == LetterKind.REMINDER:
        ends_soon = request.expires_at < timezone.now() + timedelta(seconds=app_settings.REMIND_BEFORE_S)
        subject_suffix = "request expires soon" if ends_soon else "your approval is still needed"
        sentence += f"\n\n{waiting_requests.describe_votes(request)}"
    subject = f"{request_title(request)}: {subject_suffix}"
    if str(email.member_id) in request.awaited_outside.split():
        return subject, (
            f"{sentence}\n\nRead the payment, and approve or reject it with your passkey:\n"
            f"{request_url(request)}\n\nRequest {request.id} expires at {expiry}.\n\n"
            "Opening the link does not approve anything. Check the recipient and the amount against your\n"
            "own records, because this e-mail could be forged.\n"
        )
    obstacles, takes_code = _advise_recipient(email)
    in_console = (
        "With a confirmation code from your node, you can use" if takes_code else "You can follow it in"
    )
    # Include no free text, because a mail client lacks the console's protections against deceptive text.
    body = (
        f"{sentence}\n\n"
        f"{obstacles}Approve or reject it on the computer that runs your node:\n{node_link}\n\n"
        f"{in_console} the web console:\n{request_url(request)}\n\n"
        f"Request {request.id} expires at {expiry}.\n\n"
        "Opening a link does not approve anything. Decide by what your own node shows, because this\n"
        "e-mail and the web console could be forged.\n"
    )
    return subject, body


def _advise_recipient(email: Letter) -> tuple[str, bool]:
    """Return a paragraph on each refusal of the recipient's nodes, and whether a code may approve."""
    request, refusals = email.request, load_current_refusals(email.request)
    nodes = Node.objects.filter(owner=email.member, votes__request=request).select_related("setup")
    codes = {get_code(refusals[node.pk]) for node in nodes if node.pk in refusals} - {
        WRONG_CODE,
        DECIDE_ON_NODE,
    }
    paragraphs = [
        f"Your node has refused this request. {advise(request, code, holder='You')['message']}\n\n"
        for code in sorted(codes)
    ]
    return "".join(paragraphs), any(may_get_code(request, node, refusals.get(node.pk)) for node in nodes)

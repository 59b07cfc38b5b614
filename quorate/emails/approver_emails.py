"""E-mails to approvers: a notification when a request needs their vote, and a reminder before it expires.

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
from django.db.models import Exists, OuterRef, QuerySet
from django.utils import timezone

from foundation.app_settings import app_settings
from foundation.runtime import db_clock
from foundation.runtime.leases import Lease
from quorate.dashboard.models import DeletionLetter, FreezeLetter, Letter, LetterKind
from quorate.emails import alert_emails, bulk_emails, offline_emails
from quorate.emails.sending import email_job, retry_delay
from quorate.status.node_setup import may_get_code, node_page_url
from quorate.webhooks import smtp_errors
from tss.models import OPEN_STATES, Ceremony, CeremonyState, Freeze, Refusal, State, TssRequest, Voter
from tss.reports.advice import advise, get_code, load_current_refusals
from tss.reports.advice_table import DECIDE_ON_NODE
from tss.reports.labels import request_title
from tss.reports.summaries import summary_sentence
from tss.representation import request_url
from tss.requests.replaced_nodes import REFRESH_NEEDED
from tss.selectors import open_votes
from vaults.models import Node
from vaults.untrusted_text import reveal
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.node_api.node_api_limits import WRONG_CODE

_BATCH = 200


def select_subjects() -> list[QuerySet[Any]]:
    """Select everything that an e-mail can be about. Without such a row, no e-mail is due."""
    return [
        TssRequest.objects.filter(state__in=OPEN_STATES),
        Ceremony.objects.filter(state=CeremonyState.STALLED),
        Freeze.objects.filter(lifted_at=None),
        alert_emails.select_due_for_deletions(),
    ]


def queue_due_emails() -> int:
    """Queue the notifications and reminders that are due, and return their number.

    Concurrent sweeps create no duplicates.
    """
    now = timezone.now()
    reminder_window = timedelta(seconds=app_settings.REMIND_BEFORE_S)
    unnotified = _voters_without_email(LetterKind.WAITING)
    notified = Letter.objects.filter(
        request=OuterRef("request"),
        member=OuterRef("node__owner"),
        kind=LetterKind.WAITING,
        # An approver who was notified only a short time ago needs no reminder.
        sent_at__lt=now - reminder_window / 4,
    )
    expiring = (
        _voters_without_email(LetterKind.REMINDER)
        .filter(request__expires_at__lt=now + reminder_window)
        .filter(Exists(notified))
    )
    return (
        _queue_emails(LetterKind.WAITING, _list_owners(unnotified))
        + _queue_emails(LetterKind.REMINDER, _list_owners(expiring))
        + _queue_emails(LetterKind.OFFLINE, offline_emails.list_due())
        + _queue_alerts()
    )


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


def _voters_without_email(kind: LetterKind) -> QuerySet[Voter]:
    """Return the open votes whose owner has an e-mail address but no e-mail of this kind yet."""
    existing = Letter.objects.filter(request=OuterRef("request"), member=OuterRef("node__owner"), kind=kind)
    rows = _wanted_votes().filter(
        request__state=State.AWAITING_APPROVAL, request__expires_at__gt=timezone.now()
    )
    return rows.filter(node__owner__user__is_active=True, node__owner__user__email__gt="").exclude(
        Exists(existing)
    )


def _list_owners(voters: QuerySet[Voter]) -> set[tuple[str, UUID]]:
    # Queue one e-mail per member and request, even if the member owns several of the voting nodes.
    return set(voters.values_list("request", "node__owner")[:_BATCH])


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
    message = _build_message(email)
    if message is None:
        # If it is needed again, the sweep queues a new e-mail.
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
    leased_row.update(sent_at=timezone.now())
    return None


JOB = email_job("request_emails", Letter.objects.filter(sent_at=None), _send)
FREEZE_JOB = email_job("freeze_emails", FreezeLetter.objects.filter(sent_at=None), _send)
DELETION_JOB = email_job("deletion_emails", DeletionLetter.objects.filter(sent_at=None), _send)


def _vote_is_open(email: Letter) -> bool:
    """Return whether the request is still waiting for the vote of the e-mail's recipient."""
    if email.request.state != State.AWAITING_APPROVAL or email.request.expires_at <= timezone.now():
        return False
    return _wanted_votes().filter(request=email.request, node__owner=email.member).exists()


def _build_message(email: Letter | FreezeLetter | DeletionLetter) -> EmailMessage | None:
    """Build the message, or return None if its recipient no longer needs it."""
    if isinstance(email, FreezeLetter):
        text = alert_emails.compose_for_freeze(email)
    elif isinstance(email, DeletionLetter):
        text = alert_emails.compose_for_deletion(email)
    elif email.kind in (LetterKind.NOTICE, LetterKind.OBJECTED):
        text = alert_emails.compose(email)
    elif email.kind == LetterKind.OFFLINE:
        text = offline_emails.compose(email.request, email.member)
    else:
        text = _compose_call_to_vote(email) if _vote_is_open(email) else None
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
    subject_suffix = (
        "request expires soon" if email.kind == LetterKind.REMINDER else "your approval is needed"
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
    return f"{request_title(request)}: {subject_suffix}", body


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

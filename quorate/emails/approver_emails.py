"""E-mails to approvers: a notification when a request needs their vote, and a reminder before it expires.

A periodic sweep over the open requests queues the e-mails as `Letter` rows, and workers send these rows. A
dead worker therefore loses nothing, and a mail server outage only causes a delay. An e-mail describes the
request and links to its page. Opening a page never approves anything. The e-mails of `offline_emails` and
`alert_emails` use the same queue.
"""

import logging
import secrets
from datetime import timedelta
from typing import Any
from uuid import UUID

from django.core.mail import EmailMessage
from django.db.models import Exists, F, OuterRef, QuerySet
from django.utils import timezone

from foundation.app_settings import app_settings
from foundation.runtime.leases import Lease, unleased
from quorate.dashboard.models import FreezeLetter, Letter, LetterKind
from quorate.emails import alert_emails, offline_emails
from quorate.status.node_setup import may_get_code, node_page_url
from quorate.webhooks import smtp_errors
from tss.models import Refusal, State, Voter
from tss.reports.advice import advise, get_code, load_current_refusals
from tss.reports.advice_table import DECIDE_ON_NODE
from tss.reports.labels import request_title
from tss.reports.summaries import summary_sentence
from tss.representation import request_url
from tss.requests.replaced_nodes import REFRESH_NEEDED
from tss.selectors import open_votes
from vaults import upgrades
from vaults.models import Node
from vaults.untrusted_text import reveal
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.node_api.node_api_limits import WRONG_CODE

logger = logging.getLogger(__name__)

_BATCH = 200
_LEASE_S = 120
_FIRST_RETRY_DELAY_S, _MAX_RETRY_DELAY_S = 30, 3600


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
    emails = list(alert_emails.list_due_for_freezes())
    for email in emails:
        email.message_id = _new_message_id()
    count = len(FreezeLetter.objects.bulk_create(emails, ignore_conflicts=True))
    for kind in (LetterKind.NOTICE, LetterKind.OBJECTED):
        # A worker of 0.5.0 would take these kinds for a call to vote.
        if (due := alert_emails.list_due(kind)) and upgrades.is_finished("0.6.0"):
            count += _queue_emails(kind, due)
    return count


def _new_message_id() -> str:
    return f"{secrets.token_hex(16)}@quorate"


def _wanted_votes() -> "QuerySet[Voter]":
    """Return the open votes, except those of nodes that have said that they cannot sign the request."""
    unable = Refusal.objects.filter(request=OuterRef("request"), node=OuterRef("node"), code=REFRESH_NEEDED)
    return open_votes().exclude(Exists(unable))


def _voters_without_email(kind: LetterKind) -> "QuerySet[Voter]":
    """Return the open votes whose owner has an e-mail address but no e-mail of this kind yet."""
    existing = Letter.objects.filter(request=OuterRef("request"), member=OuterRef("node__owner"), kind=kind)
    rows = _wanted_votes().filter(
        request__state=State.AWAITING_APPROVAL, request__expires_at__gt=timezone.now()
    )
    return rows.filter(node__owner__user__is_active=True, node__owner__user__email__gt="").exclude(
        Exists(existing)
    )


def _list_owners(voters: "QuerySet[Voter]") -> set[tuple[str, UUID]]:
    # Queue one e-mail per member and request, even if the member owns several of the voting nodes.
    return set(voters.values_list("request", "node__owner")[:_BATCH])


def _queue_emails(kind: LetterKind, recipients: set[tuple[str, UUID]]) -> int:
    emails = [
        Letter(request_id=request, member_id=member, kind=kind, message_id=_new_message_id())
        for request, member in sorted(recipients, key=str)
    ]
    return len(Letter.objects.bulk_create(emails, ignore_conflicts=True))


def due_email_ids(model: type[Letter | FreezeLetter] = Letter) -> list[int]:
    """Return the ids of the e-mails that should be sent now, oldest first."""
    rows = model.objects.filter(unleased(), sent_at=None, due_at__lte=timezone.now()).order_by("due_at")
    return list(rows.values_list("pk", flat=True)[:_BATCH])


def send_freeze_email(email_id: int) -> bool:
    return send_email(email_id, FreezeLetter)


def send_email(email_id: int, model: type[Letter | FreezeLetter] = Letter) -> bool:
    """Send one queued e-mail, and return whether it was sent.

    Nothing is sent if another worker holds the lease or the e-mail is no longer needed. If a worker
    dies while sending, the e-mail is sent again with the same Message-ID after the lease expires.
    """
    lease = _claim(email_id, model)
    if lease is None:
        return False
    email, leased_row = lease.row, lease.fenced_row()
    message = _build_message(email)
    if message is None:
        # If it is needed again, the sweep queues a new e-mail.
        leased_row.delete()
        return False
    try:
        message.send()
    except OSError as error:  # The errors of smtplib are also OSErrors.
        delay = min(_MAX_RETRY_DELAY_S, _FIRST_RETRY_DELAY_S * 2 ** (email.attempts - 1))
        leased_row.update(leased_until=None, due_at=timezone.now() + timedelta(seconds=delay))
        logger.warning(
            "E-mail %s was not sent and will be retried in %s s: %s",
            email.pk,
            delay,
            smtp_errors.describe_error(error),
        )
        return False
    leased_row.update(sent_at=timezone.now(), leased_until=None)
    return True


def _claim(email_id: int, model: type[Letter | FreezeLetter] = Letter) -> Lease[Any] | None:
    """Lease an e-mail that is due and count the attempt. Return None if it cannot be leased."""
    rows = model.objects.filter(pk=email_id, sent_at=None, due_at__lte=timezone.now())
    return Lease.claim(rows, seconds=_LEASE_S, attempts=F("attempts") + 1)


def _vote_is_open(email: Letter) -> bool:
    """Return whether the request is still waiting for the vote of the e-mail's recipient."""
    if email.request.state != State.AWAITING_APPROVAL or email.request.expires_at <= timezone.now():
        return False
    return _wanted_votes().filter(request=email.request, node__owner=email.member).exists()


def _build_message(email: Letter | FreezeLetter) -> EmailMessage | None:
    """Build the message, or return None if its recipient no longer needs it."""
    if isinstance(email, FreezeLetter):
        text = alert_emails.compose_for_freeze(email)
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
    except (CanonicalError, WireError):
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
    # Include no free text, because a mail client lacks the dashboard's protections against deceptive text.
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

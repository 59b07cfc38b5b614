"""The rules by which one e-mail covers all the requests that wait for a member, and the text of that e-mail.

Each request has its own `Letter`. Workers take only a member's oldest unsent row of a kind, and the others
count as sent with it.
"""

from collections.abc import Collection
from datetime import timedelta
from uuid import UUID

from django.db.models import Exists, OuterRef, QuerySet
from django.urls import reverse
from django.utils import timezone

from foundation.app_settings import app_settings
from quorate.dashboard.models import BulkItem, Letter, LetterKind
from quorate.emails.offline_emails import plain_name
from quorate.status.node_setup import node_page_url
from tss.models import TssRequest
from tss.reports.labels import request_title
from tss.representation import list_approved_names, request_url, serialize_request
from tss.selectors import select_requests
from vaults import limits
from vaults.models import Member, Role

KINDS = (LetterKind.WAITING, LetterKind.REMINDER, LetterKind.OVERDUE)
# A member gets at most one reminder in this time, however many requests somebody reminds them of.
QUIET_TIME = timedelta(minutes=15)
# This many rows are a burst. Its e-mail waits until no further row arrives, but not for ever.
_BURST, _BURST_GAP, _MAX_BURST = 5, timedelta(seconds=30), timedelta(minutes=10)
_MAX_LISTED = 20


def _select_unsent() -> QuerySet[Letter]:
    # The stage of a bulk change has its own first e-mail (`bulk_emails`).
    in_stage = Exists(BulkItem.objects.filter(request=OuterRef("request")))
    return Letter.objects.filter(sent_at=None, kind__in=KINDS).exclude(in_stage, kind=LetterKind.WAITING)


def select_sendable() -> QuerySet[Letter]:
    """Select the unsent rows, without those that an older row covers."""
    older = _select_unsent().filter(member=OuterRef("member"), kind=OuterRef("kind"), pk__lt=OuterRef("pk"))
    covered = _select_unsent().filter(Exists(older), pk=OuterRef("pk"))
    return Letter.objects.filter(~Exists(covered), sent_at=None)


def list_covered(email: Letter) -> list[Letter]:
    """Return the rows for which this e-mail stands, including itself."""
    queued = list(_select_unsent().filter(member=email.member_id, kind=email.kind, pk__gte=email.pk))
    return sorted(queued, key=lambda each: each.pk) if email in queued else [email]


def find_pause(queued: list[Letter]) -> timedelta | None:
    """Return how long the e-mail for these rows must still wait, if at all."""
    first, now = queued[0], timezone.now()
    times = [now]
    if len(queued) >= _BURST:
        times.append(min(max(x.created_at for x in queued) + _BURST_GAP, first.created_at + _MAX_BURST))
    if first.kind != LetterKind.WAITING:
        recent = Letter.objects.filter(member=first.member_id, kind=first.kind, sent_at__gt=now - QUIET_TIME)
        times += [each + QUIET_TIME for each in recent.values_list("sent_at", flat=True).distinct() if each]
    return max(times) - now or None


def list_administrators(requests: QuerySet[TssRequest]) -> set[tuple[str, UUID]]:
    """Return each request's id with the id of each administrator who sees its vault and has an address."""
    rows = list(requests.values_list("pk", "organisation", "vault"))
    members = Member.objects.filter(
        organisation__in={each[1] for each in rows}, role=Role.ADMIN, user__is_active=True, user__email__gt=""
    )
    return {
        (request, member.pk)
        for member, visible in ((each, limits.find_visible(each)) for each in members)
        for request, organisation, vault in rows
        if organisation == member.organisation_id and limits.includes(visible, vault)
    }


def compose(email: Letter, request_ids: Collection[str]) -> tuple[str, str]:
    """Return the subject and the body of an e-mail that lists requests. It quotes no free text."""
    count, is_overdue = len(request_ids), email.kind == LetterKind.OVERDUE
    rows = select_requests(email.member.organisation).filter(pk__in=request_ids).order_by("expires_at")
    subject = "A request is" if count == 1 else f"{count} requests are"
    subject += " still waiting for " if email.kind != LetterKind.WAITING else " waiting for "
    subject += "approval" if is_overdue else "your approval"
    advice = (
        "Call the missing approvers, or cancel a request that is no longer needed.\n"
        if is_overdue
        else f"Approve or reject them on the computer that runs your node:\n{node_page_url('/')}\n\n"
        "Decide by what your own node shows, because this e-mail and the web console could be forged.\n"
    )
    # An approver of one vault may have a node in another (R42).
    if not is_overdue and (listed := rows.filter(awaited_outside__contains=str(email.member_id)).count()):
        as_approver = "Open each payment, check it against your own records, and decide with your passkey.\n"
        if listed < count:
            as_approver = (
                f"{advice}\nFor {listed} of them, you are an approver and need no node. {as_approver}"
            )
        advice = as_approver
    parts = [f"{subject}.", *map(_describe, rows[:_MAX_LISTED])]
    if count > _MAX_LISTED:
        url = app_settings.SITE_URL + reverse("admin:requests")
        parts.append(f"The web console also lists the other {count - _MAX_LISTED}:\n{url}")
    return subject, "\n\n".join((*parts, advice))


def describe_votes(request: TssRequest) -> str:
    """Return the sentences that say who has approved a request, and for whom it waits."""
    approved = ", ".join(map(plain_name, list_approved_names(request)))
    awaited = (plain_name(x["name"]) or x["tss_node_id"] for x in serialize_request(request)["missing"])
    return (approved and f"It is approved by {approved}. ") + f"It waits for {', '.join(awaited)}."


def _describe(request: TssRequest) -> str:
    return (
        f"{request_title(request)}, in the vault {plain_name(request.vault.name) or request.vault_id}\n"
        f"{describe_votes(request)} It expires at {request.expires_at:%Y-%m-%d %H:%M} UTC.\n"
        f"{request_url(request)}"
    )

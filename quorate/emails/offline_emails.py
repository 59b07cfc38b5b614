"""The recipients and the text of the e-mail that says whose node an approved request waits for.

`quorate.emails.approver_emails` queues and sends it, at most once for each request and member.
"""

import re
from collections.abc import Iterator
from datetime import timedelta
from uuid import UUID

from django.db.models import Exists, OuterRef, Q
from django.utils import timezone

from foundation.runtime import db_clock
from quorate.dashboard.models import Letter, LetterKind
from tss.ceremonies import presence
from tss.ceremonies.failure_reasons import FailureCode
from tss.models import Ceremony, CeremonyState, State, TssRequest, Voter
from tss.reports.advice import advise
from tss.reports.labels import request_title
from tss.representation import request_url
from vaults import limits
from vaults.models import Member, Node, Role
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError

_BATCH = 25
# A server that fails can leave hundreds of approved requests behind, and one e-mail says enough.
_QUIET_TIME = timedelta(hours=4)
# A mail program could turn any other name into a link.
_PLAIN_NAME = re.compile(r"[\w' -]{1,40}")


def list_due() -> set[tuple[str, UUID]]:
    """Return the request id and the member id of the e-mails to queue, at most one for each member.

    A member gets none while a request of which they were recently notified is still waiting.
    """
    concerned = set(_list_concerned())
    if not concerned:
        return set()
    emails = Letter.objects.filter(kind=LetterKind.OFFLINE)
    notified = emails.filter(request__in={request for request, _ in concerned}).values_list(
        "request", "member"
    )
    recent = emails.filter(request__state=State.APPROVED, created_at__gt=timezone.now() - _QUIET_TIME)
    spared = set(recent.values_list("member", flat=True))
    oldest = {member: request for request, member in sorted(concerned - set(notified), reverse=True)}
    return {(request, member) for member, request in oldest.items() if member not in spared}


def _list_concerned() -> Iterator[tuple[str, UUID]]:
    """Yield the ids of waiting requests, each with the id of a member who should know of it."""
    gone = Voter.objects.filter(
        request=OuterRef("pk"), node__last_seen_at__lte=db_clock.now() - presence.online_window()
    )
    # A failed signature returns to Approved, but a change of shares can wait in its last round (R26).
    unfinished = Q(state=CeremonyState.OPEN) | Q(state=CeremonyState.STALLED)
    dealings = Ceremony.objects.filter(unfinished, changes_shares=True)
    candidates = TssRequest.objects.filter(Exists(gone), expires_at__gt=timezone.now())
    for waiting in (Q(state=State.APPROVED), Q(pk__in=dealings.values("request"))):
        # A request stays a candidate, because another node may fall asleep. Random batches reach them all.
        for request in candidates.filter(waiting).order_by("?")[:_BATCH]:
            for member_id in _find_recipients(request, _load_awaited(request)):
                yield request.pk, member_id


def compose(request: TssRequest, member: Member) -> tuple[str, str] | None:
    """Return the subject and the body, or None if the member no longer needs the e-mail."""
    nodes = _load_awaited(request)
    if member.pk not in _find_recipients(request, nodes):
        return None
    is_own = any(node.owner_id == member.pk for node in nodes)
    names = ", ".join(plain_name(node.name) or node.pk for node in nodes)
    advice = advise(request, FailureCode.NODE_OFFLINE, holder="You" if is_own else "These holders")["message"]
    body = (
        f"Request {request.id} is approved, and waits for these holders' nodes to come online: {names}.\n\n"
        f"{advice}\n"
        "The request continues by itself when all the nodes that it needs are online at the same time.\n"
        f"Nobody has to approve again. The request expires at {request.expires_at:%Y-%m-%d %H:%M} UTC.\n\n"
        f"{request_url(request)}\n"
    )
    return f"{request_title(request)}: {'your' if is_own else 'a'} node must come online", body


def plain_name(name: str) -> str:
    """Return a name in a form that is safe in an e-mail, or "" if it has none."""
    name = name.replace(".", " ")
    return name if _PLAIN_NAME.fullmatch(name) else ""


def _load_awaited(request: TssRequest) -> list[Node]:
    try:
        return list(Node.objects.filter(pk__in=presence.find_awaited_nodes(request)).order_by("name"))
    except CanonicalError, WireError:
        return []


def _find_recipients(request: TssRequest, nodes: list[Node]) -> set[UUID]:
    """Return the nodes' owners and the requester, and the administrators if an owner cannot be reached."""
    if not nodes:
        return set()
    members = Member.objects.filter(
        organisation=request.organisation_id, user__is_active=True, user__email__gt=""
    )
    roles = {each.pk: each.role for each in members if limits.sees(each, request.vault_id)}
    owners = {node.owner_id for node in nodes}
    lacks_owner = not owners <= roles.keys()
    return {
        member_id
        for member_id, role in roles.items()
        if member_id in (*owners, request.requester_member_id) or (lacks_owner and role == Role.ADMIN)
    }

"""What a node is told: open requests, ceremonies to join, complete rounds, and what has ended.

Everything is read from rows each time, so an answer that was lost is simply given again.
"""

import uuid
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from django.db.models import OuterRef, Q, QuerySet, Subquery
from django.utils import timezone

from audit import rationing
from mpc.dealing_messages import ROUND_PREPARED
from quorate.db import BoundQuery, CompiledQuery, preload
from tss import freezes, policy_news, proofs
from tss.models import (
    OPEN_STATES,
    Approval,
    Ceremony,
    CeremonyState,
    Decision,
    Message,
    Participant,
    ShareSet,
    SignedBy,
    State,
    TssRequest,
    Voter,
)
from tss.nodes import catching_up, codes, erasures, letters, proved
from tss.proofs import to_base64
from tss.requests import approvals
from tss.requests.approvals import read_approvals
from vaults.models import Node
from wire.envelope import ABORT, ROUND_MESSAGE
from wire.fields import Fields, WireError
from wire.limits import MAX_CEREMONIES, MAX_EPOCHS, MAX_KNOWN
from wire.software import version_of

_MAX_EPOCH = 2**32 - 1
_MAX_REQUESTS = 20
_POLICY_STATEMENTS_SINCE = (0, 3, 0)
# Of envelopes and of documents in one answer, before base64: a node that is far behind asks again.
_MAX_ANSWER_BYTES = 8 << 20


def _of_others(ceremony: Any, round: Any, index: Any) -> "QuerySet[Message, Any]":
    """The envelopes of a round for a participant, and not its own."""
    slots = Message.objects.filter(ceremony=ceremony, type=ROUND_MESSAGE, round=round)
    others = slots.filter(recipient__in=[0, index]).exclude(sender=index)
    return others.order_by("sender").values_list("envelope", flat=True)


def _place(model: type[Voter | Participant], **where: Any) -> Subquery:
    return Subquery(model.objects.filter(**where).values("pk"))


# Asked with every call, and again whenever a waiting one is woken.
_ROUND = CompiledQuery(_of_others)
_AWAITING = CompiledQuery(
    lambda node, known, now: (
        TssRequest.objects.filter(voters__node=node, state=State.AWAITING_APPROVAL, expires_at__gt=now)
        .exclude(digest__in=known)
        .order_by("created_at")
        .values_list("pk", "vault")[:_MAX_REQUESTS]
    )
)
_WHOLE = CompiledQuery(lambda requests: TssRequest.objects.filter(pk__in=requests).order_by("created_at"))
# These two go from a few rows to the node's place in each. As a join, a young database that has no statistics
# yet would begin with all that the node ever took part in.
_CLOSED = CompiledQuery(
    lambda node, known: (
        TssRequest.objects.alias(place=_place(Voter, request=OuterRef("pk"), node=node))
        .filter(digest__in=known, place__isnull=False)
        .exclude(state__in=OPEN_STATES)
        .values_list("digest", "state")
    )
)
_PLACES = CompiledQuery(
    lambda node, sessions: Participant.objects.select_related("ceremony").filter(
        pk__in=Ceremony.objects.filter(Q(state=CeremonyState.OPEN) | Q(pk__in=sessions)).values(
            place=_place(Participant, ceremony=OuterRef("pk"), node=node)
        )
    )
)


@dataclass(frozen=True)
class Ask:
    """What the node already knows. known: digests (hex); sessions: id (hex) -> the round it waits for;
    epochs: group id -> epoch of the newest certified set in its store; passkeys: digest (hex) -> what its
    holder's passkey said."""

    known: frozenset[str]
    sessions: dict[str, int]
    epochs: dict[str, int]
    passkeys: dict[str, str] = field(default_factory=dict)

    @classmethod
    def take(cls, fields: Fields) -> "Ask":
        """Take `known`, `sessions`, `epochs` and `passkeys` from a call. Raises WireError."""
        known = fields.texts("known", max_length=MAX_KNOWN)
        for position, digest in enumerate(known):
            _check_hash(digest, f"{fields.path('known')}[{position}]")
        sessions = _numbers(fields, "sessions", limit=MAX_CEREMONIES, high=255)
        for session_id in sessions:
            _check_hash(session_id, f"{fields.path('sessions')}.{session_id[:64]}")
        return cls(
            frozenset(known),
            sessions,
            _numbers(fields, "epochs", limit=MAX_EPOCHS, high=_MAX_EPOCH),
            _decisions(fields, "passkeys"),
        )


@dataclass
class News:
    """The lists of an answer, and whether they are worth an answer before the poll's time is over."""

    requests: list[dict[str, Any]] = field(default_factory=list)
    closed: list[dict[str, Any]] = field(default_factory=list)
    starts: list[dict[str, Any]] = field(default_factory=list)
    messages: list[dict[str, Any]] = field(default_factory=list)
    aborts: list[dict[str, Any]] = field(default_factory=list)
    ended: list[dict[str, Any]] = field(default_factory=list)
    certificates: list[str] = field(default_factory=list)
    passkeys: list[dict[str, Any]] = field(default_factory=list)
    codes: list[dict[str, str]] = field(default_factory=list)
    freezes: list[dict[str, Any]] = field(default_factory=list)
    policy_news: list[str] = field(default_factory=list)
    erasures: list[dict[str, Any]] = field(default_factory=list)
    urgent: bool = False

    def __bool__(self) -> bool:
        return self.urgent or bool(
            self.requests or self.closed or self.starts or self.messages or self.passkeys or self.codes
        )

    def answer(self) -> dict[str, Any]:
        said = {name: value for name, value in vars(self).items() if name != "urgent"}
        # Nodes of 0.1.0 know none of these.
        newer = ("codes", "freezes", "policy_news", "erasures")
        return {name: value for name, value in said.items() if value or name not in newer}


def read(node: Node, ask: Ask, *, again: bool = False) -> News:
    """What there is for the node now.

    again: in the same call; then a ceremony that goes on does not wait for the rest, which the node's next
    call finds.
    """
    news, known = News(), sorted(ask.known)
    places = _PLACES.bind(node=node.pk, sessions=sorted(ask.sessions))
    awaiting = _AWAITING.bind(node=node.pk, known=known, now=timezone.now())
    of_known = (_CLOSED.bind(node=node.pk, known=known), proved.taking(node, known)) if known else ()
    erased = erasures.query(node, ask.epochs)
    with preload(places, awaiting, *of_known, freezes.query(node), policy_news.query(node), erased):
        _ceremonies(node, ask, news)
        if not (again and (news.starts or news.messages)):
            _requests(node, awaiting(), news)
            _known(node, ask, news)
            _certificates(node, ask, news)
            _freezes(node, news)
            _policy_news(node, news)
            news.erasures = erasures.news(node, ask.epochs, erased)
            news.urgent |= bool(news.erasures)
    return news


def _requests(node: Node, awaiting: Sequence[tuple[str, uuid.UUID]], news: News) -> None:
    # Most calls find none, and a whole request is much to ask for.
    if not awaiting:
        return
    ids = [request_id for request_id, _ in awaiting]
    with preload(
        _WHOLE.bind(requests=ids), approvals.query(ids), *(proved.query(node, *each) for each in awaiting)
    ):
        whole = _WHOLE(requests=ids)
        read_approvals(*whole)
        _show(node, whole, news)


def _show(node: Node, whole: Sequence[TssRequest], news: News) -> None:
    room = _MAX_ANSWER_BYTES
    with preload(*(proofs.query(request, proved.by(node, request)) for request in whole)):
        for request in whole:
            shown = proved.showing(node, request)
            room -= _size(shown.documents)
            if news.requests and (room < 0 or shown.beside):
                break
            proved.note(node, request, shown)
            news.requests.append({"documents": shown.documents})
            news.certificates = shown.beside
            if shown.beside:
                break


def _known(node: Node, ask: Ask, news: News) -> None:
    """What became of the requests that the node knows, and what its own holder said of them with a passkey
    (R10, R13)."""
    if not ask.known:
        return
    closed = _CLOSED(node=node.pk, known=sorted(ask.known))
    news.closed = [{"digest": digest, "state": state} for digest, state in closed]
    # Open still: the node forgets what it made of them, and asks anew.
    news.closed += [
        {"digest": digest, "state": State.AWAITING_APPROVAL} for digest in proved.take(node, ask.known)
    ]
    if node.card_version == 1 and not node.holder_card["card"]["credentials"]:
        return  # the holder never had a passkey
    rows = Approval.objects.filter(node=node, kind=SignedBy.PASSKEY, request__digest__in=ask.known)
    votes = rows.values_list("request__digest", "decision", "signed")
    news.passkeys = [signed for digest, decision, signed in votes if ask.passkeys.get(digest) != decision]
    if given := codes.take(node):
        news.codes = [{"digest": given["digest"], "code": given["code"]}] if given["code"] else []
        news.passkeys += [given["vote"]] if given["vote"] else []


def _ceremonies(node: Node, ask: Ask, news: News) -> None:
    places = _PLACES(node=node.pk, sessions=sorted(ask.sessions))
    places.sort(key=_turn)
    waits = [(each, ask.sessions[each.ceremony_id]) for each in places if each.ceremony_id in ask.sessions]
    rounds = [_round(each, round) for each, round in waits if _is_complete(each.ceremony, round)]
    others = [each.ceremony.request_id for each in places if each.ceremony_id not in ask.sessions]
    # The rest begin when these have ended.
    new = sorted(others[: max(0, MAX_CEREMONIES - len(ask.sessions))])
    requests = (_WHOLE.bind(requests=new), approvals.query(new)) if new else ()
    with preload(*rounds, *requests):
        whole = _WHOLE(requests=new) if new else []
        read_approvals(*whole)
        with preload(*(proofs.query(each, proofs.proved_with(each)) for each in whole)):
            _serve(node, ask, places, {each.pk: each for each in whole}, news)


def _turn(place: Participant) -> tuple[bool, datetime, str]:
    """One order for all nodes, or each could be full of ceremonies that wait for another.

    A change of shares does not wait behind a flood of signatures. Those of one transaction have one time.
    """
    ceremony = place.ceremony
    return not ceremony.changes_shares, ceremony.started_at, ceremony.request_id


def _serve(
    node: Node, ask: Ask, places: Sequence[Participant], new: Mapping[str, TssRequest], news: News
) -> None:
    room = _MAX_ANSWER_BYTES
    for place in places:
        ceremony = place.ceremony
        if ceremony.session_id not in ask.sessions:
            if ceremony.request_id not in new:
                continue
            request = new[ceremony.request_id]
            documents = proofs.documents(request, proofs.proved_with(request))
            start = letters.start(ceremony, documents)
            room -= _size(start["documents"])
            if room >= 0 or not news.starts:
                news.starts.append(start)
            continue
        next_round = ask.sessions[ceremony.session_id]
        served = _serve_round(place, next_round, room, news)
        room -= served
        # A ceremony that succeeded gives a node that is behind its messages first. One that stalled has not
        # ended: the node goes on waiting for what is missing (R26).
        if ceremony.state in (CeremonyState.FAILED, CeremonyState.SUCCEEDED) and not served:
            if ceremony.state == CeremonyState.FAILED:
                _serve_aborts(ceremony, place.index, news)
            news.ended.append(_end(ceremony))
            # A node that has prepared a share keeps the session until it is sure; it need not hear this at
            # every call.
            waits = ceremony.state == CeremonyState.FAILED and next_round >= ROUND_PREPARED
            news.urgent |= not waits or rationing.due((node.pk, ceremony.session_id))


def _is_complete(ceremony: Ceremony, round: int) -> bool:
    return ceremony.state != CeremonyState.FAILED and round < ceremony.round


def _round(place: Participant, round: int) -> BoundQuery:
    return _ROUND.bind(ceremony=place.ceremony_id, round=round, index=place.index)


def _serve_round(place: Participant, next_round: int, room: int, news: News) -> int:
    """Add the round that the node waits for once it is complete; returns the bytes added.

    Complete, with the node's own message: so the rows know before any node does that all have prepared.
    """
    ceremony = place.ceremony
    if not _is_complete(ceremony, next_round):
        return 0
    envelopes = list(map(bytes, _round(place, next_round)()))
    size = sum(map(len, envelopes))
    # Nothing of a round that is not kept any more.
    if len(envelopes) < ceremony.participants - 1 or (size > room and news.messages):
        return 0
    news.messages.append(
        {
            "session_id": ceremony.session_id,
            "round": next_round,
            "envelopes": [to_base64(envelope) for envelope in envelopes],
        }
    )
    return size


def _serve_aborts(ceremony: Ceremony, index: int, news: News) -> None:
    aborts = Message.objects.filter(ceremony=ceremony, type=ABORT).exclude(sender=index).order_by("sender")
    news.aborts += [
        {"session_id": ceremony.session_id, "envelope": to_base64(bytes(envelope))}
        for envelope in aborts.values_list("envelope", flat=True)
    ]


def _end(ceremony: Ceremony) -> dict[str, Any]:
    certificate = None
    if ceremony.changes_shares and ceremony.state == CeremonyState.SUCCEEDED:
        made = ShareSet.objects.filter(ceremony=ceremony)
        certificate = made.values_list("certificate", flat=True).first()
    return {
        "session_id": ceremony.session_id,
        "state": ceremony.state,
        "reason": ceremony.reason,
        "certificate": to_base64(bytes(certificate)) if certificate else None,
    }


def _certificates(node: Node, ask: Ask, news: News) -> None:
    # Asked when the node's store has changed, and now and then; a node that has no use for what it is shown
    # must not be called back at once.
    if news.certificates or not rationing.due((node.pk, "certificates"), frozenset(ask.epochs.items())):
        return
    news.certificates = [to_base64(each) for each in catching_up.certificates_for(node, ask.epochs)]
    news.urgent |= bool(news.certificates)


def _freezes(node: Node, news: News) -> None:
    """Said when there is a new one, and now and then: a node that has heard of it passes it over."""
    standing = freezes.news(node)
    times = frozenset(each["freeze"]["time"] for each in standing)
    if standing and rationing.due((node.pk, "freezes"), times):
        news.freezes, news.urgent = standing, True


def _policy_news(node: Node, news: News) -> None:
    """Name the vaults for which the node should call tss.nodes.policies. Older nodes never do."""
    if version_of(node.software) < _POLICY_STATEMENTS_SINCE:
        return
    news.policy_news = sorted(map(str, policy_news.query(node)()))
    news.urgent |= bool(news.policy_news) and rationing.due((node.pk, "policies"), tuple(news.policy_news))


def _size(shown: dict[str, Any]) -> int:
    """Roughly, in bytes: certificates, rosters and signed requests are what can be large."""
    texts = (
        shown["manifest"],
        shown["source_manifest"],
        shown.get("signed_request", ""),
        *shown["certificates"],
    )
    return sum(map(len, texts)) + sum(len(decree["manifest"]) for decree in shown["decrees"])


def _numbers(fields: Fields, name: str, *, limit: int, high: int) -> dict[str, int]:
    path, value = fields.path(name), fields.take(name)
    if not isinstance(value, dict) or len(value) > limit:
        raise WireError(path, f"must be an object of at most {limit} entries")
    for key, number in value.items():
        if isinstance(number, bool) or not isinstance(number, int) or not 0 <= number <= high:
            raise WireError(f"{path}.{key[:64]}", f"must be an integer, 0 to {high}")
    return dict(value)


def _decisions(fields: Fields, name: str) -> dict[str, str]:
    path, value = fields.path(name), fields.take(name)
    if not isinstance(value, dict) or len(value) > MAX_KNOWN:
        raise WireError(path, f"must be an object of at most {MAX_KNOWN} entries")
    for digest, decision in value.items():
        _check_hash(digest, f"{path}.{digest[:64]}")
        if decision not in Decision.values:
            raise WireError(f"{path}.{digest}", f"must be one of {', '.join(Decision.values)}")
    return dict(value)


def _check_hash(text: str, path: str) -> None:
    if len(text) != 64 or text.strip("0123456789abcdef"):
        raise WireError(path, "must be 64 lower-case hex digits")

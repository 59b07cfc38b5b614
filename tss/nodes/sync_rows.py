"""The state that a node reports in a sync request, and the rows from which its updates are computed."""

import uuid
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from itertools import starmap
from typing import Any, NamedTuple

from django.db.models import Exists, OuterRef, Q, QuerySet, Subquery
from django.utils import timezone

from foundation.db import Batched, CompiledQuery, execute_batch, gather, run_batched
from tss import approval_cache
from tss.models import (
    OPEN_STATES,
    Ceremony,
    CeremonyState,
    Decision,
    Erasure,
    Freeze,
    Message,
    NodeEpoch,
    NotFrozenMessage,
    Objection,
    Participant,
    PolicyStatement,
    Proofs,
    ProvedSet,
    State,
    TssRequest,
    Voter,
)
from tss.proofs import VerifiedHistory
from tss.vault_snapshot import select_last_change
from vaults.models import Holder, Node
from vaults.selectors import parse_id
from wire.ceremonies.envelope import ROUND_MESSAGE
from wire.codec.fields import FieldReader, WireError
from wire.node_api.node_api_limits import (
    MAX_CEREMONIES,
    MAX_EPOCHS,
    MAX_KNOWN_REQUESTS,
    MAX_PRESENTED_REQUESTS,
)
from wire.node_api.state_changes import StateChanges

_MAX_EPOCH = 2**32 - 1


def _select_node_freezes(node: Any) -> QuerySet[Freeze, tuple[int, datetime]]:
    """Select the id and time of the active freezes of the node's vaults."""
    # The subquery makes the database start from the few freezes. With a join it may start from all the node's
    # groups.
    place = Holder.objects.filter(group__vault=OuterRef("vault"), node=node).values("pk")[:1]
    rows = Freeze.objects.alias(place=Subquery(place)).filter(lifted_at=None, place__isnull=False)
    return rows.values_list("pk", "time")


def _select_verified_sets(node: Any, request: Any, vault: Any) -> QuerySet[ProvedSet, tuple[str, datetime]]:
    lacked = Voter.objects.filter(node=node, request=request, proofs=Proofs.LACKING)
    rows = ProvedSet.objects.filter(~Exists(lacked), node=node, group__vault=vault)
    return rows.values_list("share_set__certificate_hash", "decrees_until")


def _select_round_envelopes(ceremony: Any, round: Any, index: Any) -> QuerySet[Message, Any]:
    """Select the envelopes of a round that other participants sent to participant `index` or to all."""
    slots = Message.objects.filter(ceremony=ceremony, type=ROUND_MESSAGE, round=round)
    others = slots.filter(recipient__in=[0, index]).exclude(sender=index)
    return others.order_by("sender").values_list("envelope", flat=True)


def _membership_subquery(model: type[Voter | Participant], **where: Any) -> Subquery:
    """Return a subquery for the id of the `Voter` or `Participant` row that matches `where`."""
    return Subquery(model.objects.filter(**where).values("pk"))


# These queries run in every sync request, and again whenever a waiting request is woken.
_ROUND = CompiledQuery(_select_round_envelopes)
_AWAITING = CompiledQuery(
    lambda node, known, now: (
        TssRequest.objects.filter(voters__node=node, state=State.AWAITING_APPROVAL, expires_at__gt=now)
        .exclude(digest__in=known)
        .order_by("created_at")
        .values_list("pk", "vault")[:MAX_PRESENTED_REQUESTS]
    )
)
_FULL_REQUESTS: CompiledQuery[TssRequest] = CompiledQuery(
    lambda requests: (
        TssRequest.objects.filter(pk__in=requests)
        .annotate(last_change=select_last_change(OuterRef("vault")))
        .order_by("created_at")
    )
)
# These two queries start from a few rows and look up the node's membership in each. With a join, a new
# database without statistics would start from every request or ceremony in which the node ever took part.
_CLOSED = CompiledQuery(
    lambda node, known: (
        TssRequest.objects.alias(place=_membership_subquery(Voter, request=OuterRef("pk"), node=node))
        .filter(digest__in=known, place__isnull=False)
        .exclude(state__in=OPEN_STATES, excluded_nodes="", outside_voters="")
        .values_list("digest", "state", "excluded_nodes", "outside_voters")
    )
)
_PARTICIPATIONS = CompiledQuery(
    lambda node, sessions: Participant.objects.select_related("ceremony").filter(
        pk__in=Ceremony.objects.filter(Q(state=CeremonyState.OPEN) | Q(pk__in=sessions)).values(
            place=_membership_subquery(Participant, ceremony=OuterRef("pk"), node=node)
        )
    )
)


_VOTERS_WITH_PROOFS = CompiledQuery(
    lambda node, known: Voter.objects.filter(
        node=node,
        proofs__in=(Proofs.SOME, Proofs.PAGE, Proofs.ALL, Proofs.LACKING),
        request__digest__in=known,
    ).select_related("request")
)
# Objections are rare, so this query starts from them. A request that has just ended may still be known.
_OBJECTIONS = CompiledQuery(
    lambda node, known: (
        Objection.objects.alias(place=_membership_subquery(Voter, request=OuterRef("request"), node=node))
        .filter(Q(request__state=State.AWAITING_APPROVAL) | Q(request__digest__in=known), place__isnull=False)
        .order_by("pk")
        .values_list("signed", flat=True)[:MAX_KNOWN_REQUESTS]
    )
)
_NODE_FREEZES = CompiledQuery(_select_node_freezes)
_VERIFIED_SETS = CompiledQuery(_select_verified_sets)
# A node learns of further vaults after it has fetched these.
_MAX_ANNOUNCED = 64
_ANNOUNCED = CompiledQuery(
    lambda node: PolicyStatement.objects.filter(node=node, has_news=True).values_list("vault", flat=True)[
        :_MAX_ANNOUNCED
    ]
)
_NOT_FROZEN = CompiledQuery(
    lambda node: NotFrozenMessage.objects.filter(node=node).values_list("pk", flat=True)[:1]
)
# The due rows are one page of answers, and the next page to ask for.
_DUE = CompiledQuery(
    lambda node, now: (
        NodeEpoch.objects.filter(node=node, check_at__lte=now)
        .order_by("check_at", "pk")
        .values_list("group", "epoch")[: 2 * MAX_EPOCHS]
    )
)
# The table has one row for each Erase, so the query is cheap.
_ERASURES = CompiledQuery(
    lambda node, groups, now: (
        Erasure.objects.filter(valid_until__gt=now)
        .filter(Q(group__id__in=groups) | Q(group__in=Holder.objects.filter(node=node).values("group")))
        .order_by("pk")
        .values_list("group", "pk")
    )
)


@dataclass(frozen=True)
class SyncCursor:
    """The state that a node reports in a sync request, from which its updates are computed.

    `known` has the hex digests of the requests that it knows. `sessions` maps hex session ids to the round
    that it waits for. `epochs` maps group ids to the epoch of the newest certified set in its store.
    `passkeys` maps hex digests to the passkey decision that it has already received. With `changes`, `epochs`
    has only the groups that have changed or were asked for.
    """

    known: frozenset[str]
    sessions: dict[str, int]
    epochs: dict[str, int]
    passkeys: dict[str, str] = field(default_factory=dict)
    changes: StateChanges | None = None

    @classmethod
    def parse(cls, fields: FieldReader) -> SyncCursor:
        """Parse the fields of the same names from a sync request. Raises WireError."""
        known = fields.texts("known", max_length=MAX_KNOWN_REQUESTS)
        for position, digest in enumerate(known):
            _check_hash(digest, f"{fields.path('known')}[{position}]")
        sessions = _parse_number_map(fields, "sessions", limit=MAX_CEREMONIES, high=255)
        for session_id in sessions:
            _check_hash(session_id, f"{fields.path('sessions')}.{session_id[:64]}")
        return cls(
            frozenset(known),
            sessions,
            _parse_number_map(fields, "epochs", limit=MAX_EPOCHS, high=_MAX_EPOCH),
            _parse_decision_map(fields, "passkeys"),
            StateChanges.from_fields(fields.object("changes")) if fields.has("changes") else None,
        )


class SyncRows(NamedTuple):
    """The rows that every sync request reads.

    * `participations`: the node's places in open ceremonies and in those that it has joined.
    * `awaiting`: the id and vault id of the oldest open requests that the node does not know.
    * `closed`: the digest, state, excluded nodes and outside voters of the known requests that have ended,
      or that have any of these.
    * `sent_proofs`: the node's rows in the known requests whose proofs are not confirmed yet.
    * `freezes`: the id and time of the active freezes of the node's vaults.
    * `policy_news`: the ids of the vaults that have policy updates for the node.
    * `not_frozen`: the id of one "not frozen" message that waits for the node, if there is any.
    * `objections`: the signed objections to the node's known and new requests.
    * `shares`: for a full report, the group id and id of each current Erase. For a report of changes, the id
      and epoch of the groups that are due for a check.
    """

    participations: list[Participant]
    awaiting: list[tuple[str, uuid.UUID]]
    closed: list[tuple[str, str, str, str]]
    sent_proofs: list[Voter]
    freezes: list[tuple[int, datetime]]
    policy_news: list[uuid.UUID]
    not_frozen: list[int]
    objections: list[dict[str, Any]]
    shares: Sequence[Any] = ()


# A request with its approvals, and the time of its vault's newest governance change.
FullRequest = tuple[TssRequest, datetime | None]


def load_sync_rows(node: Node, cursor: SyncCursor) -> SyncRows:
    """Load the rows for a node in this state, in one round trip."""
    known, now = sorted(cursor.known), timezone.now()
    queries = [
        _PARTICIPATIONS.bind(node=node.pk, sessions=sorted(cursor.sessions)),
        _AWAITING.bind(node=node.pk, known=known, now=now),
        _CLOSED.bind(node=node.pk, known=known),
        _VOTERS_WITH_PROOFS.bind(node=node.pk, known=known),
        _NODE_FREEZES.bind(node=node.pk),
        _ANNOUNCED.bind(node=node.pk),
        _NOT_FROZEN.bind(node=node.pk),
        _OBJECTIONS.bind(node=node.pk, known=known),
    ]
    if cursor.changes is None:
        groups = sorted(str(key) for text in cursor.epochs if (key := parse_id(text)) is not None)
        queries.append(_ERASURES.bind(node=node.pk, groups=groups, now=now))
    elif cursor.changes.epochs_to:
        queries.append(_DUE.bind(node=node.pk, now=now))
    return SyncRows(*execute_batch(*queries))


def load_new_requests(
    node: Node, awaiting: Sequence[tuple[str, uuid.UUID]]
) -> tuple[dict[str, FullRequest], dict[str, VerifiedHistory]]:
    """Load the awaiting requests, oldest first, and the history that the node has verified, by request id."""
    ids = [request_id for request_id, _ in awaiting]
    histories = (_read_verified_history(node, *each) for each in awaiting)
    requests, *verified = run_batched(gather(_read_requests(ids), *histories))
    return requests, dict(zip(ids, verified, strict=True))


def load_ceremony_rows(
    rounds: Mapping[Participant, int], request_ids: Sequence[str]
) -> tuple[dict[Participant, list[bytes]], dict[str, FullRequest]]:
    """Load the envelopes that each participant receives in its round, and these requests by id."""
    *envelopes, requests = run_batched(
        gather(*starmap(_read_round, rounds.items()), _read_requests(request_ids))
    )
    return dict(zip(rounds, envelopes, strict=True)), requests


def _read_requests(ids: Sequence[str]) -> Batched[dict[str, FullRequest]]:
    requests = (yield from approval_cache.read_with_approvals(_FULL_REQUESTS, ids)) if ids else []
    return {each.pk: (each, vars(each)["last_change"]) for each in requests}


def _read_round(participant: Participant, round: int) -> Batched[list[bytes]]:
    [rows] = yield [_ROUND.bind(ceremony=participant.ceremony_id, round=round, index=participant.index)]
    return list(map(bytes, rows))


def _read_verified_history(node: Node, request_id: str, vault_id: uuid.UUID) -> Batched[VerifiedHistory]:
    """Read what the node has verified, which is nothing if it has refused the request for missing proofs."""
    [rows] = yield [_VERIFIED_SETS.bind(node=node.pk, request=request_id, vault=vault_id)]
    return VerifiedHistory.of(rows)


def _parse_number_map(fields: FieldReader, name: str, *, limit: int, high: int) -> dict[str, int]:
    """Parse an object of at most `limit` integers from 0 to `high`. Raises WireError."""
    path, value = fields.path(name), fields.take(name)
    if not isinstance(value, dict) or len(value) > limit:
        raise WireError(path, f"must be an object of at most {limit} entries")
    for key, number in value.items():
        if isinstance(number, bool) or not isinstance(number, int) or not 0 <= number <= high:
            raise WireError(f"{path}.{key[:64]}", f"must be an integer from 0 to {high}")
    return dict(value)


def _parse_decision_map(fields: FieldReader, name: str) -> dict[str, str]:
    """Parse an object that maps hex digests to decisions. Raises WireError."""
    path, value = fields.path(name), fields.take(name)
    if not isinstance(value, dict) or len(value) > MAX_KNOWN_REQUESTS:
        raise WireError(path, f"must be an object of at most {MAX_KNOWN_REQUESTS} entries")
    for digest, decision in value.items():
        _check_hash(digest, f"{path}.{digest[:64]}")
        if decision not in Decision.values:
            raise WireError(f"{path}.{digest}", f"must be one of {', '.join(Decision.values)}")
    return dict(value)


def _check_hash(text: str, path: str) -> None:
    if len(text) != 64 or text.strip("0123456789abcdef"):
        raise WireError(path, "must be 64 lower-case hex digits")

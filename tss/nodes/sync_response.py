"""The response to a node's sync request: new requests, ceremonies to join, complete rounds and endings.

Everything is read from the database each time, so a lost response is simply built again.
"""

import uuid
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from django.db.models import OuterRef, Q, QuerySet, Subquery
from django.utils import timezone

from foundation.audit import throttle
from foundation.db import BoundQuery, CompiledQuery, preload
from mpc.dealing_messages import ROUND_PREPARED
from tss import approval_cache, freezes, proofs
from tss.approval_cache import load_approvals
from tss.builders.node_versions import can_parse_card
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
from tss.nodes import confirmation_codes, erase_delivery, share_updates
from tss.proofs import to_base64
from tss.sync import epoch_copies, node_capacity, policy_updates, proof_cache, push_events
from vaults.models import Node
from wire.ceremonies.envelope import ABORT, ROUND_MESSAGE
from wire.codec.fields import FieldReader, WireError
from wire.node_api.node_api_limits import (
    MAX_CEREMONIES,
    MAX_EPOCHS,
    MAX_KNOWN_REQUESTS,
    MAX_PRESENTED_REQUESTS,
)
from wire.node_api.state_changes import StateChanges
from wire.software_version import parse_version

_MAX_EPOCH = 2**32 - 1
_POLICY_STATEMENTS_SINCE = (0, 3, 0)
# This limits the envelopes and documents of one response, before Base64. A node that is far behind syncs
# again.
_MAX_RESPONSE_BYTES = 8 << 20


def _select_round_envelopes(ceremony: Any, round: Any, index: Any) -> "QuerySet[Message, Any]":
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
_FULL_REQUESTS = CompiledQuery(
    lambda requests: TssRequest.objects.filter(pk__in=requests).order_by("created_at")
)
# These two queries start from a few rows and look up the node's membership in each. With a join, a new
# database without statistics would start from every request or ceremony in which the node ever took part.
_CLOSED = CompiledQuery(
    lambda node, known: (
        TssRequest.objects.alias(place=_membership_subquery(Voter, request=OuterRef("pk"), node=node))
        .filter(digest__in=known, place__isnull=False)
        .exclude(state__in=OPEN_STATES)
        .values_list("digest", "state")
    )
)
_PARTICIPATIONS = CompiledQuery(
    lambda node, sessions: Participant.objects.select_related("ceremony").filter(
        pk__in=Ceremony.objects.filter(Q(state=CeremonyState.OPEN) | Q(pk__in=sessions)).values(
            place=_membership_subquery(Participant, ceremony=OuterRef("pk"), node=node)
        )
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
    def parse(cls, fields: FieldReader) -> "SyncCursor":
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


@dataclass
class SyncResponse:
    """The updates for a node. The object is truthy if they should end a long poll before its timeout."""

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
    epochs_wanted: list[str] = field(default_factory=list)
    urgent: bool = False

    def __bool__(self) -> bool:
        return self.urgent or bool(
            self.requests or self.closed or self.starts or self.messages or self.passkeys or self.codes
        )

    def to_json(self) -> dict[str, Any]:
        """Return the JSON fields of the response."""
        fields = {
            name: value for name, value in vars(self).items() if name not in ("epochs_wanted", "urgent")
        }
        # Nodes of 0.1.0 do not know these fields, so they are omitted when empty.
        newer = ("codes", "freezes", "policy_news", "erasures")
        return {name: value for name, value in fields.items() if value or name not in newer}


def build_sync_response(node: Node, cursor: SyncCursor, *, again: bool = False) -> SyncResponse:
    """Read the current updates for the node.

    `again` is true when a long poll reads a second time. A ceremony update is then returned without the other
    updates, which the node's next request finds.
    """
    response, known = SyncResponse(), sorted(cursor.known)
    participations = _PARTICIPATIONS.bind(node=node.pk, sessions=sorted(cursor.sessions))
    awaiting = _AWAITING.bind(node=node.pk, known=known, now=timezone.now())
    known_queries = (
        (_CLOSED.bind(node=node.pk, known=known), proof_cache.sent_proofs_query(node, known)) if known else ()
    )
    share_query = _share_query(node, cursor)
    with preload(
        participations,
        awaiting,
        *known_queries,
        freezes.node_freezes_query(node),
        policy_updates.policy_updates_query(node),
        *([share_query] if share_query else []),
    ):
        _add_ceremonies(node, cursor, response)
        if not (again and (response.starts or response.messages)):
            _add_new_requests(node, node_capacity.choose_requests(node, known, awaiting()), response)
            _add_request_updates(node, cursor, response)
            if share_query:
                _add_share_updates(node, cursor, share_query(), response)
            _add_freezes(node, response)
            _add_policy_updates(node, response)
    return response


def _share_query(node: Node, cursor: SyncCursor) -> BoundQuery | None:
    """Return the query that `_add_share_updates` needs, or None if the request says nothing about epochs."""
    if cursor.changes is None:
        return erase_delivery.current_erasures_query(node, cursor.epochs)
    return epoch_copies.due_groups_query(node) if cursor.changes.epochs_to else None


def _add_new_requests(node: Node, awaiting: Sequence[tuple[str, uuid.UUID]], response: SyncResponse) -> None:
    """Load the requests in `awaiting`, given as request id and vault id, and add their documents."""
    # Most sync requests find no new request, and full request rows are expensive to load.
    if not awaiting:
        return
    ids = [request_id for request_id, _ in awaiting]
    with preload(
        _FULL_REQUESTS.bind(requests=ids),
        approval_cache.approvals_query(ids),
        *(proof_cache.verified_history_query(node, *each) for each in awaiting),
    ):
        full_requests = _FULL_REQUESTS(requests=ids)
        load_approvals(*full_requests)
        _add_request_documents(node, full_requests, response)


def _add_request_documents(node: Node, full_requests: Sequence[TssRequest], response: SyncResponse) -> None:
    """Add the documents of new requests until the response is full or has a page of certificates."""
    bytes_left = _MAX_RESPONSE_BYTES
    with preload(
        *(
            proofs.governance_changes_query(request, proof_cache.load_verified_history(node, request))
            for request in full_requests
        )
    ):
        for request in full_requests:
            bundle = proof_cache.build_proof_bundle(node, request)
            bytes_left -= _estimate_size(bundle.documents)
            if response.requests and (bytes_left < 0 or bundle.certificate_page):
                break
            proof_cache.record_sent_proofs(node, request, bundle)
            response.requests.append({"documents": bundle.documents})
            response.certificates = bundle.certificate_page
            if bundle.certificate_page:
                break


def _add_request_updates(node: Node, cursor: SyncCursor, response: SyncResponse) -> None:
    """Add updates on the requests that the node knows: closures, passkey votes and typed codes (R10, R13)."""
    if not cursor.known:
        return
    closed = _CLOSED(node=node.pk, known=sorted(cursor.known))
    response.closed = [{"digest": digest, "state": state} for digest, state in closed]
    # These requests are still open. Listing them makes the node forget them and fetch them again with more
    # proofs.
    response.closed += [
        {"digest": digest, "state": State.AWAITING_APPROVAL}
        for digest in proof_cache.confirm_sent_proofs(node, cursor.known)
    ]
    if node.card_version == 1 and not node.holder_card["card"]["credentials"]:
        return  # The holder has never had a passkey.
    rows = Approval.objects.filter(node=node, kind=SignedBy.PASSKEY, request__digest__in=cursor.known)
    votes = rows.values_list("request__digest", "decision", "signed")
    response.passkeys = [
        signed for digest, decision, signed in votes if cursor.passkeys.get(digest) != decision
    ]
    if relayed := confirmation_codes.pop_code(node):
        response.codes = [{"digest": relayed["digest"], "code": relayed["code"]}] if relayed["code"] else []
        response.passkeys += [relayed["vote"]] if relayed["vote"] else []


def _add_ceremonies(node: Node, cursor: SyncCursor, response: SyncResponse) -> None:
    """Load the node's ceremonies with their rounds and documents, and add their updates to the response."""
    participations = _PARTICIPATIONS(node=node.pk, sessions=sorted(cursor.sessions))
    participations.sort(key=_ceremony_sort_key)
    awaited_rounds = [
        (each, cursor.sessions[each.ceremony_id])
        for each in participations
        if each.ceremony_id in cursor.sessions
    ]
    rounds = [
        _round_query(each, round) for each, round in awaited_rounds if _is_complete(each.ceremony, round)
    ]
    unjoined = [
        each.ceremony.request_id for each in participations if each.ceremony_id not in cursor.sessions
    ]
    # The remaining ceremonies start when these have ended.
    new_request_ids = sorted(unjoined[: max(0, MAX_CEREMONIES - len(cursor.sessions))])
    requests = (
        (_FULL_REQUESTS.bind(requests=new_request_ids), approval_cache.approvals_query(new_request_ids))
        if new_request_ids
        else ()
    )
    with preload(*rounds, *requests):
        full_requests = _FULL_REQUESTS(requests=new_request_ids) if new_request_ids else []
        load_approvals(*full_requests)
        with preload(
            *(
                proofs.governance_changes_query(each, proofs.history_verified_with(each))
                for each in full_requests
            )
        ):
            _add_ceremony_updates(
                node, cursor, participations, {each.pk: each for each in full_requests}, response
            )


def _ceremony_sort_key(participant: Participant) -> tuple[bool, datetime, str]:
    """Return the sort key that gives all nodes the same order of ceremonies.

    Otherwise each node could fill up with ceremonies that wait for another node. Changes of shares come
    first, so that they do not wait behind many signatures. The request id breaks ties between ceremonies of
    one transaction.
    """
    ceremony = participant.ceremony
    return not ceremony.changes_shares, ceremony.started_at, ceremony.request_id


def _add_ceremony_updates(
    node: Node,
    cursor: SyncCursor,
    participations: Sequence[Participant],
    new_requests: Mapping[str, TssRequest],
    response: SyncResponse,
) -> None:
    """Add a start for each new ceremony, and the next round or the end of each joined ceremony."""
    bytes_left = _MAX_RESPONSE_BYTES
    for participant in participations:
        ceremony = participant.ceremony
        if ceremony.session_id not in cursor.sessions:
            if ceremony.request_id not in new_requests:
                continue
            request = new_requests[ceremony.request_id]
            documents = proofs.build_documents(request, proofs.history_verified_with(request))
            start = push_events.serialize_start(ceremony, documents)
            bytes_left -= _estimate_size(start["documents"])
            if bytes_left >= 0 or not response.starts:
                response.starts.append(start)
            continue
        next_round = cursor.sessions[ceremony.session_id]
        served = _add_round(participant, next_round, bytes_left, response)
        bytes_left -= served
        # A node that is behind receives the messages of a successful ceremony before its end. A stalled
        # ceremony has not ended, so the node keeps waiting for the missing messages (R26).
        if ceremony.state in (CeremonyState.FAILED, CeremonyState.SUCCEEDED) and not served:
            if ceremony.state == CeremonyState.FAILED:
                _add_aborts(ceremony, participant.index, response)
            response.ended.append(_serialize_ended_ceremony(ceremony))
            # A node that has prepared a share keeps the session until the outcome is certain, so the failure
            # need not end every long poll.
            keeps_session = ceremony.state == CeremonyState.FAILED and next_round >= ROUND_PREPARED
            response.urgent |= not keeps_session or throttle.should_record((node.pk, ceremony.session_id))


def _is_complete(ceremony: Ceremony, round: int) -> bool:
    """Return whether the round is complete and may be served, which a failed ceremony's rounds may not."""
    return ceremony.state != CeremonyState.FAILED and round < ceremony.round


def _round_query(participant: Participant, round: int) -> BoundQuery:
    return _ROUND.bind(ceremony=participant.ceremony_id, round=round, index=participant.index)


def _add_round(participant: Participant, next_round: int, bytes_left: int, response: SyncResponse) -> int:
    """Add the round that the node waits for if it is complete, and return the number of bytes added.

    The round must include the node's own message, so the database knows before any node that all have
    prepared.
    """
    ceremony = participant.ceremony
    if not _is_complete(ceremony, next_round):
        return 0
    envelopes = list(map(bytes, _round_query(participant, next_round)()))
    size = sum(map(len, envelopes))
    # A round whose messages have been deleted is not served.
    if len(envelopes) < ceremony.participants - 1 or (size > bytes_left and response.messages):
        return 0
    response.messages.append(
        {
            "session_id": ceremony.session_id,
            "round": next_round,
            "envelopes": [to_base64(envelope) for envelope in envelopes],
        }
    )
    return size


def _add_aborts(ceremony: Ceremony, index: int, response: SyncResponse) -> None:
    """Add the ABORT messages of all participants except the one with this `index`."""
    aborts = Message.objects.filter(ceremony=ceremony, type=ABORT).exclude(sender=index).order_by("sender")
    response.aborts += [
        {"session_id": ceremony.session_id, "envelope": to_base64(bytes(envelope))}
        for envelope in aborts.values_list("envelope", flat=True)
    ]


def _serialize_ended_ceremony(ceremony: Ceremony) -> dict[str, Any]:
    certificate = None
    if ceremony.changes_shares and ceremony.state == CeremonyState.SUCCEEDED:
        share_sets = ShareSet.objects.filter(ceremony=ceremony)
        certificate = share_sets.values_list("certificate", flat=True).first()
    return {
        "session_id": ceremony.session_id,
        "state": ceremony.state,
        "reason": ceremony.reason,
        "certificate": to_base64(bytes(certificate)) if certificate else None,
    }


def _add_share_updates(node: Node, cursor: SyncCursor, rows: list[Any], response: SyncResponse) -> None:
    """Add the certificates and Erase requests that the node lacks. `rows` come from `_share_query`."""
    # A page of proofs leaves no room for other certificates.
    has_room = not response.certificates
    if cursor.changes is None:
        updates = share_updates.find_for_full_report(node, cursor.epochs, rows, with_certificates=has_room)
    else:
        updates = share_updates.find_for_due_groups(node, rows, with_certificates=has_room)
    response.certificates = response.certificates or [to_base64(each) for each in updates.certificates]
    response.erasures, response.epochs_wanted = updates.erasures, updates.epochs_wanted
    response.urgent |= bool(updates.certificates or updates.erasures or updates.epochs_wanted)


def _add_freezes(node: Node, response: SyncResponse) -> None:
    """Add the active freezes when there is a new one, and occasionally otherwise. Nodes ignore repeats."""
    times = dict(freezes.node_freezes_query(node)())
    if times and throttle.should_record((node.pk, "freezes"), (node.software, frozenset(times.items()))):
        # A card that the node cannot parse would make it discard the whole response.
        response.freezes = [
            each for each in freezes.serialize_freezes(times) if can_parse_card(node, each["freeze"]["card"])
        ]
        response.urgent |= bool(response.freezes)


def _add_policy_updates(node: Node, response: SyncResponse) -> None:
    """Add the vaults for which the node should call `tss.nodes.policies`. Older nodes do not support this."""
    if parse_version(node.software) < _POLICY_STATEMENTS_SINCE:
        return
    response.policy_news = sorted(map(str, policy_updates.policy_updates_query(node)()))
    response.urgent |= bool(response.policy_news) and throttle.should_record(
        (node.pk, "policies"), tuple(response.policy_news)
    )


def _estimate_size(documents: dict[str, Any]) -> int:
    """Estimate the size of a request's documents in bytes, counting only the parts that can be large."""
    texts = (
        documents["manifest"],
        documents["source_manifest"],
        documents.get("signed_request", ""),
        *documents["certificates"],
    )
    return sum(map(len, texts)) + sum(len(change["manifest"]) for change in documents["decrees"])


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

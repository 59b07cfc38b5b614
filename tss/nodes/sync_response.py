"""The response to a node's sync request: new requests, ceremonies to join, complete rounds and endings.

Everything is read from the database each time, so a lost response is simply built again.
"""

import uuid
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from foundation.audit import throttle
from mpc.dealing_messages import ROUND_PREPARED
from tss import freezes, proofs
from tss.models import (
    OPEN_STATES,
    Approval,
    Ceremony,
    CeremonyState,
    Message,
    Participant,
    ShareSet,
    SignedBy,
    State,
)
from tss.nodes import confirmation_codes, share_updates, sync_rows
from tss.nodes.sync_rows import FullRequest, SyncCursor, SyncRows
from tss.outside_voters import parse_asked
from tss.proofs import to_base64
from tss.sync import node_capacity, proof_cache, push_events
from vaults.models import Node
from wire.ceremonies.envelope import ABORT
from wire.node_api.node_api_limits import (
    MAX_CEREMONIES,
)

# This limits the envelopes and documents of one response, before Base64. A node that is far behind syncs
# again.
_MAX_RESPONSE_BYTES = 8 << 20
# A node accepts this many in one response.
_MAX_OUTSIDE_VOTES = 4096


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
    objections: list[dict[str, Any]] = field(default_factory=list)
    outside_votes: list[dict[str, Any]] = field(default_factory=list)
    uncounted: list[str] = field(default_factory=list)
    epochs_wanted: list[str] = field(default_factory=list)
    not_frozen: bool = False
    restore_question: int = 0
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
        # These fields are rarely needed, so they are omitted when empty.
        rare = (
            "codes",
            "freezes",
            "policy_news",
            "erasures",
            "not_frozen",
            "objections",
            "outside_votes",
            "restore_question",
            "uncounted",
        )
        return {name: value for name, value in fields.items() if value or name not in rare}


def build_sync_response(node: Node, cursor: SyncCursor, *, again: bool = False) -> SyncResponse:
    """Read the current updates for the node.

    `again` is true when a long poll reads a second time. A ceremony update is then returned without the other
    updates, which the node's next request finds.
    """
    response, rows = SyncResponse(), sync_rows.load_sync_rows(node, cursor)
    _add_ceremonies(cursor, sorted(rows.participations, key=_ceremony_sort_key), response)
    if not (again and (response.starts or response.messages)):
        _add_new_requests(
            node, node_capacity.choose_requests(node, sorted(cursor.known), rows.awaiting), response
        )
        _add_request_updates(node, cursor, rows, response)
        _add_share_updates(node, cursor, rows.shares, response)
        _add_freezes(node, dict(rows.freezes), response)
        _add_policy_updates(node, rows.policy_news, response)
        if rows.not_frozen:
            response.not_frozen = response.urgent = True
    if rows.objections:
        # Every response repeats them, but only a new one ends a long poll at once.
        response.objections = rows.objections
        signatures = frozenset(each["signature"] for each in rows.objections)
        response.urgent |= throttle.should_record((node.pk, "objections"), signatures)
    _add_outside_votes(node, {digest: outside for digest, *_, outside in rows.closed if outside}, response)
    if node.restore_question:
        response.restore_question = node.restore_question
        response.urgent |= throttle.should_record((node.pk, "restore"), node.restore_question)
    uncounted = sorted(
        digest for digest, state, nodes, _ in rows.closed if state in OPEN_STATES and node.pk in nodes.split()
    )
    if uncounted:
        response.uncounted = uncounted
        response.urgent |= throttle.should_record((node.pk, "uncounted"), tuple(uncounted))
    return response


def _add_outside_votes(node: Node, asked: Mapping[str, str], response: SyncResponse) -> None:
    """Add the outside votes on the payments that the node would sign (R42). `asked` is by digest.

    Every response repeats them, but only a new one ends a long poll at once.
    """
    digests = [digest for digest, text in asked.items() if node.pk not in parse_asked(text).people]
    rows = Approval.objects.filter(request__digest__in=digests).order_by("pk")
    votes = [
        signed
        for digest, signed in rows.values_list("request__digest", "signed")
        if signed["node_id"] in parse_asked(asked[digest]).people
    ]
    if votes:
        response.outside_votes = votes[:_MAX_OUTSIDE_VOTES]
        signatures = frozenset(each["signature"] for each in votes)
        response.urgent |= throttle.should_record((node.pk, "outside votes"), signatures)


def _add_new_requests(node: Node, awaiting: Sequence[tuple[str, uuid.UUID]], response: SyncResponse) -> None:
    """Add the documents of new requests until the response is full or has a page of certificates."""
    requests, verified = sync_rows.load_new_requests(node, awaiting)
    bytes_left = _MAX_RESPONSE_BYTES
    for request, last_change in requests.values():
        bundle = proof_cache.build_proof_bundle(node, request, verified[request.pk], last_change)
        bytes_left -= _estimate_size(bundle.documents)
        if response.requests and (bytes_left < 0 or bundle.certificate_page):
            break
        proof_cache.record_sent_proofs(node, request, bundle)
        response.requests.append(push_events.serialize_request(request, node, bundle.documents))
        response.certificates = bundle.certificate_page
        if bundle.certificate_page:
            break


def _add_request_updates(node: Node, cursor: SyncCursor, rows: SyncRows, response: SyncResponse) -> None:
    """Add updates on the requests that the node knows: closures, passkey votes and typed codes (R10, R13)."""
    if not cursor.known:
        return
    response.closed = [
        {"digest": digest, "state": state} for digest, state, *_ in rows.closed if state not in OPEN_STATES
    ]
    # These requests are still open. Listing them makes the node forget them and fetch them again with more
    # proofs.
    response.closed += [
        {"digest": digest, "state": State.AWAITING_APPROVAL}
        for digest in proof_cache.confirm_sent_proofs(rows.sent_proofs)
    ]
    if node.card_version == 1 and not node.holder_card["card"]["credentials"]:
        return  # The holder has never had a passkey.
    own = Approval.objects.filter(node=node, kind=SignedBy.PASSKEY, request__digest__in=cursor.known)
    votes = own.values_list("request__digest", "decision", "signed")
    response.passkeys = [
        signed for digest, decision, signed in votes if cursor.passkeys.get(digest) != decision
    ]
    if relayed := confirmation_codes.pop_code(node):
        response.codes = [{"digest": relayed["digest"], "code": relayed["code"]}] if relayed["code"] else []
        response.passkeys += [relayed["vote"]] if relayed["vote"] else []


def _load_ceremony_updates(
    cursor: SyncCursor, participations: Sequence[Participant]
) -> tuple[dict[Participant, list[bytes]], dict[str, FullRequest]]:
    """Load the complete rounds that the node waits for, and the requests of ceremonies that it can join."""
    awaited = {
        each: cursor.sessions[each.ceremony_id]
        for each in participations
        if each.ceremony_id in cursor.sessions
    }
    complete = {each: round for each, round in awaited.items() if _is_complete(each.ceremony, round)}
    unjoined = [each.ceremony.request_id for each in participations if each not in awaited]
    # The remaining ceremonies start when these have ended.
    return sync_rows.load_ceremony_rows(complete, unjoined[: max(0, MAX_CEREMONIES - len(cursor.sessions))])


def _ceremony_sort_key(participant: Participant) -> tuple[bool, datetime, str]:
    """Return the sort key that gives all nodes the same order of ceremonies.

    Otherwise each node could fill up with ceremonies that wait for another node. Changes of shares come
    first, so that they do not wait behind many signatures. The request id breaks ties between ceremonies of
    one transaction.
    """
    ceremony = participant.ceremony
    return not ceremony.changes_shares, ceremony.started_at, ceremony.request_id


def _add_ceremonies(
    cursor: SyncCursor, participations: Sequence[Participant], response: SyncResponse
) -> None:
    """Add a start for each new ceremony, and the next round or the end of each joined ceremony."""
    rounds, new_requests = _load_ceremony_updates(cursor, participations)
    bytes_left = _MAX_RESPONSE_BYTES
    for participant in participations:
        ceremony = participant.ceremony
        if ceremony.session_id not in cursor.sessions:
            if ceremony.request_id not in new_requests:
                continue
            request, last_change = new_requests[ceremony.request_id]
            documents = proofs.build_documents(request, proofs.history_verified_with(request), last_change)
            start = push_events.serialize_start(ceremony, documents)
            bytes_left -= _estimate_size(start["documents"])
            if bytes_left >= 0 or not response.starts:
                response.starts.append(start)
            continue
        next_round = cursor.sessions[ceremony.session_id]
        served = _add_round(ceremony, next_round, rounds.get(participant, []), bytes_left, response)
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
            response.urgent |= not keeps_session or throttle.should_record((participant.node_id, ceremony.pk))


def _is_complete(ceremony: Ceremony, round: int) -> bool:
    """Return whether the round is complete and may be served, which a failed ceremony's rounds may not."""
    return ceremony.state != CeremonyState.FAILED and round < ceremony.round


def _add_round(
    ceremony: Ceremony, next_round: int, envelopes: Sequence[bytes], bytes_left: int, response: SyncResponse
) -> int:
    """Add the round that the node waits for if it is complete, and return the number of bytes added.

    The round must include the node's own message, so the database knows before any node that all have
    prepared.
    """
    size = sum(map(len, envelopes))
    # An incomplete round has no envelopes here, and the messages of an old round may have been deleted.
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


def _add_share_updates(node: Node, cursor: SyncCursor, rows: Sequence[Any], response: SyncResponse) -> None:
    """Add the certificates and Erase requests that the node lacks. `rows` is `SyncRows.shares`."""
    # A page of proofs leaves no room for other certificates.
    has_room = not response.certificates
    if cursor.changes is None:
        updates = share_updates.find_for_full_report(node, cursor.epochs, rows, with_certificates=has_room)
    else:
        updates = share_updates.find_for_due_groups(node, rows, with_certificates=has_room)
    response.certificates = response.certificates or [to_base64(each) for each in updates.certificates]
    response.erasures, response.epochs_wanted = updates.erasures, updates.epochs_wanted
    response.urgent |= bool(updates.certificates or updates.erasures or updates.epochs_wanted)


def _add_freezes(node: Node, times: Mapping[int, datetime], response: SyncResponse) -> None:
    """Add the active freezes when there is a new one, and occasionally otherwise. Nodes ignore repeats."""
    if times and throttle.should_record((node.pk, "freezes"), frozenset(times.items())):
        response.freezes = freezes.serialize_freezes(times)
        response.urgent |= bool(response.freezes)


def _add_policy_updates(node: Node, vault_ids: Sequence[uuid.UUID], response: SyncResponse) -> None:
    """Add the vaults for which the node should call `tss.nodes.policies`."""
    response.policy_news = sorted(map(str, vault_ids))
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
    return sum(map(len, texts)) + sum(map(proofs.measure_change, documents["decrees"]))

"""Evidence of misbehaviour: pairs of signed envelopes that cannot both be honest (R22).

Evidence is stored permanently and shown with the request. Anybody who has the roster can verify it, and each
node decides for itself how to react.
"""

from foundation.audit import throttle
from mpc.encoding import HASH_SIZE
from mpc.session import SessionContext
from mpc.signing import SigningContext
from tss.archive import list_participants
from tss.documents import get_ceremony_context, load_participant_names
from tss.errors import ItemRefused
from tss.models import Ceremony, Evidence, EvidenceKind, Message
from tss.proofs import from_base64
from tss.requests.lifecycle import record_event
from tss.requests.locking import retry_on_conflict
from vaults.actors import Actor
from vaults.models import Node
from wire.ceremonies.envelope import MAX_ENVELOPE, ROUND_MESSAGE, Envelope
from wire.codec.canonical_json import Json
from wire.codec.fields import FieldReader

# With this kind, a participant reports one message as it received it. The message is evidence if the mailbox
# holds a different message in the same slot.
_SEEN = "seen"
_MAX_BASE64 = 4 * MAX_ENVELOPE // 3 + 4


def accept_evidence(*, node: Node, value: Json) -> None:
    """Verify and store the evidence that a participant submits. Submitting it again changes nothing.

    Raises ItemRefused, WireError, or EnvelopeError for bytes that are not envelopes.
    """
    fields = FieldReader(value, "evidence")
    session_id = fields.hex("session_id", 32).hex()
    kind = fields.text("kind", choices=(*EvidenceKind.values, _SEEN))
    first = Envelope.parse(from_base64(fields.text("first", max_length=_MAX_BASE64)))
    other = fields.text("second", max_length=0 if kind == _SEEN else _MAX_BASE64, empty=kind == _SEEN)
    fields.end()
    ceremony = Ceremony.objects.select_related("request").filter(pk=session_id).first()
    if ceremony is None or all(each.node_id != node.pk for each in list_participants(ceremony)):
        raise ItemRefused(
            "unknown_session", "this node is not a participant of any ceremony with this session id"
        )
    if kind == _SEEN:
        pair = _find_conflicting_message(ceremony, first)
        if pair is None:
            return  # The message does not conflict with the mailbox.
        kind, second = EvidenceKind.EQUIVOCATION, first
        first = pair
    else:
        kind, second = EvidenceKind(kind), Envelope.parse(from_base64(other))
    try:
        _check_evidence(ceremony, kind, first, second)
    except ItemRefused as refused:
        if throttle.should_record((node.pk, "evidence")):
            record_node_event(ceremony, node, "denied", {"reason": f"evidence: {refused.message}"})
        raise
    _store_evidence(ceremony, kind, first, second, reporter=node)


def store_equivocation(ceremony: Ceremony, first: Envelope, second: Envelope) -> None:
    """Store as evidence two verified, different messages that one sender submitted for the same slot."""
    Evidence.objects.get_or_create(
        ceremony=ceremony,
        kind=EvidenceKind.EQUIVOCATION,
        sender=second.sender,
        round=second.round,
        defaults={"first": first.encode(), "second": second.encode()},
    )


def _find_conflicting_message(ceremony: Ceremony, seen: Envelope) -> Envelope | None:
    """Return the mailbox's message in the slot of `seen` if the two differ, else None."""
    type, round, sender, recipient = seen.slot
    slot = {"type": type, "round": round, "sender": sender, "recipient": recipient}
    stored = Message.objects.filter(ceremony=ceremony, **slot).first()
    if stored is None:
        return None
    envelope = Envelope.parse(bytes(stored.envelope))
    return envelope if _is_equivocation(envelope, seen) else None


def _check_evidence(ceremony: Ceremony, kind: EvidenceKind, first: Envelope, second: Envelope) -> None:
    """Raise ItemRefused unless the two envelopes prove misbehaviour of the given kind in this ceremony."""
    context = get_ceremony_context(ceremony)
    session_id = bytes.fromhex(ceremony.session_id)
    if first.session_id != session_id or not _is_signed_by_sender(context, first):
        raise ItemRefused("no_evidence", "the first message is not signed by a participant for this ceremony")
    if kind == EvidenceKind.SPLIT_VIEW and not ceremony.changes_shares:
        raise ItemRefused(
            "no_evidence",
            "split-view evidence does not apply to signing, because a split view produces no signature",
        )
    # The mailbox accepts no other rounds. Storing evidence for each would let a participant fill the table.
    if first.round >= ceremony.rounds:
        raise ItemRefused("no_evidence", f"the protocol only has rounds 0 to {ceremony.rounds - 1}")
    if second.session_id == session_id and second.protocol == first.protocol:
        if not _is_signed_by_sender(context, second):
            raise ItemRefused("no_evidence", "the second message is not signed by its sender")
        conflict = _is_equivocation if kind == EvidenceKind.EQUIVOCATION else _is_split_view
        if not conflict(first, second):
            raise ItemRefused(
                "no_evidence", "the two messages do not conflict, so they prove no misbehaviour"
            )
        return
    # The second envelope must belong to a session that the coordinator never opened, which means that its
    # signer was shown another roster or digest. The signer's index may differ in that session, but its key
    # does not.
    is_known_session = Ceremony.objects.filter(pk=second.session_id.hex(), protocol=second.protocol).exists()
    signed = any(second.verify(participant.verify_key) for participant in context.participants)
    if kind != EvidenceKind.SPLIT_VIEW or is_known_session or not signed:
        raise ItemRefused(
            "no_evidence", "the second message belongs to another ceremony, or is not signed by a participant"
        )


def _is_signed_by_sender(context: SessionContext | SigningContext, envelope: Envelope) -> bool:
    if envelope.sender not in context.indices:
        return False
    return envelope.verify(context.verify_key(envelope.sender))


def _is_equivocation(first: Envelope, second: Envelope) -> bool:
    """Return whether two envelopes have different content for the same mailbox slot."""
    return first.slot == second.slot and first.signed_bytes() != second.signed_bytes()


def _is_split_view(first: Envelope, second: Envelope) -> bool:
    """Return whether two participants echo different transcripts of the previous rounds."""
    if not first.type == second.type == ROUND_MESSAGE or first.round != second.round:
        return False
    return first.sender != second.sender and first.body[:HASH_SIZE] != second.body[:HASH_SIZE]


def _store_evidence(
    ceremony: Ceremony, kind: EvidenceKind, first: Envelope, second: Envelope, *, reporter: Node
) -> None:
    # Only one row is stored for each sender and round, so that nobody can fill the table.
    _, created = Evidence.objects.get_or_create(
        ceremony=ceremony,
        kind=kind,
        sender=first.sender,
        round=first.round,
        defaults={"first": first.encode(), "second": second.encode(), "reporter": reporter},
    )
    if not created:
        return
    names = load_participant_names(ceremony)
    detail = {"kind": kind.value, "round": first.round, "sender": names[first.sender], "node": reporter.pk}
    retry_on_conflict(
        ceremony.request_id,
        lambda fresh: record_event(
            request=fresh, kind="evidence", actor=Actor.of_node(reporter), detail=detail
        ),
    )


def record_node_event(ceremony: Ceremony, node: Node, act: str, detail: dict[str, object]) -> None:
    """Write the audit event of something that a node did in a ceremony."""
    Actor.of_node(node).record_audit_event(
        act, f"ceremony:{ceremony.session_id}", detail, ceremony.request.organisation_id
    )

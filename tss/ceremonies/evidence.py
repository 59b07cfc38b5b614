"""Evidence of misbehaviour: pairs of signed envelopes that cannot both be honest (R22).

Evidence is stored permanently and shown with the request. Anybody who has the roster can verify it, and each
node decides for itself how to react.
"""

from mpc.encoding import HASH_SIZE
from mpc.session import SessionContext
from mpc.signing import SigningContext
from quorate.audit import throttle
from tss.documents import any_context_of, names_of
from tss.errors import ItemRefused
from tss.models import Ceremony, Evidence, EvidenceKind, Message, Participant
from tss.proofs import from_base64
from tss.requests.lifecycle import note, with_fresh
from vaults.actors import Actor
from vaults.models import Node
from wire.canonical_json import Json
from wire.envelope import MAX_ENVELOPE, ROUND_MESSAGE, Envelope
from wire.fields import Fields

# With this kind, a participant reports one message as it received it. The message is evidence if the mailbox
# holds a different message in the same slot.
_SEEN = "seen"
_MAX_BASE64 = 4 * MAX_ENVELOPE // 3 + 4


def accept(*, node: Node, value: Json) -> None:
    """Verify and store the evidence that a participant submits. Submitting it again changes nothing.

    Raises ItemRefused, WireError, or EnvelopeError for bytes that are not envelopes.
    """
    fields = Fields(value, "evidence")
    session_id = fields.hex("session_id", 32).hex()
    kind = fields.text("kind", choices=(*EvidenceKind.values, _SEEN))
    first = Envelope.parse(from_base64(fields.text("first", max_length=_MAX_BASE64)))
    other = fields.text("second", max_length=0 if kind == _SEEN else _MAX_BASE64, empty=kind == _SEEN)
    fields.end()
    participant = (
        Participant.objects.select_related("ceremony__request").filter(ceremony=session_id, node=node).first()
    )
    if participant is None:
        raise ItemRefused("unknown_session", "no ceremony with this session id has this node")
    if kind == _SEEN:
        pair = _other_half(participant.ceremony, first)
        if pair is None:
            return  # The message does not conflict with the mailbox.
        kind, second = EvidenceKind.EQUIVOCATION, first
        first = pair
    else:
        kind, second = EvidenceKind(kind), Envelope.parse(from_base64(other))
    try:
        _check(participant.ceremony, kind, first, second)
    except ItemRefused as refused:
        if throttle.due((node.pk, "evidence")):
            _record(participant.ceremony, node, "denied", {"reason": f"evidence: {refused.message}"})
        raise
    _keep(participant.ceremony, kind, first, second, reporter=node)


def keep_equivocation(ceremony: Ceremony, first: Envelope, second: Envelope) -> None:
    """Store as evidence two verified, different messages that one sender submitted for the same slot."""
    Evidence.objects.get_or_create(
        ceremony=ceremony,
        kind=EvidenceKind.EQUIVOCATION,
        sender=second.sender,
        round=second.round,
        defaults={"first": first.encode(), "second": second.encode()},
    )


def _other_half(ceremony: Ceremony, seen: Envelope) -> Envelope | None:
    """Return the mailbox's message in the slot of `seen` if the two differ, else None."""
    type, round, sender, recipient = seen.slot
    slot = {"type": type, "round": round, "sender": sender, "recipient": recipient}
    stored = Message.objects.filter(ceremony=ceremony, **slot).first()
    if stored is None:
        return None
    envelope = Envelope.parse(bytes(stored.envelope))
    return envelope if _equivocate(envelope, seen) else None


def _check(ceremony: Ceremony, kind: EvidenceKind, first: Envelope, second: Envelope) -> None:
    """Raise ItemRefused unless the two envelopes prove misbehaviour of the given kind in this ceremony."""
    context = any_context_of(ceremony)
    session_id = bytes.fromhex(ceremony.session_id)
    if first.session_id != session_id or not _signed_by_its_sender(context, first):
        raise ItemRefused("no_evidence", "the first message is not a participant's of this ceremony")
    if kind == EvidenceKind.SPLIT_VIEW and not ceremony.changes_shares:
        raise ItemRefused("no_evidence", "a signing session that was seen in two ways makes no signature")
    # The mailbox accepts no other rounds. Storing evidence for each would let a participant fill the table.
    if first.round >= ceremony.rounds:
        raise ItemRefused("no_evidence", f"the protocol has rounds 0 to {ceremony.rounds - 1}")
    if second.session_id == session_id and second.protocol == first.protocol:
        if not _signed_by_its_sender(context, second):
            raise ItemRefused("no_evidence", "the second message is not signed by its sender")
        conflict = _equivocate if kind == EvidenceKind.EQUIVOCATION else _heard_different_rounds
        if not conflict(first, second):
            raise ItemRefused("no_evidence", "an honest sender can have signed both messages")
        return
    # The second envelope must belong to a session that the coordinator never opened, which means that its
    # signer was shown another roster or digest. The signer's index may differ in that session, but its key
    # does not.
    is_known_session = Ceremony.objects.filter(pk=second.session_id.hex(), protocol=second.protocol).exists()
    signed = any(second.verify(participant.verify_key) for participant in context.participants)
    if kind != EvidenceKind.SPLIT_VIEW or is_known_session or not signed:
        raise ItemRefused("no_evidence", "the second message is of another ceremony, or not a participant's")


def _signed_by_its_sender(context: SessionContext | SigningContext, envelope: Envelope) -> bool:
    if envelope.sender not in context.indices:
        return False
    return envelope.verify(context.verify_key(envelope.sender))


def _equivocate(first: Envelope, second: Envelope) -> bool:
    return first.slot == second.slot and first.signed_bytes() != second.signed_bytes()


def _heard_different_rounds(first: Envelope, second: Envelope) -> bool:
    """Return whether two participants echo different transcripts of the previous rounds."""
    if not first.type == second.type == ROUND_MESSAGE or first.round != second.round:
        return False
    return first.sender != second.sender and first.body[:HASH_SIZE] != second.body[:HASH_SIZE]


def _keep(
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
    names = names_of(ceremony)
    detail = {"kind": kind.value, "round": first.round, "sender": names[first.sender], "node": reporter.pk}
    with_fresh(
        ceremony.request_id,
        lambda fresh: note(request=fresh, kind="evidence", actor=Actor.of_node(reporter), detail=detail),
    )


def _record(ceremony: Ceremony, node: Node, act: str, detail: dict[str, str]) -> None:
    Actor.of_node(node).did(act, f"ceremony:{ceremony.session_id}", detail, ceremony.request.organisation_id)

"""Blame assignment for a ceremony that a participant aborts or complains about.

The coordinator replays the public transcript, and what the transcript proves takes precedence over what the
participant claims. Blame only steers the coordinator's next step; nodes trust only signed proofs (R21).
"""

from collections.abc import Mapping
from dataclasses import dataclass

from mpc.dealing import find_culprit
from mpc.dealing_checks import derive_statement, next_transcript
from mpc.dealing_messages import (
    ROUND_DEAL,
    ROUND_HELLO,
    ROUND_PREPARED,
    Prepared,
    collect_dealer_proofs,
    parse_deal,
    parse_prepared,
)
from mpc.dealing_rules import rules_of
from mpc.ecdsa_messages import proves_two_announcements
from mpc.errors import ECHO_MISMATCH, FaultyParticipant, ProtocolAbort, UnknownFault
from mpc.session import SessionContext
from tss.ceremonies import rounds
from tss.ceremonies.certificates import needs_share_proofs
from tss.ceremonies.failure_reasons import ABORTED, quote_node
from tss.documents import (
    get_dealing_context,
    get_signing_context,
    load_dealing_source,
    load_participant_names,
    load_source_statement,
)
from tss.models import Ceremony, Message
from wire.ceremonies.abort import Abort
from wire.ceremonies.envelope import ABORT, Envelope
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.history.proofs import find_unproved_dealer


@dataclass(frozen=True)
class BlameVerdict:
    """The reason why a ceremony failed, and the participants at fault.

    `reason` is shown to users, and `blamed` has 1-based participant indices. `proven` is true if signed
    messages prove the fault. Otherwise `accuser` is the index of the accusing participant, or 0 if there is
    none.
    """

    reason: str
    blamed: list[int]
    proven: bool = False
    accuser: int = 0


def find_proven_fault(ceremony: Ceremony) -> BlameVerdict | None:
    """Return the fault that the public transcript of a dealing proves so far, or None.

    Signing ceremonies return None; their transcript is checked once it is complete (see
    `explain_protocol_abort`).
    """
    if not ceremony.changes_shares:
        return None
    proof = _find_fault(ceremony, rounds.load_transcript(ceremony))
    return None if proof is None else explain_protocol_abort(ceremony, proof)


def _find_fault(ceremony: Ceremony, bodies: Mapping[int, Mapping[int, bytes]]) -> FaultyParticipant | None:
    """Return the first fault in these rounds of a dealing, which may be a dealer's missing share proof."""
    context, source = get_dealing_context(ceremony), load_dealing_source(ceremony)
    fault = find_culprit(context, bodies, source)
    is_prepared = all(len(bodies[number]) == context.size for number in range(ROUND_PREPARED + 1))
    if fault or not (is_prepared and needs_share_proofs(ceremony)):
        return fault
    ssid = next_transcript(context, context.session_id(), ROUND_HELLO, bodies[ROUND_HELLO])
    deals = {index: parse_deal(context, index, body) for index, body in bodies[ROUND_DEAL].items()}
    try:
        dealt = derive_statement(context, rules_of(context, source), ssid, deals)
    except UnknownFault:
        return None
    held, proofs = load_source_statement(ceremony), collect_dealer_proofs(context, bodies[ROUND_PREPARED])
    if held is None or not (index := find_unproved_dealer(held, dealt, proofs)):
        return None
    return FaultyParticipant(index, "bad_share_proof", "the proof of its key share is missing or invalid")


def explain_protocol_abort(ceremony: Ceremony, proof: ProtocolAbort) -> BlameVerdict:
    """Turn an error found in the public transcript into a verdict with a readable reason."""
    if not proof.index:
        return BlameVerdict(
            f"the nodes' messages do not produce a valid result: {proof.detail} ({proof.code})", []
        )
    name = load_participant_names(ceremony)[proof.index]
    return BlameVerdict(
        f"{name} violated the protocol: {proof.detail} ({proof.code})", [proof.index], proven=True
    )


def have_all_prepared(ceremony: Ceremony) -> bool:
    """Return whether the ceremony has passed its point of no return (R26).

    At that point every participant has signed `prepared` and can fetch the others' messages. Any participant
    may then have activated its share, whatever happens to the ceremony at the coordinator. No honest
    participant does so if a dealer's share proof is invalid.
    """
    if ceremony.round <= ROUND_PREPARED or not ceremony.changes_shares:
        return False
    bodies = rounds.load_transcript(ceremony)
    prepared = {number: bodies[number] for number in range(ROUND_PREPARED + 1)}
    return _find_fault(ceremony, prepared) is None


def check_complaint(ceremony: Ceremony, envelope: Envelope) -> BlameVerdict | None:
    """Return the verdict on a complaint in the `prepared` round, or None if there is no complaint (R22).

    A complaint is checked when it arrives and when its round is complete. Either the accused or the accuser
    broke the protocol, so the ceremony cannot continue.
    """
    if envelope.round != ROUND_PREPARED or not ceremony.changes_shares:
        return None
    bodies = {envelope.sender: envelope.body}
    if ceremony.round > ROUND_PREPARED:
        bodies = rounds.load_transcript(ceremony)[ROUND_PREPARED]
    context = get_dealing_context(ceremony)
    if all(_is_prepared(context, sender, body) for sender, body in bodies.items()):
        return None
    return find_proven_fault(ceremony)


def check_first_abort(ceremony: Ceremony) -> BlameVerdict | None:
    """Return the verdict on the first ABORT message in the mailbox, or None if there is none."""
    row = Message.objects.filter(ceremony=ceremony, type=ABORT).order_by("id").first()
    return check_abort(ceremony, Envelope.parse(bytes(row.envelope))) if row else None


def check_abort(ceremony: Ceremony, envelope: Envelope) -> BlameVerdict | None:
    """Return the verdict on an ABORT envelope whose signature has been verified.

    Returns None if all messages have arrived and are valid. The participants then have their certificate
    (R25), and the abort comes too late.
    """
    proof = find_proven_fault(ceremony)
    if proof is not None or ceremony.round >= ceremony.rounds:
        return proof
    names = load_participant_names(ceremony)
    sender = names[envelope.sender]
    try:
        abort = Abort.parse(envelope.body)
    except CanonicalError, WireError:
        return BlameVerdict(f"{sender}{ABORTED}with a malformed message", [envelope.sender])
    quoted = quote_node(abort.message, abort.code, ceremony.request, names)
    reason = f"{sender}{ABORTED}in round {envelope.round + 1} of {ceremony.rounds}: {quoted}"
    if abort.blamed not in names:
        return BlameVerdict(reason, [])
    if abort.proof and not ceremony.changes_shares:
        context = get_signing_context(ceremony)
        if proves_two_announcements(context, abort.blamed, abort.proof):
            culprit = names[abort.blamed]
            return BlameVerdict(
                f"{culprit} sent conflicting messages to two signers ({abort.code})", [abort.blamed], True
            )
    if abort.code == ECHO_MISMATCH and not ceremony.changes_shares:
        # With three or more signers, the equivocating signer may be neither of the two that disagree.
        return BlameVerdict(
            f"{reason}; one of the signers did not send the same message to all the others", []
        )
    accused = names[abort.blamed]
    return BlameVerdict(f"{reason}; {sender} blames {accused}", [abort.blamed], accuser=envelope.sender)


def _is_prepared(context: SessionContext, sender: int, body: bytes) -> bool:
    """Return whether the body is a valid `prepared` message, and not a complaint or malformed."""
    try:
        return isinstance(parse_prepared(context, sender, body), Prepared)
    except ProtocolAbort:
        return False

"""The ceremony mailbox, which stores the participants' signed messages in write-once slots (R22)."""

from collections.abc import Sequence

from foundation.audit import throttle
from tss import job_queue
from tss.ceremonies import bans, blame, envelope_checks, evidence, rounds, supervisor
from tss.ceremonies.rounds import Mailbox
from tss.documents import get_ceremony_context, load_participant_names
from tss.errors import ITEM_ERRORS, ItemRefused
from tss.models import Ceremony, CeremonyState, Message
from vaults.actors import Actor
from vaults.models import Node
from wire.ceremonies.envelope import ABORT, Envelope, EnvelopeError


def accept_messages(submitted: Sequence[tuple[Node, bytes]]) -> dict[int, Exception]:
    """Validate and store the envelopes that nodes submit, and return the errors by position in `submitted`.

    Submitting the same message again changes nothing. A different message for a filled slot is evidence
    against its sender and fails the ceremony. A stalled ceremony still accepts its missing messages, and the
    last of them completes it (R26).
    """
    refused: dict[int, Exception] = {}
    envelopes: dict[int, Envelope] = {}
    for position, (_, data) in enumerate(submitted):
        try:
            envelopes[position] = Envelope.parse(data)
        except EnvelopeError as error:
            refused[position] = error
    mailboxes = rounds.load_mailboxes(dict.fromkeys(each.session_id.hex() for each in envelopes.values()))
    accepted: dict[int, tuple[Mailbox, Envelope]] = {}
    for position, envelope in envelopes.items():
        node = submitted[position][0]
        try:
            mailbox = _validate_envelope(mailboxes.get(envelope.session_id.hex()), node, envelope)
        except ITEM_ERRORS as error:
            refused[position] = error
        else:
            accepted[position] = mailbox, envelope
    complete, were_stored = _store_and_advance(list(accepted.values()))
    for (position, (mailbox, envelope)), is_new in zip(list(accepted.items()), were_stored, strict=True):
        try:
            if not is_new:
                _check_duplicate(mailbox.ceremony, submitted[position][0], envelope)
        except ITEM_ERRORS as error:
            refused[position] = error
            del accepted[position]
    faults = _conclude_complete(complete)
    stored = {
        position: (submitted[position][0], each.ceremony, envelope)
        for position, (each, envelope) in accepted.items()
    }
    faults |= _fail_blamed_ceremonies([each for each in stored.values() if each[1].pk not in faults])
    return refused | {
        position: faults[each.pk] for position, (_, each, _) in stored.items() if each.pk in faults
    }


def _fail_blamed_ceremonies(stored: Sequence[tuple[Node, Ceremony, Envelope]]) -> dict[str, Exception]:
    """Fail the ceremonies that received an abort or a complaint. Return errors by session id."""
    faults: dict[str, Exception] = {}
    for node, ceremony, envelope in stored:
        # An abort does not advance the ceremony, so its state has not been reloaded.
        if envelope.type == ABORT:
            ceremony.refresh_from_db(fields=["state", "round"])
        if ceremony.state != CeremonyState.OPEN or ceremony.pk in faults:
            continue
        check = blame.check_abort if envelope.type == ABORT else blame.check_complaint
        try:
            if envelope.type == ABORT:
                bans.record_abort(node, ceremony, envelope.body)
            if (verdict := check(ceremony, envelope)) is not None:
                supervisor.fail_with_verdict(ceremony, verdict, actor=Actor.of_node(node))
        except ITEM_ERRORS as error:
            faults[ceremony.pk] = error
    return faults


def _conclude_complete(complete: Sequence[Mailbox]) -> dict[str, Exception]:
    """Finish the ceremonies that have all their messages, and return errors by session id.

    Signatures are combined in this process. A worker builds certificates, and also completes an Erase or a
    proved Export, because that locks the vault.
    """
    signing = {}
    for mailbox in complete:
        if supervisor.locks_vault(mailbox.ceremony):
            job_queue.enqueue_on_commit(job_queue.JobKind.DRIVE_CEREMONY, mailbox.ceremony.session_id)
        else:
            signing[mailbox.ceremony] = mailbox.broadcasts
    return supervisor.conclude_signings(signing)


def _validate_envelope(mailbox: Mailbox | None, node: Node, envelope: Envelope) -> Mailbox:
    """Return the mailbox if it accepts the envelope from this node. Raises ItemRefused otherwise."""
    if mailbox is None or node.pk not in mailbox.members:
        raise ItemRefused(
            "unknown_session", "this node is not a participant of any ceremony with this session id"
        )
    ceremony = mailbox.ceremony
    context = get_ceremony_context(ceremony)
    # The roster is used because the session id is derived from it. An added database row does not make a node
    # a participant.
    index = next((each.index for each in context.participants if each.node_id == node.tss_node_id), 0)
    if not index:
        raise ItemRefused(
            "unknown_session", "this node is not a participant of any ceremony with this session id"
        )
    try:
        envelope_checks.check_envelope(context, index, envelope)
    except envelope_checks.ForeignEnvelopeError as error:
        _record_denial(ceremony, node, error.description)
        raise
    return mailbox


def _record_denial(ceremony: Ceremony, node: Node, description: str) -> None:
    """Write a throttled audit event for a message that the node submitted but did not sign."""
    if throttle.should_record((node.pk, "message")):
        evidence.record_node_event(ceremony, node, "denied", {"reason": f"the node submitted {description}"})


def _store_and_advance(messages: Sequence[tuple[Mailbox, Envelope]]) -> tuple[list[Mailbox], list[bool]]:
    """Store the messages in their free slots. Return the complete mailboxes, and which messages were new."""
    # A repeated message also advances the ceremony, because the process that first stored it may have been
    # killed before it could do so.
    advancing = {
        mailbox.ceremony.pk: mailbox
        for mailbox, envelope in messages
        if mailbox.ceremony.state == CeremonyState.STALLED
        or (mailbox.ceremony.state == CeremonyState.OPEN and envelope.type != ABORT)
    }
    return rounds.store_and_advance(list(advancing.values()), messages)


def _check_duplicate(ceremony: Ceremony, node: Node, envelope: Envelope) -> None:
    """Check a message that was not stored. Raises ItemRefused unless its slot holds the same message.

    A different message in the slot is stored as evidence and fails the ceremony.
    """
    type, round, sender, recipient = envelope.slot
    earlier = Message.objects.filter(
        ceremony=ceremony, type=type, round=round, sender=sender, recipient=recipient
    ).first()
    first = Envelope.parse(bytes(earlier.envelope)) if earlier is not None else None
    # Two different signatures over the same content are not an equivocation.
    if first is not None and first.signed_bytes() == envelope.signed_bytes():
        return
    ceremony.refresh_from_db(fields=["state"])
    if first is None or ceremony.state not in rounds.ACCEPTING_STATES:
        raise ItemRefused(
            "closed", f"the ceremony does not accept this message, because its state is {ceremony.state}"
        )
    evidence.store_equivocation(ceremony, first, envelope)
    name = load_participant_names(ceremony)[envelope.sender]
    supervisor.fail_ceremony(
        ceremony,
        actor=Actor.of_node(node),
        reason=f"{name} signed two different messages for round {envelope.round + 1}",
        blamed=[envelope.sender],
        proven=True,
    )
    raise ItemRefused(
        "equivocation",
        "this sender has already submitted a different message for the same round and recipient",
    )

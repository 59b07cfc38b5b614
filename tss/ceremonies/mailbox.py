"""The mailbox: immutable slots of signed messages (R22)."""

from collections.abc import Sequence

from audit import rationing
from mpc.signing import KEY_PROOF
from tss import jobs
from tss.ceremonies import blame, evidence, rounds, slots, supervisor
from tss.ceremonies.rounds import Mailbox
from tss.documents import any_context_of, names_of
from tss.errors import REFUSALS, ItemRefused
from tss.models import Ceremony, CeremonyState, Message
from vaults.actors import Actor
from vaults.models import Node
from wire.envelope import ABORT, Envelope, EnvelopeError


def take(said: Sequence[tuple[Node, bytes]]) -> dict[int, Exception]:
    """Put envelopes into their slots, each from a node; the same message again changes nothing.

    A second, different message in a slot is evidence against its sender and ends the ceremony. One that
    stalled still takes what it lacks, and its last message completes it (R26). Returns what was refused, by
    place in `said`.
    """
    refused: dict[int, Exception] = {}
    envelopes: dict[int, Envelope] = {}
    for place, (_, data) in enumerate(said):
        try:
            envelopes[place] = Envelope.parse(data)
        except EnvelopeError as error:
            refused[place] = error
    mailboxes = rounds.load_mailboxes(dict.fromkeys(each.session_id.hex() for each in envelopes.values()))
    good: dict[int, tuple[Mailbox, Envelope]] = {}
    for place, envelope in envelopes.items():
        node = said[place][0]
        try:
            mailbox = _checked(mailboxes.get(envelope.session_id.hex()), node, envelope)
        except REFUSALS as error:
            refused[place] = error
        else:
            good[place] = mailbox, envelope
    complete, new = _put(list(good.values()))
    for (place, (mailbox, envelope)), is_new in zip(list(good.items()), new, strict=True):
        try:
            if not is_new:
                _compare(mailbox.ceremony, said[place][0], envelope)
        except REFUSALS as error:
            refused[place] = error
            del good[place]
    faults = _conclude(complete)
    stored = {place: (said[place][0], each.ceremony, envelope) for place, (each, envelope) in good.items()}
    faults |= _look_for_blame([each for each in stored.values() if each[1].pk not in faults])
    return refused | {place: faults[each.pk] for place, (_, each, _) in stored.items() if each.pk in faults}


def _look_for_blame(stored: Sequence[tuple[Node, Ceremony, Envelope]]) -> dict[str, Exception]:
    """End the ceremonies that a message speaks against; what went wrong with one, by its id."""
    faults: dict[str, Exception] = {}
    for node, ceremony, envelope in stored:
        if envelope.type == ABORT:  # which moves nothing, so that nobody has looked where it stands
            ceremony.refresh_from_db(fields=["state", "round"])
        if ceremony.state != CeremonyState.OPEN or ceremony.pk in faults:
            continue
        judge = blame.judge if envelope.type == ABORT else blame.complained
        try:
            if (verdict := judge(ceremony, envelope)) is not None:
                supervisor.judged(ceremony, verdict, actor=Actor.of_node(node))
        except REFUSALS as error:
            faults[ceremony.pk] = error
    return faults


def _conclude(complete: Sequence[Mailbox]) -> dict[str, Exception]:
    """All messages are in: signatures are put together here, and certificates by a worker.

    A worker also completes an Erase, because that locks the vault.

    Returns what went wrong with one, by its id.
    """
    here = []
    for each in complete:
        if each.ceremony.changes_shares or each.ceremony.protocol == KEY_PROOF:
            jobs.ring(jobs.JobKind.DRIVE_CEREMONY, each.ceremony.session_id)
        else:
            here.append(each.ceremony)
    return supervisor.conclude_all(here)


def _checked(mailbox: Mailbox | None, node: Node, envelope: Envelope) -> Mailbox:
    """The mailbox, if it takes the envelope from this node. Raises ItemRefused."""
    if mailbox is None or node.pk not in mailbox.members:
        raise ItemRefused("unknown_session", "no ceremony with this session id has this node")
    ceremony = mailbox.ceremony
    context = any_context_of(ceremony)
    # The roster is what the session id is made of; a row that somebody added makes nobody a participant.
    index = next((each.index for each in context.participants if each.node_id == node.tss_node_id), 0)
    if not index:
        raise ItemRefused("unknown_session", "no ceremony with this session id has this node")
    try:
        slots.check(context, index, envelope)
    except slots.NotItsOwn as error:
        _denied(ceremony, node, error.what)
        raise
    return mailbox


def _denied(ceremony: Ceremony, node: Node, what: str) -> None:
    if rationing.due((node.pk, "message")):
        Actor.of_node(node).did(
            "denied",
            f"ceremony:{ceremony.session_id}",
            {"reason": f"handed in {what}"},
            ceremony.request.organisation_id,
        )


def _put(messages: Sequence[tuple[Mailbox, Envelope]]) -> tuple[list[Mailbox], list[bool]]:
    """Fill the slots that are free; gives the complete mailboxes, and for each message whether it is new."""
    # Also for a repeat: the process that stored the message may have been killed before it came to this.
    moving = {
        each.ceremony.pk: each
        for each, envelope in messages
        if each.ceremony.state == CeremonyState.STALLED
        or (each.ceremony.state == CeremonyState.OPEN and envelope.type != ABORT)
    }
    return rounds.advanced(list(moving.values()), messages)


def _compare(ceremony: Ceremony, node: Node, envelope: Envelope) -> None:
    """A message whose slot was filled before. Raises ItemRefused unless that was the same."""
    type, round, sender, recipient = envelope.slot
    earlier = Message.objects.filter(
        ceremony=ceremony, type=type, round=round, sender=sender, recipient=recipient
    ).first()
    first = Envelope.parse(bytes(earlier.envelope)) if earlier is not None else None
    # Two signatures over the same content say the same thing twice.
    if first is not None and first.signed_bytes() == envelope.signed_bytes():
        return
    ceremony.refresh_from_db(fields=["state"])
    if first is None or ceremony.state not in rounds.LISTENING:
        raise ItemRefused("closed", f"the ceremony has {ceremony.state}")
    evidence.keep_equivocation(ceremony, first, envelope)
    name = names_of(ceremony)[envelope.sender]
    supervisor.fail(
        ceremony,
        actor=Actor.of_node(node),
        reason=f"{name} signed two different messages for round {envelope.round + 1}",
        blamed=[envelope.sender],
        proven=True,
    )
    raise ItemRefused("equivocation", "the slot holds a different message of this sender")

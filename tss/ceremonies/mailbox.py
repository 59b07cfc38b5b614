"""The mailbox: immutable slots of signed messages (R22)."""

from collections.abc import Iterable, Sequence
from typing import Any

from audit import rationing
from runtime.prepared import Prepared, Question
from runtime.together import insertion
from tss import jobs
from tss.ceremonies import blame, evidence, rounds, slots, supervisor
from tss.documents import any_context_of, names_of
from tss.errors import REFUSALS, ItemRefused
from tss.models import Ceremony, CeremonyState, Message, Participant
from vaults.actors import Actor
from vaults.models import Node
from wire.envelope import ABORT, Envelope, EnvelopeError

_PLACES = Prepared(
    lambda sessions, nodes: Participant.objects.filter(
        ceremony__session_id__in=sessions, node__tss_node_id__in=nodes
    ).select_related("ceremony__request")
)
_NEW = "ON CONFLICT DO NOTHING RETURNING ceremony_id, type, round, sender, recipient"


def question(said: Iterable[tuple[str, Envelope]]) -> Question:
    """What `take` asks first about envelopes; node id of each."""
    nodes, envelopes = zip(*said, strict=True)
    sessions = {each.session_id.hex() for each in envelopes}
    return _PLACES.on(sessions=sorted(sessions), nodes=sorted(set(nodes)))


def store(*, node: Node, data: bytes) -> None:
    """Put a node's envelope into its slot; see `take`. Raises ItemRefused, or EnvelopeError for bytes
    that are not an envelope."""
    for refusal in take([(node, data)]).values():
        raise refusal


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
    members = question((said[place][0].pk, each) for place, each in envelopes.items())() if envelopes else []
    ceremonies = {row.ceremony_id: row.ceremony for row in members}
    places = {(row.node_id, row.ceremony_id): ceremonies[row.ceremony_id] for row in members}
    good: dict[int, tuple[Ceremony, Envelope]] = {}
    for place, envelope in envelopes.items():
        node = said[place][0]
        try:
            ceremony = _checked(places.get((node.pk, envelope.session_id.hex())), node, envelope)
        except REFUSALS as error:
            refused[place] = error
        else:
            good[place] = ceremony, envelope
    new, complete = _put(list(good.values()))
    for place, (ceremony, envelope) in list(good.items()):
        slot = (ceremony.pk, *envelope.slot)
        if slot in new:
            new.remove(slot)  # what comes for it later in this call was not stored
            continue
        try:
            _compare(ceremony, said[place][0], envelope)
        except REFUSALS as error:
            refused[place] = error
            del good[place]
    faults = _conclude(complete)
    stored = [(said[place][0], *each) for place, each in good.items()]
    faults |= _look_for_blame([each for each in stored if each[1].pk not in faults])
    return refused | {place: faults[each.pk] for place, (each, _) in good.items() if each.pk in faults}


def _look_for_blame(stored: Sequence[tuple[Node, Ceremony, Envelope]]) -> dict[str, Exception]:
    """End the ceremonies that a message speaks against; what went wrong with one, by its id."""
    faults: dict[str, Exception] = {}
    for node, ceremony, envelope in stored:
        if ceremony.state != CeremonyState.OPEN or ceremony.pk in faults:
            continue
        judge = blame.judge if envelope.type == ABORT else blame.complained
        try:
            if (verdict := judge(ceremony, envelope)) is not None:
                supervisor.judged(ceremony, verdict, actor=Actor.of_node(node))
        except REFUSALS as error:
            faults[ceremony.pk] = error
    return faults


def _conclude(complete: Sequence[Ceremony]) -> dict[str, Exception]:
    """All messages are in: signatures are put together here, and certificates by a worker.

    Returns what went wrong with one, by its id.
    """
    for ceremony in complete:
        if ceremony.changes_shares:
            jobs.ring(jobs.JobKind.DRIVE_CEREMONY, ceremony.session_id)
    return supervisor.conclude_all([each for each in complete if not each.changes_shares])


def _checked(ceremony: Ceremony | None, node: Node, envelope: Envelope) -> Ceremony:
    """The ceremony, if it takes the envelope from this node. Raises ItemRefused."""
    if ceremony is None:
        raise ItemRefused("unknown_session", "no ceremony with this session id has this node")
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
    return ceremony


def _denied(ceremony: Ceremony, node: Node, what: str) -> None:
    if rationing.due((node.pk, "message")):
        Actor.of_node(node).did(
            "denied",
            f"ceremony:{ceremony.session_id}",
            {"reason": f"handed in {what}"},
            ceremony.request.organisation_id,
        )


def _put(messages: Sequence[tuple[Ceremony, Envelope]]) -> tuple[set[tuple[Any, ...]], list[Ceremony]]:
    """Fill the slots that are free: the database decides which came first.

    Returns which it filled, and ceremonies that are complete.
    """
    rows, moving = [], dict[str, Ceremony]()
    for ceremony, envelope in messages:
        if ceremony.state not in rounds.LISTENING:
            continue
        # Also for a repeat: the process that stored the message may have been killed before it came to this.
        if ceremony.state == CeremonyState.STALLED or envelope.type != ABORT:
            moving[ceremony.pk] = ceremony
        type, round, sender, recipient = envelope.slot
        slot = {"type": type, "round": round, "sender": sender, "recipient": recipient}
        rows.append(Message(ceremony=ceremony, **slot, envelope=envelope.encode()))
    complete, filled = rounds.advanced(list(moving.values()), insertion(rows, _NEW)) if rows else ([], [])
    return set(filled), complete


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

"""Where a ceremony stands: which rounds are complete, and who has not spoken."""

from collections import Counter
from collections.abc import Sequence
from typing import Any

from django.db import connection

from mpc.dealing_messages import ROUND_ACTIVATED
from mpc.signing import SCHEMES, Delivery
from runtime import clock
from runtime.prepared import Prepared, Question, Statement, at_once
from tss import waking
from tss.models import Ceremony, CeremonyState, Message
from tss.nodes import letters
from wire.envelope import ROUND_MESSAGE, Envelope
from wire.session import DEALING_PROTOCOLS

# How the messages of each round travel, by protocol; what is secret in a broadcast is sealed for one of them.
DELIVERIES = {
    **dict.fromkeys(DEALING_PROTOCOLS, (Delivery.BROADCAST,) * (ROUND_ACTIVATED + 1)),
    **{protocol: scheme.rounds for protocol, scheme in SCHEMES.items()},
}
# Messages are welcome: the ceremony runs, or can still be completed (R26).
LISTENING = (CeremonyState.OPEN, CeremonyState.STALLED)
# With its last message it is due for a worker, whatever becomes of the process that stores it.
_ADVANCE = """
UPDATE tss_ceremony
SET round = round + 1, progress_at = {now}, looks = 0, look_at = CASE WHEN round + 1 >= rounds THEN {now} END
WHERE session_id = %s AND round = %s AND state IN (%s, %s) AND %s <= (
    SELECT COUNT(*) FROM tss_message WHERE ceremony_id = %s AND type = %s AND round = %s
)
RETURNING session_id
"""
_QUEUE = "SELECT 1 FROM tss_ceremony WHERE session_id = ANY(%s) ORDER BY session_id FOR NO KEY UPDATE"
_STANDS = Prepared(
    lambda ceremony: Ceremony.objects.filter(pk=ceremony).values_list("state", "round", "progress_at")
)

_PUBLIC = Prepared(
    lambda ceremony: (
        Message.objects.filter(ceremony=ceremony, type=ROUND_MESSAGE, recipient=0)
        .order_by("round", "sender")
        .values_list("envelope", flat=True)
    )
)


def advance(ceremony: Ceremony) -> bool:
    """Move on if the round is complete and wake the participants; whether all rounds are complete now.

    False as well where somebody else moves it on or ends it at this moment, and draws the consequences.

    Runs after the commit of the message: of several last senders at least one then counts them all. A round
    is served once this has moved past it, and never of a ceremony that failed before: so nobody can hold all
    `prepared` signatures of a ceremony that the rows call failed and not stalled.
    """
    return bool(advanced([ceremony])[0])


def advanced(
    ceremonies: Sequence[Ceremony], storing: Statement | None = None
) -> tuple[list[Ceremony], list[Any]]:
    """`advance` for several at once; those whose rounds are complete.

    storing: what puts new messages of theirs into the mailbox, and the rows that it returns.
    """
    going = [ceremony for ceremony in ceremonies if ceremony.round < ceremony.rounds]
    asked: list[Question | Statement] = []
    if storing:
        # With the messages in one transaction, these would not see each other's last ones.
        queue = Statement(_QUEUE, [sorted(each.pk for each in going)])
        asked += [queue, storing] if going and connection.vendor == "postgresql" else [storing]
    begins = len(asked)
    for each in going:
        asked += (
            _moving(each),
            _STANDS.on(ceremony=each.pk),
            waking.participants(each),
            letters.complete(each),
        )
    answered = at_once(*asked)
    stored, answers = answered[:begins][-1] if storing else [], iter(answered[begins:])
    complete = [ceremony for ceremony in ceremonies if ceremony.round >= ceremony.rounds]
    for ceremony, moved, [stands], members, said in zip(going, *[answers] * 4, strict=True):
        number = ceremony.round
        # Also where somebody else has moved it: the driver must not take it for one that is overdue.
        ceremony.state, ceremony.round, ceremony.progress_at = stands
        if not moved:
            continue
        ended = ceremony.round >= ceremony.rounds
        complete += [ceremony] if ended else []
        # Whoever signs has said all by then.
        if ceremony.changes_shares or not ended:
            indices = {node_id: index for node_id, _, index in members}
            sent = letters.messages(ceremony.session_id, number, said, indices)
            waking.wake(((node_id, kind) for node_id, kind, _ in members), sent)
    return complete, stored


def _moving(ceremony: Ceremony) -> Statement:
    now, moment = clock.in_sql()
    own, round = ceremony.pk, ceremony.round
    slots = [expected(ceremony, round), own, ROUND_MESSAGE, round]
    return Statement(_ADVANCE.format(now=now), [*moment, *moment, own, round, *LISTENING, *slots])


def expected(ceremony: Ceremony, round: int) -> int:
    """How many messages make the round complete."""
    return ceremony.participants * _of_each(ceremony, round)


def _of_each(ceremony: Ceremony, round: int) -> int:
    is_broadcast = DELIVERIES[ceremony.protocol][round] is Delivery.BROADCAST
    return 1 if is_broadcast else ceremony.participants - 1


def silent(ceremony: Ceremony) -> list[int]:
    """Who has not sent its message of the current round; nobody once all rounds are complete."""
    if ceremony.round >= ceremony.rounds:
        return []
    messages = Message.objects.filter(ceremony=ceremony, type=ROUND_MESSAGE, round=ceremony.round)
    heard, wanted = Counter(messages.values_list("sender", flat=True)), _of_each(ceremony, ceremony.round)
    indices = ceremony.members.order_by("index").values_list("index", flat=True)
    return [index for index in indices if heard[index] < wanted]


def public(ceremony: Ceremony) -> Question:
    """What `transcript` asks."""
    return _PUBLIC.on(ceremony=ceremony.pk)


def transcript(ceremony: Ceremony) -> dict[int, dict[int, bytes]]:
    """The bodies for everybody so far: round -> sender -> body."""
    bodies: dict[int, dict[int, bytes]] = {number: {} for number in range(ceremony.rounds)}
    for envelope in public(ceremony)():
        message = Envelope.parse(bytes(envelope))
        bodies[message.round][message.sender] = message.body
    return bodies

"""Where a ceremony stands: which rounds are complete, and who has not spoken."""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from django.db import connection

from mpc.dealing_messages import ROUND_ACTIVATED
from mpc.signing import SCHEMES, Delivery
from quorate.db import CompiledQuery, RawSql, execute_batch, insert_if_sql
from runtime import clock
from tss import waking
from tss.models import Ceremony, CeremonyState, Message, Participant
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
_LISTENS = "SELECT 1 FROM tss_ceremony WHERE session_id = %s AND state IN (%s, %s)"
# A round with a larger message does not fit into a pushed event; the nodes fetch it with `sync`.
_MAX_PUSHED_BODY = 3 << 16
_CEREMONY = CompiledQuery(lambda session: Ceremony.objects.select_related("request").filter(pk=session))
_MEMBERS = CompiledQuery(
    lambda session: Participant.objects.filter(ceremony=session).values_list("node", "index")
)
_STANDS = CompiledQuery(
    lambda ceremony: Ceremony.objects.filter(pk=ceremony).values_list("state", "round", "progress_at")
)
_ROUND = CompiledQuery(
    lambda ceremony, round: (
        Message.objects.filter(ceremony=ceremony, type=ROUND_MESSAGE, round=round)
        .order_by("sender")
        .values_list("envelope", flat=True)
    )
)
_PUBLIC = CompiledQuery(
    lambda ceremony: (
        Message.objects.filter(ceremony=ceremony, type=ROUND_MESSAGE, recipient=0)
        .order_by("round", "sender")
        .values_list("envelope", flat=True)
    )
)


class Mailbox(NamedTuple):
    """A ceremony and its participants. `members` maps each node id to the participant's index."""

    ceremony: Ceremony
    members: dict[str, int]


def load_mailboxes(session_ids: Iterable[str]) -> dict[str, Mailbox]:
    """Return the mailboxes of the ceremonies that exist, by session id."""
    results = execute_batch(
        *(query.bind(session=each) for each in session_ids for query in (_CEREMONY, _MEMBERS))
    )
    return {
        ceremony.pk: Mailbox(ceremony, dict(members))
        for found, members in zip(results[::2], results[1::2], strict=True)
        for ceremony in found
    }


def advance(ceremony: Ceremony) -> bool:
    """Move on if the round is complete and wake the participants; whether all rounds are complete now.

    False as well where somebody else moves it on or ends it at this moment, and draws the consequences.

    Runs after the commit of the message: of several last senders at least one then counts them all. A round
    is served once this has moved past it, and never of a ceremony that failed before: so nobody can hold all
    `prepared` signatures of a ceremony that the rows call failed and not stalled.
    """
    return bool(advanced([Mailbox(ceremony, dict(_MEMBERS(session=ceremony.pk)))])[0])


def advanced(
    mailboxes: Sequence[Mailbox], storing: Sequence[tuple[Mailbox, Envelope]] = ()
) -> tuple[list[Mailbox], list[bool]]:
    """`advance` for several at once; those whose rounds are complete.

    storing: messages that go into their slots first, where these are free and the ceremony listens; gives for
    each whether it did. The database decides which came first.
    """
    going = [each for each in mailboxes if each.ceremony.round < each.ceremony.rounds]
    complete = [each for each in mailboxes if each.ceremony.round >= each.ceremony.rounds]
    # With the messages in one transaction, these would not see each other's last ones.
    queues = storing and going and connection.vendor == "postgresql"
    queue = [RawSql(_QUEUE, [sorted(each.ceremony.pk for each in going)])] if queues else []
    moves = (
        ask for each in going for ask in (_moving(each.ceremony), _STANDS.bind(ceremony=each.ceremony.pk))
    )
    answers = iter(execute_batch(*queue, *(_storing(*each) for each in storing), *moves)[len(queue) :])
    stored = [bool(next(answers)) for _ in storing]
    oversized = {(box.ceremony.pk, each.round) for box, each in storing if len(each.body) > _MAX_PUSHED_BODY}
    behind = []
    for mailbox, moved, [stands] in zip(going, answers, answers, strict=True):
        ceremony, number = mailbox.ceremony, mailbox.ceremony.round
        # Also where somebody else has moved it: the driver must not take it for one that is overdue.
        ceremony.state, ceremony.round, ceremony.progress_at = stands
        ended = ceremony.round >= ceremony.rounds
        if moved:
            complete += [mailbox] if ended else []
            # Whoever signs has said all by then.
            if ceremony.changes_shares or not ended:
                _pass_on(mailbox, number, oversized=(ceremony.pk, number) in oversized)
        elif storing and ceremony.round > number and not ended:
            behind.append(mailbox)  # these messages may be of a round that it was not known to be in
    return complete + (advanced(behind)[0] if behind else []), stored


def row(ceremony: Ceremony, envelope: Envelope) -> Message:
    """The envelope in its slot."""
    type, round, sender, recipient = envelope.slot
    slot = {"type": type, "round": round, "sender": sender, "recipient": recipient}
    return Message(ceremony_id=ceremony.pk, **slot, envelope=envelope.encode())


def _storing(mailbox: Mailbox, envelope: Envelope) -> RawSql:
    listens = RawSql(_LISTENS, [mailbox.ceremony.pk, *LISTENING])
    return insert_if_sql(row(mailbox.ceremony, envelope), listens, "ON CONFLICT DO NOTHING RETURNING id")


def _pass_on(mailbox: Mailbox, round: int, *, oversized: bool) -> None:
    """Push a complete round to the participants, or only wake them if the round is too large."""
    ceremony, members = mailbox
    if oversized:
        waking.wake(members)
        return
    envelopes = [Envelope.parse(bytes(each)) for each in _ROUND(ceremony=ceremony.pk, round=round)]
    waking.wake(members, letters.messages(ceremony.session_id, round, envelopes, members))


def _moving(ceremony: Ceremony) -> RawSql:
    now, moment = clock.in_sql()
    own, round = ceremony.pk, ceremony.round
    slots = [expected(ceremony, round), own, ROUND_MESSAGE, round]
    return RawSql(_ADVANCE.format(now=now), [*moment, *moment, own, round, *LISTENING, *slots])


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


def transcript(ceremony: Ceremony) -> dict[int, dict[int, bytes]]:
    """Return the bodies of the broadcast messages so far: round -> sender -> body."""
    bodies: dict[int, dict[int, bytes]] = {number: {} for number in range(ceremony.rounds)}
    for data in _PUBLIC(ceremony=ceremony.pk):
        message = Envelope.parse(bytes(data))
        bodies[message.round][message.sender] = message.body
    return bodies

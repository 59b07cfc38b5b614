"""Round tracking for ceremonies: storing messages, advancing rounds and finding silent participants."""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from django.db import connection
from django.db.models import F

from foundation.db import (
    Batched,
    BinarySql,
    CompiledQuery,
    RawSql,
    execute_batch,
    gather,
    insert_if_sql,
    run_batched,
)
from foundation.runtime import db_clock
from mpc.dealing_messages import ROUND_ACTIVATED
from mpc.signing import SCHEMES, SIGN_ECDSA, RoundDelivery
from tss.models import Ceremony, CeremonyState, Message, Participant
from tss.sync import notify_nodes, push_events
from wire.ceremonies.ceremony_context import DEALING_PROTOCOLS
from wire.ceremonies.envelope import ROUND_MESSAGE, Envelope
from wire.node_api.node_api_limits import MAX_PUSHED_ROUND_BYTES

# For each protocol, this lists whether each round is broadcast or pairwise. Secret parts of a broadcast are
# encrypted for their recipient.
DELIVERIES = {
    **dict.fromkeys(DEALING_PROTOCOLS, (RoundDelivery.BROADCAST,) * (ROUND_ACTIVATED + 1)),
    **{protocol: scheme.rounds for protocol, scheme in SCHEMES.items()},
    # No node runs this protocol of release 0.1.0, but its ceremonies are still stored and shown.
    "sign-ecdsa/1": SCHEMES[SIGN_ECDSA].rounds,
}
# A ceremony accepts messages while it runs, and while it is stalled and can still be completed (R26).
ACCEPTING_STATES = (CeremonyState.OPEN, CeremonyState.STALLED)
# The last round also makes the ceremony due for a worker, in case the process that stores the message dies.
_ADVANCE = """
UPDATE tss_ceremony
SET round = round + 1, progress_at = {now}, looks = 0, look_at = CASE WHEN round + 1 >= rounds THEN {now} END
WHERE session_id = %s AND round = %s AND state IN (%s, %s) AND %s <= (
    SELECT COUNT(*) FROM tss_message WHERE ceremony_id = %s AND type = %s AND round = %s
)
RETURNING session_id
"""
# From this size on, sending a message to Postgres in binary saves more than its extra round trips cost.
_MIN_BINARY_BODY = 128 << 10
_LOCK_CEREMONIES = (
    "SELECT 1 FROM tss_ceremony WHERE session_id = ANY(%s) ORDER BY session_id FOR NO KEY UPDATE"
)
_IS_ACCEPTING = "SELECT 1 FROM tss_ceremony WHERE session_id = %s AND state IN (%s, %s)"
_CEREMONY = CompiledQuery(lambda session: Ceremony.objects.select_related("request").filter(pk=session))
_MEMBERS = CompiledQuery(
    lambda session: Participant.objects.filter(ceremony=session).values_list("node", "index")
)
_PROGRESS = CompiledQuery(
    lambda ceremony: Ceremony.objects.filter(pk=ceremony).values_list("state", "round", "progress_at")
)
_ROUND_ENVELOPES = CompiledQuery(
    lambda ceremony, round: (
        Message.objects.filter(ceremony=ceremony, type=ROUND_MESSAGE, round=round)
        .order_by("sender")
        .values_list("envelope", flat=True)
    )
)
_BROADCASTS = (
    Message.objects.filter(type=ROUND_MESSAGE, recipient=0)
    .order_by("round", "sender")
    .values_list("envelope", flat=True)
)
_BROADCASTS_IF_COMPLETE = CompiledQuery(
    lambda ceremony: _BROADCASTS.filter(ceremony=ceremony, ceremony__round__gte=F("ceremony__rounds"))
)


class Mailbox(NamedTuple):
    """A ceremony and its participants. `members` maps each node id to the participant's index.

    `broadcasts` has the broadcast envelopes of a signing ceremony that `store_and_advance` has completed.
    """

    ceremony: Ceremony
    members: dict[str, int]
    broadcasts: Sequence[bytes] = ()


def load_mailboxes(session_ids: Iterable[str]) -> dict[str, Mailbox]:
    """Return the mailboxes of the ceremonies that exist, by session id."""
    results = execute_batch(
        *(query.bind(session=session_id) for session_id in session_ids for query in (_CEREMONY, _MEMBERS))
    )
    return {
        ceremony.pk: Mailbox(ceremony, dict(members))
        for ceremonies, members in zip(results[::2], results[1::2], strict=True)
        for ceremony in ceremonies
    }


def advance_round(ceremony: Ceremony) -> bool:
    """Advance past the current round if it is complete, and return whether all rounds are done.

    The nodes are notified of the complete round. Returns False if another process advances or ends the
    ceremony concurrently; that process then handles the result. This must run after the message has
    committed, so that at least one of several concurrent senders counts all messages.

    A round is served to nodes only after the ceremony has advanced past it, which a failed ceremony never
    does. No node can therefore hold all `prepared` signatures of a ceremony that is recorded as failed and
    not as stalled.
    """
    return bool(store_and_advance([Mailbox(ceremony, dict(_MEMBERS(session=ceremony.pk)))])[0])


def store_and_advance(
    mailboxes: Sequence[Mailbox], new_messages: Sequence[tuple[Mailbox, Envelope]] = ()
) -> tuple[list[Mailbox], list[bool]]:
    """Store messages, and advance several ceremonies as `advance_round` does, in one batch.

    Each message in `new_messages` is stored if its slot is free and its ceremony accepts messages; the
    database decides between concurrent writers. Returns the mailboxes whose rounds are all complete, and
    whether each message was stored.
    """
    unfinished = [each for each in mailboxes if each.ceremony.round < each.ceremony.rounds]
    complete = [each for each in mailboxes if each.ceremony.round >= each.ceremony.rounds]
    # The messages are stored in the same transaction, so without a lock two concurrent transactions would not
    # see each other's last message.
    needs_lock = new_messages and unfinished and connection.vendor == "postgresql"
    locks = (
        [RawSql(_LOCK_CEREMONIES, [sorted(each.ceremony.pk for each in unfinished)])] if needs_lock else []
    )
    oversized = {
        (box.ceremony.pk, each.round) for box, each in new_messages if len(each.body) > MAX_PUSHED_ROUND_BYTES
    }

    def store() -> Batched[list[bool]]:
        results = yield [*locks, *(_build_insert_sql(*each) for each in new_messages)]
        return [bool(inserted) for inserted in results[len(locks) :]]

    def advance(mailbox: Mailbox) -> Batched[None]:
        ceremony, round_number = mailbox.ceremony, mailbox.ceremony.round
        may_end_signing = not ceremony.changes_shares and round_number + 1 == ceremony.rounds
        advanced, [progress], *broadcasts = yield [
            _build_advance_sql(ceremony),
            _PROGRESS.bind(ceremony=ceremony.pk),
            *([_BROADCASTS_IF_COMPLETE.bind(ceremony=ceremony.pk)] if may_end_signing else []),
        ]
        # This is also updated if another process advanced the ceremony, so that the driver does not consider
        # it overdue.
        ceremony.state, ceremony.round, ceremony.progress_at = progress
        ended = ceremony.round >= ceremony.rounds
        if advanced:
            if ended:
                complete.append(Mailbox(ceremony, mailbox.members, *broadcasts))
            # Signers do not need the last round, because they have nothing more to send.
            if ceremony.changes_shares or not ended:
                _push_round(mailbox, round_number, oversized=(ceremony.pk, round_number) in oversized)
        elif new_messages and ceremony.round > round_number and not ended:
            # The new messages may belong to the later round that the ceremony has reached in the meantime.
            yield from advance(mailbox)

    stored, *_ = run_batched(gather(store(), *map(advance, unfinished)))
    return complete, stored


def build_message_row(ceremony: Ceremony, envelope: Envelope) -> Message:
    """Return an unsaved `Message` that holds the envelope in its mailbox slot."""
    type, round, sender, recipient = envelope.slot
    slot = {"type": type, "round": round, "sender": sender, "recipient": recipient}
    return Message(ceremony_id=ceremony.pk, **slot, envelope=envelope.encode())


def _build_insert_sql(mailbox: Mailbox, envelope: Envelope) -> RawSql:
    """Return an INSERT that stores the envelope if its slot is free and the ceremony accepts messages."""
    is_accepting = RawSql(_IS_ACCEPTING, [mailbox.ceremony.pk, *ACCEPTING_STATES])
    insert = insert_if_sql(
        build_message_row(mailbox.ceremony, envelope), is_accepting, "ON CONFLICT DO NOTHING RETURNING id"
    )
    return BinarySql(*insert) if len(envelope.body) >= _MIN_BINARY_BODY else insert


def _push_round(mailbox: Mailbox, round: int, *, oversized: bool) -> None:
    """Push a complete round to the participants, or only wake them if the round is too large."""
    ceremony, members = mailbox.ceremony, mailbox.members
    if oversized:
        notify_nodes.wake_nodes(members)
        return
    envelopes = [Envelope.parse(bytes(data)) for data in _ROUND_ENVELOPES(ceremony=ceremony.pk, round=round)]
    notify_nodes.wake_nodes(
        members, push_events.build_round_events(ceremony.session_id, round, envelopes, members)
    )


def _build_advance_sql(ceremony: Ceremony) -> RawSql:
    """Return an UPDATE that advances the ceremony only if its current round is complete."""
    now, moment = db_clock.now_sql()
    session_id, round = ceremony.pk, ceremony.round
    slots = [count_expected_messages(ceremony, round), session_id, ROUND_MESSAGE, round]
    return RawSql(_ADVANCE.format(now=now), [*moment, *moment, session_id, round, *ACCEPTING_STATES, *slots])


def count_expected_messages(ceremony: Ceremony, round: int) -> int:
    """Return the number of messages that complete the round."""
    return ceremony.participants * _count_messages_per_sender(ceremony, round)


def _count_messages_per_sender(ceremony: Ceremony, round: int) -> int:
    is_broadcast = DELIVERIES[ceremony.protocol][round] is RoundDelivery.BROADCAST
    return 1 if is_broadcast else ceremony.participants - 1


def find_silent_participants(ceremony: Ceremony) -> list[int]:
    """Return the indices of the participants that have not sent all their messages of the current round."""
    if ceremony.round >= ceremony.rounds:
        return []
    messages = Message.objects.filter(ceremony=ceremony, type=ROUND_MESSAGE, round=ceremony.round)
    received, per_sender = (
        Counter(messages.values_list("sender", flat=True)),
        _count_messages_per_sender(ceremony, ceremony.round),
    )
    indices = ceremony.members.order_by("index").values_list("index", flat=True)
    return [index for index in indices if received[index] < per_sender]


def load_transcript(ceremony: Ceremony, broadcasts: Sequence[bytes] = ()) -> dict[int, dict[int, bytes]]:
    """Return the bodies of the broadcast messages so far: round -> sender -> body.

    Passing `Mailbox.broadcasts` saves the query.
    """
    bodies: dict[int, dict[int, bytes]] = {number: {} for number in range(ceremony.rounds)}
    for data in broadcasts or _BROADCASTS.filter(ceremony=ceremony):
        message = Envelope.parse(bytes(data))
        bodies[message.round][message.sender] = message.body
    return bodies

"""Services for rooms: create a room, admit parties until it is full, and store each message exactly once."""

from dataclasses import dataclass
from datetime import timedelta
from typing import Any
from uuid import UUID

from django.db import IntegrityError, connection, transaction
from django.db.models import F, QuerySet
from django.utils import timezone

from foundation.app_settings import app_settings
from foundation.runtime import pubsub
from mpc.session import MAX_PARTICIPANTS
from quorate.relay.errors import RelayError
from quorate.relay.models import Message, Party, Room
from wire.ceremonies.envelope import ABORT, ROUND_MESSAGE, Envelope, EnvelopeError
from wire.wallets.room import RoomRequest, RoomResponse, parse_party_id

_PRUNE_BATCH_SIZE = 50
# A signature runs these queries about 30 times, and building a queryset takes longer than running them.
_ROSTER_SQL = """SELECT size, name FROM relay_room LEFT JOIN relay_party ON room_id = relay_room.id
    WHERE relay_room.id = %s AND expires_at > %s"""
_MESSAGES_SQL = """SELECT type, sender, envelope FROM relay_message
    WHERE room_id = %s AND recipient IN (0, %s) AND sender <> %s AND (round = %s OR type = %s)"""
_JOIN_SQL = """UPDATE relay_room SET joined = joined + 1,
    expires_at = CASE WHEN joined + 1 = size THEN %s ELSE expires_at END WHERE joined < size AND id = %s"""
_STORE_SQL = """INSERT INTO relay_message (type, round, sender, recipient, envelope, room_id)
    VALUES (%s, %s, %s, %s, %s, %s) ON CONFLICT DO NOTHING"""
_COUNT_BYTES_SQL = """UPDATE relay_room SET stored_bytes = stored_bytes + %s
    WHERE stored_bytes <= %s AND id = %s"""


@dataclass(frozen=True)
class RoomPollResult:
    """The result of polling a room for a party. It is truthy once it has what the party waits for."""

    response: RoomResponse
    complete: bool

    def __bool__(self) -> bool:
        return self.complete


def create_room(*, size: int) -> Room:
    """Create a room for `size` parties, and delete some expired rooms.

    Raises `RelayError` with the code bad_size.
    """
    if not 1 <= size <= MAX_PARTICIPANTS:
        raise RelayError(400, "bad_size", f"a room must have 1 to {MAX_PARTICIPANTS} parties")
    now = timezone.now()
    expired = Room.objects.filter(expires_at__lt=now).values_list("pk", flat=True)[:_PRUNE_BATCH_SIZE]
    if expired:
        Room.objects.filter(pk__in=list(expired)).delete()
    return Room.objects.create(size=size, expires_at=now + timedelta(seconds=app_settings.ROOM_JOIN_S))


def set_room_purpose(*, room_id: UUID, size: int, purpose: str) -> None:
    """Set the purpose of an unused room for `size` parties. The purpose can be set only once.

    Raises `RelayError` with the code room_unusable.
    """
    unused = Room.objects.filter(pk=room_id, size=size, purpose="", expires_at__gt=timezone.now())
    if unused.update(purpose=purpose) != 1:
        raise RelayError(409, "room_unusable", f"the room is not an unused room for {size} parties")


def get_room_purpose(*, room_id: UUID) -> str:
    """Return the room's purpose, or "" if none is set. Raises `RelayError` with the code unknown_room."""
    room = Room.objects.filter(pk=room_id, expires_at__gt=timezone.now()).first()
    if room is None:
        raise _unknown_room_error()
    return room.purpose


def close_room(*, room_id: UUID) -> None:
    """Delete the room of an abandoned ceremony, and wake its parties so that they stop waiting."""
    with transaction.atomic():
        Room.objects.filter(pk=room_id).delete()
        pubsub.notify([room_key(room_id)])


def is_full(*, room_id: UUID) -> bool:
    """Return whether all parties have joined the room."""
    return Room.objects.filter(pk=room_id, joined=F("size")).exists()


def joinable_rooms() -> QuerySet[Room]:
    """Return the rooms that are still waiting for a party."""
    return Room.objects.filter(joined__lt=F("size"), expires_at__gt=timezone.now())


def join_and_submit(*, room_id: UUID, request: RoomRequest) -> RoomPollResult:
    """Join the party to the room if necessary, store its envelopes, and return the envelopes for it.

    Raises `RelayError` with the code unknown_room, room_full or room_not_full, or with a code of
    `_store_envelope`.
    """
    size, parties = _read_roster(room_id)
    is_new = request.party not in parties
    if is_new or request.envelopes:
        # One commit and one wake-up serve the whole request.
        with transaction.atomic():
            if is_new:
                join(room_id=room_id, size=size, name=request.party)
                size, parties = _read_roster(room_id)
            if len(parties) == size:
                for data in request.envelopes:
                    _store_envelope(room_id, parties, request.party, data)
                pubsub.notify([room_key(room_id)])
    if request.envelopes and len(parties) != size:
        raise RelayError(409, "room_not_full", "the room accepts messages only after all parties have joined")
    return _poll_result(room_id, request, size, parties)


def read_messages(*, room_id: UUID, request: RoomRequest) -> RoomPollResult:
    """Return the room's parties, and the envelopes of the requested round for a party that has joined.

    Raises `RelayError` with the code unknown_room.
    """
    return _poll_result(room_id, request, *_read_roster(room_id))


def _poll_result(room_id: UUID, request: RoomRequest, size: int, parties: tuple[str, ...]) -> RoomPollResult:
    if len(parties) != size or request.round < 0:
        return RoomPollResult(RoomResponse(size, parties, ()), complete=len(parties) == size)
    position = parties.index(request.party) + 1
    rows = _select(_MESSAGES_SQL, room_id, position, position, request.round, ABORT)
    envelopes = [bytes(data) for kind, _, data in rows if kind == ROUND_MESSAGE]
    # Only one ABORT per sender is returned, so that a flood of them cannot hide the other messages.
    aborts = {sender: bytes(data) for kind, sender, data in rows if kind == ABORT}
    complete = len(envelopes) >= size - 1 or bool(aborts)
    return RoomPollResult(RoomResponse(size, parties, (*envelopes, *aborts.values())), complete=complete)


def room_key(room_id: UUID) -> str:
    """Return the key on which a room's changes are announced (`foundation.runtime.pubsub`)."""
    return f"room:{room_id}"


def _unknown_room_error() -> RelayError:
    return RelayError(404, "unknown_room", "the room does not exist or has expired")


def _select(sql: str, room_id: UUID, *values: Any) -> list[Any]:
    with connection.cursor() as cursor:
        # SQLite stores a UUID as plain hex, which Postgres accepts too.
        cursor.execute(sql, (room_id.hex, *values))
        return list(cursor.fetchall())


def _write(sql: str, room_id: UUID, *values: Any) -> bool:
    """Run a statement whose last parameter is the room's id, and return whether it has changed a row."""
    with connection.cursor() as cursor:
        cursor.execute(sql, (*values, room_id.hex))
        return bool(cursor.rowcount)


def _read_roster(room_id: UUID) -> tuple[int, tuple[str, ...]]:
    """Return the room's size and its sorted party ids. Raises `RelayError` with the code unknown_room."""
    rows = _select(_ROSTER_SQL, room_id, connection.ops.adapt_datetimefield_value(timezone.now()))
    if not rows:
        raise _unknown_room_error()
    # The ids are sorted in Python, because databases collate text differently.
    return rows[0][0], tuple(sorted(name for _, name in rows if name))


def join(*, room_id: UUID, size: int, name: str) -> None:
    """Add the party `name` to the room. Raises `RelayError` with the code room_full or unknown_room."""
    # A full room lives longer, so that a party that crashes can still fetch the messages that it missed.
    kept_until = timezone.now() + timedelta(seconds=app_settings.ROOM_KEPT_S)
    try:
        with transaction.atomic():
            # This compare-and-swap ensures that only one party gets the last place. It also fails for a
            # room that was closed meanwhile, which the roster tells.
            if not _write(_JOIN_SQL, room_id, connection.ops.adapt_datetimefield_value(kept_until)):
                _read_roster(room_id)
                raise RelayError(409, "room_full", f"the room is full: all {size} parties have joined")
            Party.objects.create(room_id=room_id, name=name)
    except IntegrityError:
        pass  # The same party joined in a concurrent request.


def _store_envelope(room_id: UUID, parties: tuple[str, ...], name: str, data: bytes) -> None:
    """Verify an envelope and store it in its slot. Storing the same bytes again changes nothing.

    Raises `RelayError` with the code bad_envelope, foreign_sender, bad_signature, slot_taken,
    room_overflows or unknown_room.
    """
    try:
        envelope = Envelope.parse(data)
    except EnvelopeError as error:
        raise RelayError(400, "bad_envelope", str(error)) from None
    if envelope.sender != parties.index(name) + 1 or envelope.recipient > len(parties):
        raise RelayError(
            400,
            "foreign_sender",
            "the envelope's sender is not this party, or its recipient is not in the room",
        )
    # Only envelopes with a valid signature are stored, so a cheating party has signed the evidence (R22).
    if not envelope.verify(parse_party_id(name)[0]):
        raise RelayError(400, "bad_signature", "the envelope is not signed by this party")
    kind, round, sender, recipient = envelope.slot
    if not _write(_STORE_SQL, room_id, *envelope.slot, data):
        stored = Message.objects.get(
            room_id=room_id, type=kind, round=round, sender=sender, recipient=recipient
        )
        if bytes(stored.envelope) != data:
            raise RelayError(
                409,
                "slot_taken",
                "a different message was already sent in this slot; use a new room for each ceremony",
            )
    elif not _write(_COUNT_BYTES_SQL, room_id, len(data), app_settings.ROOM_BYTES - len(data)):
        # The update also finds no row if the room was closed after this request had read its roster.
        _read_roster(room_id)
        raise RelayError(413, "room_overflows", "the messages in the room would exceed its size limit")

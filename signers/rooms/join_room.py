"""Joining a room, and checking that its parties are the ones that the caller listed."""

import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from mpc.errors import MPCError, ProtocolAbort
from signers.errors import NodeError
from signers.rooms.errors import WRONG_ROSTER, CeremonyFailed
from signers.rooms.party import RoomParty
from signers.rooms.relay_client import Relay, RoomConnection
from signers.rooms.room_channel import RoomChannel
from signers.rooms.session_params import RoomSessionParams

# A check of another party's hello, which gets the session ID, the party's ID and its notes.
NotesCheck = Callable[[bytes, str, bytes], None]


@dataclass(frozen=True)
class RoomJoinParams:
    """The relay and room in which a ceremony runs.

    `timeout_s` is the timeout for the whole ceremony. `binding` is extra data that all parties must agree on
    (see `RoomSessionParams`). `before_send` is passed to `RoomConnection`. `check_notes` can end a dealing
    before this party deals.
    """

    relay: Relay
    room_id: str
    timeout_s: float = 60.0
    binding: bytes = b""
    before_send: Callable[[], None] | None = None
    check_notes: NotesCheck | None = None


class JoinedRoom:
    """One party's connection to a full room, with the session parameters that all its parties share."""

    def __init__(
        self, connection: RoomConnection, params: RoomSessionParams, check_notes: NotesCheck | None = None
    ) -> None:
        self.connection, self.params, self.check_notes = connection, params, check_notes

    @classmethod
    def join(
        cls,
        join_params: RoomJoinParams,
        party: RoomParty,
        *,
        domain: str,
        role: str,
        party_ids: Iterable[str] | None = None,
    ) -> JoinedRoom:
        """Join a room and wait until it is full.

        `party_ids` lists the expected parties, and may omit this party's own ID. Raises CeremonyFailed
        `wrong_roster` if the room has different parties, or the errors of `RoomConnection.join`.
        """
        deadline = time.monotonic() + join_params.timeout_s
        connection = RoomConnection(
            join_params.relay, join_params.room_id, party, deadline, join_params.before_send
        )
        roster = connection.join()
        params = RoomSessionParams(domain, role, join_params.room_id, roster, join_params.binding)
        room = cls(connection, params, join_params.check_notes)
        if party_ids is not None and {*party_ids, party.name} != set(roster):
            error = CeremonyFailed(
                WRONG_ROSTER, "the parties in the room are not the parties listed in the request"
            )
            # The parties cannot agree on any session. An abort for a placeholder session shows the others
            # that this party disagrees.
            room.open_channel(room.params.digest("none/1"), "none/1").send_abort(0, error)
            raise error
        return room

    def open_channel(self, session_id: bytes, protocol: str, first_round: int = 0) -> RoomChannel:
        return RoomChannel(self.connection, self.params.roster, session_id, protocol, first_round)


def to_ceremony_failure(error: Exception, party_id_at: Callable[[int], str]) -> CeremonyFailed:
    """Convert the error that ended a session into a CeremonyFailed for the caller and the other parties.

    `party_id_at` maps a participant's index in the session to its party ID. Unexpected errors are raised
    again.
    """
    if isinstance(error, CeremonyFailed):
        return error
    if isinstance(error, ProtocolAbort):
        return CeremonyFailed(error.code, error.detail, party_id_at(error.index) if error.index else "")
    if isinstance(error, NodeError | MPCError):
        return CeremonyFailed(error.code, str(error))
    raise error

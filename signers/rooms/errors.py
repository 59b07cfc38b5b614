"""The exception and error codes for ceremonies that fail in a room."""

from signers.errors import NodeError

# The error codes of this package. Codes from `mpc.errors` and from the relay (docs/reference/vertex-api.md)
# are passed through unchanged.
TIMED_OUT = "timed_out"
PEER_LEFT = "peer_left"
DISAGREEMENT = "disagreement"
WRONG_ROSTER = "wrong_roster"
RELAY_CHEATS = "relay_cheats"
# The relay returns this code when it no longer has the room.
UNKNOWN_ROOM = "unknown_room"


class CeremonyFailed(NodeError):
    """A failure of a ceremony in a room, with a stable `code`.

    `blamed` is the ID of the party at fault, or "" if no party can be identified. It reflects what this party
    observed and is not a proof.
    """

    def __init__(self, code: str, message: str, blamed: str = "") -> None:
        super().__init__(code, message)
        self.blamed = blamed

"""The digest that binds a protocol session to its room and its purpose."""

from collections.abc import Sequence

from mpc.encoding import tagged_hash
from mpc.session import SessionContext


def session_digest(
    *, domain: str, role: str, protocol: str, room_id: str, roster: Sequence[str], binding: bytes
) -> bytes:
    """Return the 32-byte digest that a session in a room uses in place of an intent's digest (R2, R20).

    `room_id` comes from the relay, so security does not depend on it being fresh. `roster` holds the sorted
    ids of all parties. `binding` is any other data on which the parties have agreed.
    """
    parts = (domain, role, protocol, room_id, *roster)
    return tagged_hash("quorate/room-session/v1", binding, *(part.encode() for part in parts))


def is_bound_to_room(context: SessionContext, *, room_id: str, binding: bytes) -> bool:
    """Return whether the session with this `context` was bound to this room and this `binding`."""
    digest = session_digest(
        domain=context.domain,
        role=context.role,
        protocol=context.protocol,
        room_id=room_id,
        roster=[member.node_id for member in context.participants],
        binding=binding,
    )
    return context.digest == digest

"""Signing in a room. The session exists only in memory, so its nonces cannot outlive it (R23)."""

from collections.abc import Callable

from mpc import schemes
from mpc.errors import MPCError
from mpc.protocol import BROADCAST, Outgoing
from mpc.signing import SIGN_ECDSA, SIGN_ECDSA_1, Signature, SigningItem
from signers.coordinator.transport import TransportError
from signers.rooms.errors import CeremonyFailed
from signers.rooms.join_room import JoinedRoom, RoomJoinParams, to_ceremony_failure
from signers.rooms.key_store import RoomKey, RoomKeyStore

# Parties that run release 0.1 know only the first ECDSA version, and start it in round 0 of the room. The
# second version therefore starts in a later round.
_FIRST_ROUND = {SIGN_ECDSA: 16}
_PREVIOUS_VERSION = {SIGN_ECDSA: SIGN_ECDSA_1}


class _OlderPartyFound(Exception):
    """A signal that another party in the room has started the previous version of the protocol."""


def sign(
    keys: RoomKeyStore,
    key: RoomKey,
    join_params: RoomJoinParams,
    protocol: str,
    items: tuple[SigningItem, ...],
    *,
    allow_older: bool = True,
) -> tuple[Signature, ...]:
    """Sign `items` with everybody in the room, and return one verified signature per item.

    At least t holders must be present. `protocol` is a key of `mpc.signing.SCHEMES`. If a party knows only
    the previous version of the protocol, that version is used if `allow_older` is true. Raises NodeError
    `no_share`, or CeremonyFailed.
    """
    room = JoinedRoom.join(join_params, keys.load_party(key), domain=keys.domain, role=key.role)
    if protocol not in _PREVIOUS_VERSION:
        return _run_signing_session(keys, key, room, protocol, items)
    older = _PREVIOUS_VERSION[protocol]
    context = room.params.signing_context(keys.load_share(key).statement, older, items)
    older_channel = room.open_channel(context.session_id(), older)

    def look_for_older_parties() -> None:
        try:
            started = older_channel.has_peer_started()
        except TransportError:
            return  # The next poll reports the relay's failure.
        if started and not allow_older:
            raise CeremonyFailed("old_protocol", f"{older} is not allowed: upgrade the other party")
        if started:
            raise _OlderPartyFound

    try:
        return _run_signing_session(keys, key, room, protocol, items, look_for_older_parties)
    except _OlderPartyFound:
        return _run_signing_session(keys, key, room, older, items)


def _run_signing_session(
    keys: RoomKeyStore,
    key: RoomKey,
    room: JoinedRoom,
    protocol: str,
    items: tuple[SigningItem, ...],
    on_poll: Callable[[], None] | None = None,
) -> tuple[Signature, ...]:
    """Run one signing session. `on_poll` is passed to `RoomChannel.exchange` in the first round only."""
    share, roster = keys.load_share(key), room.params.roster
    context = room.params.signing_context(share.statement, protocol, items)
    channel = room.open_channel(context.session_id(), protocol, _FIRST_ROUND.get(protocol, 0))
    index_of = {roster.index(signer.node_id) + 1: signer.index for signer in context.signers}
    position_of = {index: position for position, index in index_of.items()} | {BROADCAST: BROADCAST}

    def by_position(outgoing: tuple[Outgoing, ...]) -> dict[int, bytes]:
        return {position_of[message.to]: message.body for message in outgoing}

    round = 0
    try:
        keys.bans.check(context)
        pairs = keys.load_pairs(key) if context.paired else None
        machine, step = schemes.start(context, share.index, share, keys.load_party(key).sign, pairs=pairs)
        while not machine.finished:
            round = machine.round
            sealed = channel.seal(round, by_position(step.outgoing))
            bodies = channel.exchange(round, sealed, None if round else on_poll)
            received = {index_of[position]: body for position, body in bodies.items()}
            step = keys.bans.receive(context, machine, received)  # R31
    except (CeremonyFailed, MPCError) as error:
        failure = to_ceremony_failure(error, lambda index: roster[position_of[index] - 1])
        channel.send_abort(round, failure)
        raise failure from None
    return step.signatures

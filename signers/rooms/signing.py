"""Signing in a room. The session exists only in memory, so its nonces cannot outlive it (R23)."""

from mpc import schemes
from mpc.errors import MPCError
from mpc.protocol import BROADCAST, Outgoing
from mpc.signing import SIGN_ECDSA, Signature, SigningItem
from signers.rooms.errors import CeremonyFailed
from signers.rooms.join_room import JoinedRoom, RoomJoinParams, to_ceremony_failure
from signers.rooms.key_store import RoomKey, RoomKeyStore

# Released browser wallets begin ECDSA at this round of a room.
_FIRST_ROUND = {SIGN_ECDSA: 16}


def sign(
    keys: RoomKeyStore,
    key: RoomKey,
    join_params: RoomJoinParams,
    protocol: str,
    items: tuple[SigningItem, ...],
) -> tuple[Signature, ...]:
    """Sign `items` with everybody in the room, and return one verified signature per item.

    At least t holders must be present. `protocol` is a key of `mpc.signing.SCHEMES`. Raises NodeError
    `no_share`, or CeremonyFailed.
    """
    room = JoinedRoom.join(join_params, keys.load_party(key), domain=keys.domain, role=key.role)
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
            bodies = channel.exchange(round, sealed)
            received = {index_of[position]: body for position, body in bodies.items()}
            step = keys.bans.receive(context, machine, received)  # R31
    except (CeremonyFailed, MPCError) as error:
        failure = to_ceremony_failure(error, lambda index: roster[position_of[index] - 1])
        channel.send_abort(round, failure)
        raise failure from None
    return step.signatures

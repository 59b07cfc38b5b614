"""Key export in a room: t holders encrypt their shares for one holder, who alone learns the keys (R19)."""

import secrets

from mpc.encoding import encode_fields
from mpc.errors import MPCError
from mpc.export import ExportContext, seal_shares
from mpc.protocol import BROADCAST
from mpc.xprv import ExtendedPrivateKey
from signers.rooms.errors import WRONG_ROSTER, CeremonyFailed
from signers.rooms.join_room import JoinedRoom, RoomJoinParams, to_ceremony_failure
from signers.rooms.key_store import RoomKey, RoomKeyStore
from wire.codec.fields import WireError
from wire.wallets.room import parse_party_id

_PROTOCOL = "export/1"


def export_private_keys(
    keys: RoomKeyStore,
    key: RoomKey,
    join_params: RoomJoinParams,
    recipient: str,
    *,
    recipient_first: bool = False,
) -> tuple[ExtendedPrivateKey, ...]:
    """Run an export, and return the root private keys if this party's ID is `recipient`.

    All other parties get an empty tuple. The key is permanently marked as exported before anything is sent.
    With `recipient_first`, nothing is sent until the recipient has signed a message of this export, because
    the list of parties is only the relay's claim. Raises NodeError `no_share`, or CeremonyFailed.
    """
    share, party = keys.load_share(key), keys.load_party(key)
    try:
        _, sealing_key = parse_party_id(recipient, "export_to")
    except WireError as error:
        raise CeremonyFailed("bad_party_id", str(error)) from None
    room = JoinedRoom.join(join_params, party, domain=keys.domain, role=key.role)
    roster = room.params.roster
    index_of = room.params.holder_indices(share.statement)
    if recipient not in roster:
        raise CeremonyFailed(WRONG_ROSTER, "the party that receives the private key must be in the room")
    certificate_hash = share.statement.certificate_hash()
    digest = room.params.digest(encode_fields(_PROTOCOL, certificate_hash, recipient.encode()).hex())
    context = ExportContext(
        keys.domain, digest, certificate_hash, sealing_key, share.statement.context.curves
    )
    channel = room.open_channel(digest, _PROTOCOL)
    try:
        if recipient_first and party.name != recipient:
            channel.exchange(0, (), senders=(recipient,))
        keys.mark_exported(key)
        sealed = seal_shares(context, share, secrets.token_bytes(32))
        bodies = channel.exchange(0, channel.seal(0, {BROADCAST: sealed}))
        if party.name != recipient:
            return ()
        shares = {index_of[roster[position - 1]]: body for position, body in bodies.items()}
        return party.open_export(context, share.statement, {**shares, share.index: sealed})
    except (CeremonyFailed, MPCError) as error:
        names = {index: name for name, index in index_of.items()}
        failure = to_ceremony_failure(error, names.__getitem__)
        channel.send_abort(0, failure)
        raise failure from None

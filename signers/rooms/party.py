"""The identity of a party in a room: an Ed25519 and an X25519 key, generated for one threshold key."""

from collections.abc import Mapping

from nacl.public import PrivateKey
from nacl.signing import SigningKey

from mpc.certificate import Statement
from mpc.export import ExportContext, open_export
from mpc.sealing import unseal_for_all
from mpc.xprv import ExtendedPrivateKey
from wire.wallets.room import make_ticket, party_id

SECRET_SIZE = 64


class RoomParty:
    """A party with its private keys. `name` is its public party ID (see `wire.wallets.room.party_id`)."""

    def __init__(self, secret: bytes) -> None:
        if len(secret) != SECRET_SIZE:
            raise ValueError("a party's secret must consist of two keys of 32 bytes each")
        self.secret = secret
        self._signing_key = SigningKey(secret[:32])
        self._encryption_key = secret[32:]
        encryption_key = PrivateKey(self._encryption_key).public_key.encode()
        self.name = party_id(self._signing_key.verify_key.encode(), encryption_key)

    def __repr__(self) -> str:
        return f"Party({self.name})"

    @classmethod
    def generate(cls) -> RoomParty:
        return cls(SigningKey.generate().encode() + PrivateKey.generate().encode())

    def sign(self, message: bytes) -> bytes:
        """Return the 64-byte Ed25519 signature of `message`."""
        return self._signing_key.sign(message).signature

    def ticket(self, room_id: str) -> bytes:
        """Return the signed ticket that admits this party to a room."""
        return make_ticket(self.sign, room_id)

    def open_export(
        self, context: ExportContext, statement: Statement, sealed: Mapping[int, bytes]
    ) -> tuple[ExtendedPrivateKey, ...]:
        """Decrypt exported shares and return the private keys. See `mpc.export.open_export`."""
        return open_export(context, statement, self._encryption_key, sealed)

    def unseal(self, sealed: bytes, position: int, count: int, context: bytes) -> bytes:
        """Decrypt a message for this party (see `mpc.sealing.unseal_for_all`). Raises DecryptionFailed."""
        return unseal_for_all(sealed, position, count, self._encryption_key, context)

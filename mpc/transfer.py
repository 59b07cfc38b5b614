"""The session and roles of an oblivious transfer (OT), to which all hashes of the OT layers are bound."""

import hashlib
from typing import NamedTuple

from mpc.encoding import encode_fields, encode_first, tagged_hash


class OtContext(NamedTuple):
    """One direction of oblivious transfer between two participants.

    `session` is a 32-byte session id. `sender` and `receiver` are the indices of the two OT parties. An OT
    extension has the opposite roles to its base transfers.
    """

    session: bytes
    sender: int
    receiver: int

    def hash(self, tag: str, *fields: bytes) -> bytes:
        """Return a 32-byte tagged hash of `fields` that is bound to the session and both roles."""
        return tagged_hash(tag, *self._identity, *fields)

    def uniform(self, tag: str, *fields: bytes) -> bytes:
        """Return a 64-byte tagged hash of `fields` that is bound to the session and both roles."""
        return hashlib.sha512(encode_fields(tag, *self._identity, *fields)).digest()

    def first(self, tag: str, more: int) -> bytes:
        """Return the encoded input of `hash` and `uniform` that precedes `more` further fields.

        See `mpc.encoding.encode_first`.
        """
        return encode_first(tag, len(self._identity) + more, *self._identity)

    @property
    def _identity(self) -> tuple[bytes, bytes, bytes]:
        return self.session, self.sender.to_bytes(2, "big"), self.receiver.to_bytes(2, "big")

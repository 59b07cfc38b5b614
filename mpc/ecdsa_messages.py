"""The messages of the three ECDSA signing rounds, and their parsers.

Parsing checks layout and sizes. It raises `MalformedMessage`, which does not ban the sender.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from mpc.certificate import SIGNATURE_SIZE, is_signed
from mpc.curves import SCALAR_SIZE, SECP256K1, Point
from mpc.encoding import HASH_SIZE, Reader, parse_record, tagged_hash
from mpc.errors import EncodingError, MalformedMessage
from mpc.ot_extension import request_size
from mpc.signing import SigningContext
from mpc.vole import PRODUCT_SIZE, TRANSFERS

ROUND_REQUEST, ROUND_MULTIPLY, ROUND_FINISH = range(3)
NONCE_SIZE = SALT_SIZE = 32
ANNOUNCEMENT_SIZE = NONCE_SIZE + SECP256K1.point_size + HASH_SIZE
SIGNED_SIZE = ANNOUNCEMENT_SIZE + SIGNATURE_SIZE


class Announcement(NamedTuple):
    """The part of a signer's round 0 message that is the same for all recipients.

    `nonce` has 32 fresh bytes. `ephemeral` is the point for a Diffie-Hellman exchange with each other signer.
    `commitment` commits to the nonce points. `signature` is made with the signer's identity key.
    """

    nonce: bytes
    ephemeral: Point
    commitment: bytes
    signature: bytes

    def encode(self) -> bytes:
        """Encode the announcement without its signature."""
        return self.nonce + self.ephemeral.encoded + self.commitment


class OtRequest(NamedTuple):
    """The round 0 message to each other signer. `transfers` is the receiver's OT extension message."""

    announcement: Announcement
    transfers: bytes

    def encode(self) -> bytes:
        return self.announcement.encode() + self.announcement.signature + self.transfers


@dataclass(frozen=True)
class Factor:
    """One item's part of a round 1 message, with the names of DKLs23.

    `nonce_point` is R_i and `public_share` is pk_i. `gammas` are the points Gamma of both products. `psi` is
    the 32-byte difference of the masks. `product` is Alice's VOLE message.
    """

    nonce_point: Point
    public_share: Point
    gammas: tuple[Point, Point]
    psi: bytes
    product: bytes


class Multiplication(NamedTuple):
    """The round 1 message to each other signer.

    `echo` lists all signed announcements that the sender saw, including its own, in index order. `salt` opens
    the nonce commitment.
    """

    echo: bytes
    salt: bytes
    factors: tuple[Factor, ...]

    def encode(self) -> bytes:
        parts = [self.echo, self.salt]
        for factor in self.factors:
            points = (factor.nonce_point, factor.public_share, *factor.gammas)
            parts += [*(point.encoded for point in points), factor.psi, factor.product]
        return b"".join(parts)


class Partial(NamedTuple):
    """One item's partial signature in round 2.

    `nonce_point` is R. `w` and `u` are the signer's shares of the numerator and the denominator of s.
    """

    nonce_point: Point
    w: bytes
    u: bytes

    def encode(self) -> bytes:
        return self.nonce_point.encoded + self.w + self.u


def parse_request(context: SigningContext, sender: int, body: bytes) -> OtRequest:
    """Parse a round 0 message and verify its announcement's signature. Raises `MalformedMessage`."""
    size = request_size(TRANSFERS * len(context.items))

    def read(reader: Reader) -> OtRequest:
        nonce, ephemeral = reader.fixed(NONCE_SIZE, "nonce"), _read_point(reader, "ephemeral")
        commitment = reader.fixed(HASH_SIZE, "commitment")
        signature = reader.fixed(SIGNATURE_SIZE, "signature")
        announcement = Announcement(nonce, ephemeral, commitment, signature)
        return OtRequest(announcement, reader.fixed(size, "transfers"))

    request = _parse(sender, body, read)
    announced = request.announcement
    if not is_announced(context, sender, announced.encode() + announced.signature):
        raise MalformedMessage(sender, "signature", "is not the sender's signature for this session")
    return request


def parse_multiplication(context: SigningContext, sender: int, body: bytes) -> Multiplication:
    """Parse the round 1 message of `sender`. Raises `MalformedMessage`."""
    echo_size = len(context.signers) * SIGNED_SIZE

    def read(reader: Reader) -> Multiplication:
        echo, salt = reader.fixed(echo_size, "echo"), reader.fixed(SALT_SIZE, "salt")
        return Multiplication(echo, salt, tuple(_read_factor(reader) for _ in context.items))

    return _parse(sender, body, read)


def announced_bytes(context: SigningContext, index: int, said: bytes) -> bytes:
    """Return the hash that signer `index` signs to bind the encoded announcement `said` to this session."""
    return tagged_hash("quorate/ecdsa-announcement/v1", context.session_id(), index.to_bytes(2, "big"), said)


def is_announced(context: SigningContext, index: int, signed: bytes) -> bool:
    """Return whether signer `index` has signed an announcement for this session.

    `signed` is the announcement followed by its signature, `SIGNED_SIZE` bytes in all.
    """
    message = announced_bytes(context, index, signed[:ANNOUNCEMENT_SIZE])
    return is_signed(context.verify_key(index), message, signed[ANNOUNCEMENT_SIZE:])


def proves_two_announcements(context: SigningContext, index: int, signed: Sequence[bytes]) -> bool:
    """Return whether `signed` holds different announcements that signer `index` has all signed.

    Such announcements prove to anyone that the signer equivocated.
    """
    return (
        index in context.indices
        and len({announcement[:ANNOUNCEMENT_SIZE] for announcement in signed}) > 1
        and all(
            len(announcement) == SIGNED_SIZE and is_announced(context, index, announcement)
            for announcement in signed
        )
    )


def parse_partials(sender: int, body: bytes, items: int) -> tuple[Partial, ...]:
    """Parse a round 2 message with one partial signature for each item. Raises `MalformedMessage`."""

    def read(reader: Reader) -> tuple[Partial, ...]:
        return tuple(
            Partial(_read_point(reader, "nonce_point"), _read_scalar(reader, "w"), _read_scalar(reader, "u"))
            for _ in range(items)
        )

    return _parse(sender, body, read)


def _read_factor(reader: Reader) -> Factor:
    nonce_point, public_share = _read_point(reader, "nonce_point"), _read_point(reader, "public_share")
    gammas = _read_point(reader, "gammas"), _read_point(reader, "gammas")
    return Factor(
        nonce_point, public_share, gammas, _read_scalar(reader, "psi"), reader.fixed(PRODUCT_SIZE, "product")
    )


def _read_point(reader: Reader, field: str) -> Point:
    return SECP256K1.parse_point(reader.fixed(SECP256K1.point_size, field))


def _read_scalar(reader: Reader, field: str) -> bytes:
    return SECP256K1.parse_scalar(reader.fixed(SCALAR_SIZE, field))


def _parse[T](sender: int, body: bytes, read: Callable[[Reader], T]) -> T:
    try:
        return parse_record(body, len(body), read)
    except EncodingError as error:
        raise MalformedMessage(sender, error.field, error.detail) from None

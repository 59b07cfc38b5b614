"""The broadcast messages of a dealing's four rounds, with their encoding and parsing.

Each message begins with the echo T_r, the hash of all earlier rounds (R22). Its layout depends on
the context and the sender: only dealers send commitments, only receivers send session keys, and a constant
term that a certificate pins needs neither proof nor entropy. Parsing checks only layout and sizes;
`mpc.dealing_checks` verifies the values. All parsers raise `MalformedMessage`. A commitment of the wrong
length has its own error code, because it is the known attack that raises the threshold.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from mpc import share_proof
from mpc.base_ot import OFFER_SIZE, POINT_SIZE
from mpc.certificate import SIGNATURE_SIZE
from mpc.curves import SCALAR_SIZE, Point, curve_named
from mpc.encoding import HASH_SIZE, Reader, Writer, parse_record
from mpc.errors import EncodingError, FaultyParticipant, MalformedMessage
from mpc.pop import proof_size
from mpc.sealing import KEY_SIZE, OVERHEAD
from mpc.session import MAX_PAIRED, PairSetup, SessionContext

VERSION = 1
ROUND_HELLO, ROUND_DEAL, ROUND_PREPARED, ROUND_ACTIVATED = range(4)
MAX_NOTES = 64 * 1024
# A message must fit into an envelope, whose body has at most 3 MiB (docs/specification/protocol.md, 4).
MAX_BODY = (MAX_PAIRED - 1) * OFFER_SIZE + MAX_NOTES + 64 * 1024
NONCE_SIZE = ENTROPY_SIZE = SALT_SIZE = 32

_PREPARED, _COMPLAINT, _PROVED = 1, 2, 3


@dataclass(frozen=True)
class Hello:
    """The message of round 0.

    `commitment` is a dealer's hash commitment to its deal. `session_keys` are a receiver's X25519 public keys
    for the other dealers, in index order (R22). Each is empty if the sender lacks that role. `notes` belongs
    to the application.
    """

    echo: bytes
    nonce: bytes
    commitment: bytes
    session_keys: tuple[bytes, ...]
    notes: bytes
    pair_setup: bytes

    def encode(self) -> bytes:
        writer = Writer().fixed(self.echo, HASH_SIZE).u8(VERSION).fixed(self.nonce, NONCE_SIZE)
        writer.fixed(self.commitment, len(self.commitment))
        writer.vector(self.session_keys, len(self.session_keys), KEY_SIZE).variable(
            self.notes, MAX_NOTES, "notes"
        )
        return writer.fixed(self.pair_setup, len(self.pair_setup)).done()


@dataclass(frozen=True)
class CurveDeal:
    """One curve's part of a deal.

    `commitment` is the Feldman commitment: t points, constant term first. `proof` is the proof of possession
    of the constant term, and is empty in a reshare.
    """

    commitment: tuple[Point, ...]
    proof: bytes = b""


@dataclass(frozen=True)
class Deal:
    """The message of round 1.

    `entropy` contributes to the chain codes and is empty in a reshare. `salt` makes the round 0 commitment
    hiding. `curves` has one part for each curve. `sealed_shares` are the encrypted shares for the other
    receivers, in index order. All four are empty if the sender is not a dealer.
    """

    echo: bytes
    pair_setup: bytes
    entropy: bytes = b""
    salt: bytes = b""
    curves: tuple[CurveDeal, ...] = ()
    sealed_shares: tuple[bytes, ...] = ()

    def encode(self) -> bytes:
        parts = [self.entropy, self.salt]
        for curve_deal in self.curves:
            parts.append(len(curve_deal.commitment).to_bytes(2, "big"))
            parts += [point.encoded for point in curve_deal.commitment]
            parts.append(curve_deal.proof)
        writer = Writer().fixed(self.echo, HASH_SIZE)
        for part in (*parts, *self.sealed_shares):
            writer.fixed(part, len(part))
        return writer.fixed(self.pair_setup, len(self.pair_setup)).done()


@dataclass(frozen=True)
class Prepared:
    """The normal message of round 2, which confirms that the sender has stored its pending share (R25).

    `proof` is a dealer's share proof, if the application asks for one. The application also verifies it.
    """

    echo: bytes
    signature: bytes
    proof: bytes = b""

    def encode(self) -> bytes:
        writer = Writer().fixed(self.echo, HASH_SIZE).u8(_PROVED if self.proof else _PREPARED)
        writer.fixed(self.signature, SIGNATURE_SIZE)
        return (writer.variable(self.proof, share_proof.MAX_SIZE, "proof") if self.proof else writer).done()


@dataclass(frozen=True)
class Complaint:
    """The round 2 message that accuses a dealer of an invalid share.

    Anyone can check the complaint by decrypting the share from `accused` with `revealed_key` (R22).
    """

    echo: bytes
    accused: int
    revealed_key: bytes

    def encode(self) -> bytes:
        writer = Writer().fixed(self.echo, HASH_SIZE).u8(_COMPLAINT).u16(self.accused, "accused")
        return writer.fixed(self.revealed_key, KEY_SIZE).done()


@dataclass(frozen=True)
class Activated:
    """The message of round 3, which confirms that the sender holds all prepared signatures (R25).

    `proof` is a receiver's proof of its new share, if the application asks for one and verifies it.
    """

    echo: bytes
    signature: bytes
    proof: bytes = b""

    def encode(self) -> bytes:
        writer = Writer().fixed(self.echo, HASH_SIZE).fixed(self.signature, SIGNATURE_SIZE)
        return (writer.variable(self.proof, share_proof.MAX_SIZE, "proof") if self.proof else writer).done()


def parse_hello(context: SessionContext, sender: int, body: bytes) -> Hello:
    """Parse the round 0 message of `sender`. Raises `MalformedMessage`."""

    def read(reader: Reader) -> Hello:
        echo = reader.fixed(HASH_SIZE, "echo")
        if reader.u8("version") != VERSION:
            raise EncodingError("version", "is not supported")
        nonce = reader.fixed(NONCE_SIZE, "nonce")
        deals, receives = sender in context.dealer_indices, sender in context.receiver_indices
        commitment = reader.fixed(HASH_SIZE if deals else 0, "commitment")
        count = len(context.other_dealers(sender)) if receives else 0
        keys = reader.vector(count, KEY_SIZE, "session_keys")
        notes = reader.variable(MAX_NOTES, "notes")
        return Hello(
            echo, nonce, commitment, keys, notes, _read_pair_setup(reader, context, sender, POINT_SIZE)
        )

    return _parse(sender, body, read)


def parse_deal(context: SessionContext, sender: int, body: bytes) -> Deal:
    """Parse the round 1 message of `sender`.

    Raises `MalformedMessage`, or `FaultyParticipant` with the code "commitment_length" or "invalid_point".
    """

    def read(reader: Reader) -> Deal:
        echo = reader.fixed(HASH_SIZE, "echo")
        offers = OFFER_SIZE * len(context.other_receivers(sender))
        if sender not in context.dealer_indices:
            return Deal(echo, _read_pair_setup(reader, context, sender, offers))
        entropy = reader.fixed(0 if context.has_source else ENTROPY_SIZE, "entropy")
        salt = reader.fixed(SALT_SIZE, "salt")
        curves = tuple(_read_curve_deal(reader, context, sender, name) for name in context.curves)
        count, size = len(context.other_receivers(sender)), OVERHEAD + SCALAR_SIZE * len(context.curves)
        sealed = reader.vector(count, size, "sealed_shares")
        setup = _read_pair_setup(reader, context, sender, offers)
        return Deal(echo, setup, entropy, salt, curves, sealed)

    return _parse(sender, body, read)


def parse_prepared(context: SessionContext, sender: int, body: bytes) -> Prepared | Complaint:
    """Parse the round 2 message of `sender`, a signature or a complaint. Raises `MalformedMessage`."""

    def read(reader: Reader) -> Prepared | Complaint:
        echo, kind = reader.fixed(HASH_SIZE, "echo"), reader.u8("kind")
        if kind == _PREPARED:
            return Prepared(echo, reader.fixed(SIGNATURE_SIZE, "signature"))
        if kind == _PROVED and context.has_source and sender in context.dealer_indices:
            signature = reader.fixed(SIGNATURE_SIZE, "signature")
            if proof := reader.variable(share_proof.MAX_SIZE, "proof"):
                return Prepared(echo, signature, proof)
        if kind != _COMPLAINT:
            raise EncodingError("kind", "is not a known message kind")
        accused = reader.u16("accused")
        if sender not in context.receiver_indices or accused not in context.other_dealers(sender):
            raise EncodingError("accused", "is not another dealer, or the accuser does not receive a share")
        return Complaint(echo, accused, reader.fixed(KEY_SIZE, "revealed_key"))

    return _parse(sender, body, read)


def collect_dealer_proofs(context: SessionContext, bodies: Mapping[int, bytes]) -> tuple[bytes, ...]:
    """Return the proofs in the bodies of round 2, in the order of `context.dealers`. Some may be empty."""
    messages = (parse_prepared(context, each.index, bodies[each.index]) for each in context.dealers)
    return tuple(each.proof if isinstance(each, Prepared) else b"" for each in messages)


def parse_activated(context: SessionContext, sender: int, body: bytes) -> Activated:
    """Parse the round 3 message of `sender`. Raises `MalformedMessage`."""

    def read(reader: Reader) -> Activated:
        echo, signature = reader.fixed(HASH_SIZE, "echo"), reader.fixed(SIGNATURE_SIZE, "signature")
        may_prove = context.has_source and sender in context.receiver_indices
        if not may_prove or len(body) == HASH_SIZE + SIGNATURE_SIZE:
            return Activated(echo, signature)
        if proof := reader.variable(share_proof.MAX_SIZE, "proof"):
            return Activated(echo, signature, proof)
        raise EncodingError("proof", "is empty")

    return _parse(sender, body, read)


def collect_share_proofs(
    context: SessionContext, prepared: Mapping[int, bytes], activated: Mapping[int, bytes]
) -> tuple[bytes, ...]:
    """Return the dealers' proofs and then the receivers' proofs, from the bodies of rounds 2 and 3."""
    received = (parse_activated(context, each, activated[each]).proof for each in context.receiver_indices)
    return (*collect_dealer_proofs(context, prepared), *received)


def session_key_for(context: SessionContext, hello: Hello, receiver: int, dealer: int) -> bytes:
    """Return the public key in the hello of `receiver` to which `dealer` encrypts its shares."""
    return hello.session_keys[context.other_dealers(receiver).index(dealer)]


def sealed_share_for(context: SessionContext, deal: Deal, dealer: int, receiver: int) -> bytes:
    """Return the encrypted shares for `receiver` from the deal of `dealer`."""
    return deal.sealed_shares[context.other_receivers(dealer).index(receiver)]


def _parse[T](sender: int, body: bytes, read: Callable[[Reader], T]) -> T:
    try:
        return parse_record(body, MAX_BODY, read)
    except EncodingError as error:
        raise MalformedMessage(sender, error.field, error.detail) from None


def _read_curve_deal(reader: Reader, context: SessionContext, sender: int, name: str) -> CurveDeal:
    curve, count, threshold = curve_named(name), reader.u16("commitment"), context.threshold
    # Exactly t points are required, and this is checked before any loop. One more point would raise the
    # threshold, and an empty commitment would pass every check.
    if count != threshold:
        raise FaultyParticipant(
            sender, "commitment_length", f"{name}: the commitment has {count} points instead of {threshold}"
        )
    encoded = reader.vector(count, curve.point_size, "commitment")
    try:
        commitment = tuple(curve.parse_point(point) for point in encoded)
    except EncodingError as error:
        raise FaultyParticipant(sender, "invalid_point", f"{name}: commitment: {error.detail}") from None
    return CurveDeal(commitment, reader.fixed(0 if context.has_source else proof_size(curve), "proof"))


def _read_pair_setup(reader: Reader, context: SessionContext, sender: int, size: int) -> bytes:
    used = context.pair_setup is PairSetup.BASE_OT and sender in context.receiver_indices
    return reader.fixed(size if used else 0, "pair_setup")

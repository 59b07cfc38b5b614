"""Share set certificates: the public result of a dealing and the signatures that make it usable (R25).

The statement records which keys were shared, by whom and for whom. Every participant signs it twice:
`prepared` when it has stored its pending share, and `activated` when it holds all prepared signatures. All
signatures of both kinds form the final certificate, which can convince a participant that missed the end of
the ceremony. Nothing in this module is secret.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property

import nacl.bindings as sodium
from nacl.exceptions import CryptoError

from mpc.curves import curve_named
from mpc.encoding import HASH_SIZE, Reader, Writer, parse_record, tagged_hash
from mpc.errors import EncodingError, InvalidCertificate, PointAtInfinity
from mpc.polynomial import has_exact_degree, interpolate_point
from mpc.session import MAX_CONTEXT_BYTES, MAX_PARTICIPANTS, SessionContext, read_context
from mpc.xpub import ExtendedPublicKey

SIGNATURE_SIZE = 64
MAX_STATEMENT_BYTES = 2 * MAX_CONTEXT_BYTES
MAX_CERTIFICATE_BYTES = MAX_STATEMENT_BYTES + 2 * SIGNATURE_SIZE * MAX_PARTICIPANTS + 64


@dataclass(frozen=True)
class CurveResult:
    """The public result of a dealing on one curve.

    `root_key` and the receivers' `public_shares` are encoded points. `chain_code` has 32 bytes.
    """

    curve: str
    root_key: bytes
    public_shares: tuple[bytes, ...]
    chain_code: bytes


@dataclass(frozen=True)
class Statement:
    """The public result of a dealing, which all participants sign.

    `ssid` is the 32-byte sub-session id. `curves` has one result for each of `context.curves`, in that order.
    `pair_setup_hash` covers the messages that the receivers published for `mpc.pairs`.
    """

    context: SessionContext
    ssid: bytes
    curves: tuple[CurveResult, ...]
    pair_setup_hash: bytes

    def encode(self) -> bytes:
        writer = Writer().u8(1, "version").variable(self.context.encode(), MAX_CONTEXT_BYTES, "context")
        writer.fixed(self.ssid, HASH_SIZE, "ssid")
        for name, result in zip(self.context.curves, self.curves, strict=True):
            size = curve_named(name).point_size
            writer.fixed(result.root_key, size, "root_key")
            writer.vector(result.public_shares, self.context.receivers, size, "public_shares")
            writer.fixed(result.chain_code, HASH_SIZE, "chain_code")
        return writer.fixed(self.pair_setup_hash, HASH_SIZE, "pair_setup_hash").done()

    @classmethod
    def parse(cls, data: bytes) -> Statement:
        """Parse an encoded statement. Raises `EncodingError`. The points are validated only by `check`."""
        return parse_record(data, MAX_STATEMENT_BYTES, _read_statement)

    def hash(self) -> bytes:
        return self._hash

    @cached_property
    def _hash(self) -> bytes:
        return tagged_hash("quorate/statement/v1", self.encode())

    def certificate_hash(self) -> bytes:
        """Return the 32-byte identity of the share set, which covers the statement but not the signatures.

        A participant can produce many valid signatures of one message, because it chooses its own RFC 8032
        nonces. If the hash covered the signatures, one participant could leave all others with different
        trust anchors for the same key.
        """
        return tagged_hash("quorate/certificate/v1", self.hash())

    def result(self, curve: str) -> CurveResult:
        """Return the result for the named curve. Raises `InvalidCertificate` if the set lacks that curve."""
        for result in self.curves:
            if result.curve == curve:
                return result
        raise InvalidCertificate("curves", f"do not include {curve}")

    def root_extended_public_keys(self) -> dict[str, str]:
        """Return the encoded root extended public key of each curve, by curve name."""
        return {
            result.curve: ExtendedPublicKey(result.curve, result.root_key, result.chain_code).encode()
            for result in self.curves
        }

    def check(self) -> None:
        """Check that each curve's public shares are a sharing of its root key with exactly this threshold.

        Raises `InvalidCertificate`.
        """
        for result in self.curves:
            curve = curve_named(result.curve)
            try:
                root = curve.parse_point(result.root_key)
                shares = [curve.parse_point(share) for share in result.public_shares]
                # The root key is the value at 0, so the root key and the shares are values at consecutive
                # integers.
                if has_exact_degree(curve, [root, *shares], self.context.threshold):
                    continue
                # The check above needs no multiplication and also covers the root key. The interpolation
                # below only selects the error message.
                first = dict(enumerate(shares[: self.context.threshold], start=1))
                interpolated = interpolate_point(curve, first)
            except (EncodingError, PointAtInfinity) as error:
                raise InvalidCertificate("public_shares", str(error)) from None
            if interpolated != root:
                raise InvalidCertificate(
                    "root_key", "does not match the key that is interpolated from the public shares"
                )
            raise InvalidCertificate("public_shares", "are not a valid sharing with this threshold")


@dataclass(frozen=True)
class Certificate:
    """A statement with both Ed25519 signatures (64 bytes each) of every participant, in index order."""

    statement: Statement
    prepared: tuple[bytes, ...]
    activated: tuple[bytes, ...]

    def encode(self) -> bytes:
        size = self.statement.context.size
        writer = Writer().u8(1, "version").variable(self.statement.encode(), MAX_STATEMENT_BYTES, "statement")
        writer.vector(self.prepared, size, SIGNATURE_SIZE, "prepared")
        return writer.vector(self.activated, size, SIGNATURE_SIZE, "activated").done()

    @classmethod
    def parse(cls, data: bytes) -> Certificate:
        """Parse an encoded certificate. Raises `EncodingError`. Call `verify` before trusting the result."""
        return parse_record(data, MAX_CERTIFICATE_BYTES, _read_certificate)

    def hash(self) -> bytes:
        """Return the identity of the share set (see `Statement.certificate_hash`)."""
        return self.statement.certificate_hash()

    def verify(self) -> None:
        """Verify every signature and the statement's public shares. Raises `InvalidCertificate`.

        The verification keys come from the statement itself, so the caller must compare
        `statement.context.manifest_hash` with the manifest that it has pinned.
        """
        context = self.statement.context
        if len(self.prepared) != context.size or len(self.activated) != context.size:
            raise InvalidCertificate(
                "signatures", "every participant must provide one prepared and one activated signature"
            )
        _check_signatures("prepared", context, prepared_message(self.statement), self.prepared)
        activated = activated_message(self.statement, self.prepared)
        _check_signatures("activated", context, activated, self.activated)
        self.statement.check()


def prepared_message(statement: Statement) -> bytes:
    """Return the message that a participant signs once its pending share is stored durably (R25)."""
    return tagged_hash("quorate/prepared/v1", statement.hash())


def activated_message(statement: Statement, prepared: Sequence[bytes]) -> bytes:
    """Return the message that a participant signs once it holds all n prepared signatures (R25)."""
    signatures = tagged_hash("quorate/prepared-signatures/v1", *prepared)
    return tagged_hash("quorate/activated/v1", statement.hash(), signatures)


def is_signed(verify_key: bytes, message: bytes, signature: bytes) -> bool:
    """Verify an Ed25519 signature with libsodium, which rejects small-order keys and non-canonical S."""
    if len(signature) != SIGNATURE_SIZE:
        return False
    try:
        sodium.crypto_sign_open(signature + message, verify_key)
    except CryptoError:
        return False
    return True


def _check_signatures(
    kind: str, context: SessionContext, message: bytes, signatures: Sequence[bytes]
) -> None:
    for index, signature in zip(context.indices, signatures, strict=True):
        if not is_signed(context.verify_key(index), message, signature):
            raise InvalidCertificate(kind, f"the signature of participant {index} is invalid")


def _read_statement(reader: Reader) -> Statement:
    _expect_version(reader, "statement")
    context = parse_record(reader.variable(MAX_CONTEXT_BYTES, "context"), MAX_CONTEXT_BYTES, read_context)
    ssid = reader.fixed(HASH_SIZE, "ssid")
    curves = []
    for name in context.curves:
        size = curve_named(name).point_size
        root_key = reader.fixed(size, "root_key")
        shares = reader.vector(context.receivers, size, "public_shares")
        curves.append(CurveResult(name, root_key, shares, reader.fixed(HASH_SIZE, "chain_code")))
    return Statement(context, ssid, tuple(curves), reader.fixed(HASH_SIZE, "pair_setup_hash"))


def _read_certificate(reader: Reader) -> Certificate:
    _expect_version(reader, "certificate")
    statement = Statement.parse(reader.variable(MAX_STATEMENT_BYTES, "statement"))
    size = statement.context.size
    prepared = reader.vector(size, SIGNATURE_SIZE, "prepared")
    return Certificate(statement, prepared, reader.vector(size, SIGNATURE_SIZE, "activated"))


def _expect_version(reader: Reader, record: str) -> None:
    if reader.u8("version") != 1:
        raise EncodingError(f"{record}.version", "is not supported")

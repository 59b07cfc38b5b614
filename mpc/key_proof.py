"""A threshold proof that the holders of a share set can still use its root keys.

The proof is one Schnorr signature for each curve, made by FROST (RFC 9591, section 5) with the challenge hash
of mpc.pop. No signing scheme uses that hash, so no Sign request yields a proof, whatever its message, path or
tweaks are. For the same reason a proof is not a valid signature on any chain.
"""

from collections.abc import Iterable, Mapping

from mpc import pop
from mpc.certificate import Statement
from mpc.curves import Curve, Point, curve_named
from mpc.encoding import tagged_hash
from mpc.errors import EncodingError, MalformedMessage, PointAtInfinity, UnknownFault
from mpc.frost_items import FrostItem, FrostSession
from mpc.polynomial import lagrange_coefficient
from mpc.signing import SigningContext, spend_nonce

# Dealers prove possession under their index, which starts at 1. Index 0 stands for the whole group.
_GROUP = 0


def is_valid(digest: bytes, root_keys: Iterable[tuple[str, bytes]], proof: bytes) -> bool:
    """Return whether `proof` holds one valid part for each (curve name, root key), bound to `digest`."""
    rest = proof
    for name, root_key in root_keys:
        curve = curve_named(name)
        part, rest = rest[: pop.proof_size(curve)], rest[pop.proof_size(curve) :]
        try:
            root = curve.parse_point(root_key)
        except EncodingError:
            return False
        if not pop.is_valid(curve, _proof_context(digest), _GROUP, root, part):
            return False
    return bool(proof) and not rest


def items(context: SigningContext, statement: Statement) -> tuple[FrostItem, ...]:
    """Return one FROST item for each curve of the share set."""
    return tuple(_KeyProofItem(context, statement, curve_named(name)) for name in statement.context.curves)


def _proof_context(digest: bytes) -> bytes:
    """Return the hash that binds a key proof to the intent with this `digest`."""
    return tagged_hash("quorate/key-proof/v1", digest)


def _hash_to_scalar(curve: Curve, tag: str, *fields: bytes) -> bytes:
    return curve.scalar_from_uniform(b"".join(tagged_hash(tag, half, *fields) for half in (b"\0", b"\1")))


class _KeyProofItem(FrostItem):
    def __init__(self, context: SigningContext, statement: Statement, curve: Curve) -> None:
        self.curve, self.pubnonce_size = curve, 2 * curve.point_size
        self.context, self.result = context, statement.result(curve.name)

    def nonce_gen(self, index: int, secshare: bytes, rand: bytes, extra_in: bytes) -> tuple[bytearray, bytes]:
        nonces = [
            _hash_to_scalar(self.curve, "quorate/key-proof-nonce/v1", rand, secshare, which, extra_in)
            for which in (b"hiding", b"binding")
        ]
        self.own_pubnonce = b"".join(self.curve.base_multiply(each).encoded for each in nonces)
        return bytearray(b"".join(nonces)), self.own_pubnonce

    def session(self, pubnonces: Mapping[int, bytes]) -> FrostSession:
        return _KeyProofSession(self, pubnonces)


class _KeyProofSession(FrostSession):
    def __init__(self, item: _KeyProofItem, pubnonces: Mapping[int, bytes]) -> None:
        self._item, self._curve = item, item.curve
        curve, self.public_key = item.curve, item.result.root_key
        self._root, self._bound = curve.parse_point(self.public_key), _proof_context(item.context.digest)
        # The session id covers the digest, the share set and the signers.
        binding_inputs = (
            item.context.session_id(),
            self.public_key,
            *(pubnonces[i] for i in sorted(pubnonces)),
        )
        self._binding = {
            index: _hash_to_scalar(
                curve, "quorate/key-proof-binding/v1", index.to_bytes(2, "big"), *binding_inputs
            )
            for index in pubnonces
        }
        try:
            self._commitments = {index: self._commitment(index, each) for index, each in pubnonces.items()}
            self._nonce = curve.sum(self._commitments.values()).encoded
        except PointAtInfinity:
            raise UnknownFault("point_at_infinity", "the nonces cancel out") from None
        self._challenge = pop.challenge(curve, self._bound, _GROUP, self._root, self._nonce)

    def _commitment(self, index: int, pubnonce: bytes) -> Point:
        """Return the signer's nonce commitment: its hiding point plus its weighted binding point."""
        curve = self._curve
        try:
            hiding = curve.parse_point(pubnonce[: curve.point_size])
            binding = curve.parse_point(pubnonce[curve.point_size :])
        except EncodingError as error:
            raise MalformedMessage(index, "pubnonce", error.detail) from None
        return curve.add(hiding, curve.multiply(binding, self._binding[index]))

    def _weight(self, index: int) -> bytes:
        """Return the public factor of a signer's share."""
        coefficient = lagrange_coefficient(self._curve, self._binding, index)
        return self._curve.scalar_multiply(self._challenge, coefficient)

    def sign(self, index: int, secshare: bytes, secnonce: bytearray) -> bytes:
        curve = self._curve
        hiding, binding = spend_nonce(curve, secnonce)
        bound = curve.scalar_multiply(binding, self._binding[index])
        return curve.scalar_sum((hiding, bound, curve.scalar_multiply(secshare, self._weight(index))))

    def is_good(self, index: int, psig: bytes) -> bool:
        curve = self._curve
        share = curve.parse_point(self._item.result.public_shares[index - 1])
        try:
            expected = curve.add(self._commitments[index], curve.multiply(share, self._weight(index)))
            return curve.base_multiply(curve.parse_scalar(psig)) == expected
        except EncodingError, PointAtInfinity:
            return False

    def _sum(self, psigs: Mapping[int, bytes]) -> bytes:
        return self._nonce + self._curve.scalar_sum(map(self._curve.parse_scalar, psigs.values()))

    def _verifies(self, signature: bytes) -> bool:
        return pop.is_valid(self._curve, self._bound, _GROUP, self._root, signature)

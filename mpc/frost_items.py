"""Adapters that put BIP 445 and RFC 9591 behind one interface for signing a single item with FROST.

Signers are identified here by their index, 1..n; the BIP 445 id is the index minus one. In BIP 445 a child
key is a plain tweak of the root key. RFC 9591 has no tweaks, so the scalar that leads to the child key is
added to each share instead.
"""

from abc import ABC, abstractmethod
from collections.abc import Mapping
from functools import lru_cache

from coincurve import PublicKeyXOnly

from mpc import bip445, rfc9591
from mpc.certificate import Statement, is_signed
from mpc.curves import ED25519, SECP256K1, Curve, Point
from mpc.encoding import tagged_hash
from mpc.errors import EncodingError, FaultyParticipant, MalformedMessage, PointAtInfinity, UnknownFault
from mpc.signing import SCHEMES, SIGN_BIP340, Signature, SigningContext, SigningItem, Tweak, derive


class FrostSession(ABC):
    """The FROST signing session of one item, after all public nonces are known."""

    public_key: bytes

    @abstractmethod
    def sign(self, index: int, secshare: bytes, secnonce: bytearray) -> bytes:
        """Return this signer's 32-byte partial signature, and overwrite `secnonce` with zeros."""

    @abstractmethod
    def is_good(self, index: int, psig: bytes) -> bool:
        """Return whether `psig` is a valid partial signature of signer `index`."""

    @abstractmethod
    def _sum(self, psigs: Mapping[int, bytes]) -> bytes:
        """Add the partial signatures to an unverified signature. Raises `EncodingError` if one is out of
        range.
        """

    @abstractmethod
    def _verifies(self, signature: bytes) -> bool:
        """Return whether the scheme's standard verifier accepts `signature`."""

    def aggregate(self, psigs: Mapping[int, bytes]) -> Signature:
        """Aggregate the partial signatures and return the verified signature.

        The partial signatures are verified individually only if the result is invalid, to identify the
        cheating signer. Raises `FaultyParticipant`.
        """
        try:
            signature = self._sum(psigs)
            if self._verifies(signature):
                return Signature(signature, self.public_key)
        except EncodingError:
            pass
        for index, psig in psigs.items():
            if not self.is_good(index, psig):
                raise FaultyParticipant(
                    index,
                    "bad_partial_signature",
                    "the partial signature does not match the signer's nonce and share",
                )
        raise UnknownFault("bad_signature", "every partial signature is valid, but their sum is invalid")


class FrostItem(ABC):
    """One item to sign with FROST, before the first round.

    `pubnonce_size` is the size of a public nonce in bytes. `own_pubnonce` is the public nonce that
    `nonce_gen` returned.
    """

    curve: Curve
    pubnonce_size: int
    own_pubnonce = b""

    @abstractmethod
    def nonce_gen(self, index: int, secshare: bytes, rand: bytes, extra_in: bytes) -> tuple[bytearray, bytes]:
        """Generate a nonce and return (secret nonce, public nonce).

        `rand` has 32 random bytes, and `extra_in` identifies the nonce's session and item.
        """

    @abstractmethod
    def session(self, pubnonces: Mapping[int, bytes]) -> FrostSession:
        """Start the session from all public nonces. Raises `MalformedMessage` for an invalid nonce."""


def frost_items(context: SigningContext, statement: Statement) -> tuple[FrostItem, ...]:
    """Return a `FrostItem` for each item of the context, in order."""
    result = statement.result(context.curve.name)
    pubshares = {index: result.public_shares[index - 1] for index in context.indices}
    if context.protocol != SIGN_BIP340:
        rule = SCHEMES[context.protocol].rule
        return tuple(_Ed25519Item(statement, pubshares, item, rule) for item in context.items)
    holders = statement.context
    signers_ctx = _signers_context(
        holders.receivers,
        holders.threshold,
        tuple(index - 1 for index in pubshares),
        tuple(pubshares.values()),
        result.root_key,
    )
    return tuple(_Bip340Item(statement, signers_ctx, item) for item in context.items)


# ---------------------------------------------------------------------------------------- BIP 445

# The signers context is public and depends only on the share set and the signers, so it is validated once and
# cached.
_signers_context = lru_cache(maxsize=256)(bip445.SignersContext)


class _Bip340Item(FrostItem):
    curve = SECP256K1
    pubnonce_size = bip445.PUBNONCE_SIZE

    def __init__(self, statement: Statement, signers_ctx: bip445.SignersContext, item: SigningItem) -> None:
        _, to_child = derive(statement, SECP256K1, item.path)
        self.signers_ctx = signers_ctx
        self.tweaks = (*(() if to_child is None else (Tweak(to_child, x_only=False),)), *item.tweaks)
        self.message = item.message

    def nonce_gen(self, index: int, secshare: bytes, rand: bytes, extra_in: bytes) -> tuple[bytearray, bytes]:
        pubshare = self.signers_ctx.pubshares[self.signers_ctx.ids.index(index - 1)]
        thresh_pk = bip445.xbytes(bip445.tweaked_key(self.signers_ctx.thresh_pk, self.tweaks).Q)
        secnonce, pubnonce = bip445.nonce_gen(rand, secshare, pubshare, thresh_pk, self.message, extra_in)
        self.own_pubnonce = pubnonce
        return secnonce, pubnonce

    def session(self, pubnonces: Mapping[int, bytes]) -> FrostSession:
        return _Bip340Session(self, pubnonces)


class _Bip340Session(FrostSession):
    def __init__(self, item: _Bip340Item, pubnonces: Mapping[int, bytes]) -> None:
        self._item, self._pubnonces = item, tuple(pubnonces.values())
        try:
            aggnonce = bip445.nonce_agg(self._pubnonces)
        except bip445.InvalidContribution as error:
            raise MalformedMessage(list(pubnonces)[error.signer or 0], error.field, error.detail) from None
        self._context = bip445.SessionContext(item.signers_ctx, aggnonce, item.tweaks, item.message)
        self.public_key = bip445.xbytes(self._context.values.Q)

    def sign(self, index: int, secshare: bytes, secnonce: bytearray) -> bytes:
        return bip445.sign(secnonce, secshare, index - 1, self._context, self._item.own_pubnonce)

    def is_good(self, index: int, psig: bytes) -> bool:
        item = self._item
        position = item.signers_ctx.ids.index(index - 1)
        return bip445.partial_sig_verify(
            psig, self._pubnonces, item.signers_ctx, item.tweaks, item.message, position
        )

    def _sum(self, psigs: Mapping[int, bytes]) -> bytes:
        return bip445.partial_sig_agg(tuple(psigs.values()), self._context)

    def _verifies(self, signature: bytes) -> bool:
        return PublicKeyXOnly(self.public_key).verify(signature, self._item.message)


# ---------------------------------------------------------------------------------------- RFC 9591


class _Ed25519Item(FrostItem):
    curve = ED25519
    pubnonce_size = 2 * ED25519.point_size

    def __init__(
        self, statement: Statement, pubshares: Mapping[int, bytes], item: SigningItem, rule: str
    ) -> None:
        self.group_public_key, self._to_child = derive(statement, ED25519, item.path, rule)
        self._pubshares, self.message = pubshares, item.message

    def nonce_gen(self, index: int, secshare: bytes, rand: bytes, extra_in: bytes) -> tuple[bytearray, bytes]:
        # The RFC mixes only the share into the nonce. The further inputs of BIP 445 are hashed into the
        # random bytes.
        hiding, binding = (
            tagged_hash("quorate/ed25519-nonce/v1", rand, which, extra_in, self.message)
            for which in (b"hiding", b"binding")
        )
        secnonce, comm = rfc9591.commit(self.move_share(secshare), hiding, binding)
        self.own_pubnonce = comm.hiding.encoded + comm.binding.encoded
        return secnonce, self.own_pubnonce

    def session(self, pubnonces: Mapping[int, bytes]) -> FrostSession:
        return _Ed25519Session(self, pubnonces)

    def move_share(self, secshare: bytes) -> bytes:
        """Return the signer's secret share of the child key."""
        return secshare if self._to_child is None else ED25519.scalar_add(secshare, self._to_child)

    def public_share(self, index: int) -> Point:
        """Return the public share of the child key for signer `index`."""
        root = ED25519.parse_point(self._pubshares[index])
        return root if self._to_child is None else ED25519.add(root, ED25519.base_multiply(self._to_child))


class _Ed25519Session(FrostSession):
    def __init__(self, item: _Ed25519Item, pubnonces: Mapping[int, bytes]) -> None:
        self._item = item
        self.public_key = item.group_public_key.encoded
        commitment_list = {index: self._commitment(index, pubnonce) for index, pubnonce in pubnonces.items()}
        self._package = rfc9591.SigningPackage(item.group_public_key, item.message, commitment_list)
        try:
            _ = self._package.group_commitment
        except PointAtInfinity:
            # The error can also mean that libsodium rejected a binding nonce. In that case, blame its sender.
            for index, commitment in commitment_list.items():
                _parse_nonce(index, commitment.binding.encoded)
            raise UnknownFault("point_at_infinity", "the nonces cancel out") from None

    def _commitment(self, index: int, pubnonce: bytes) -> rfc9591.Commitment:
        """Parse a signer's public nonce, leaving its binding point unvalidated for now.

        libsodium validates that point, as `parse_point` would, when it multiplies it for the group
        commitment.
        """
        hiding, binding = pubnonce[: ED25519.point_size], pubnonce[ED25519.point_size :]
        is_own = pubnonce == self._item.own_pubnonce
        return rfc9591.Commitment(Point(hiding) if is_own else _parse_nonce(index, hiding), Point(binding))

    def sign(self, index: int, secshare: bytes, secnonce: bytearray) -> bytes:
        return rfc9591.sign(index, self._item.move_share(secshare), secnonce, self._package)

    def is_good(self, index: int, psig: bytes) -> bool:
        return rfc9591.verify_signature_share(index, self._item.public_share(index), psig, self._package)

    def _sum(self, psigs: Mapping[int, bytes]) -> bytes:
        return rfc9591.aggregate(self._package, psigs)

    def _verifies(self, signature: bytes) -> bool:
        return is_signed(self.public_key, self._item.message, signature)


def _parse_nonce(index: int, encoded: bytes) -> Point:
    try:
        return ED25519.parse_point(encoded)
    except EncodingError as error:
        # The nonce is the identity, has small order, or is not canonically encoded.
        raise MalformedMessage(index, "pubnonce", error.detail) from None

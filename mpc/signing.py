"""Threshold signing: who signs what with which share set, and what the three protocols have in common.

t or more holders of one certified share set sign a batch of items in one session (R27). A signing machine
lives in memory only: a restart aborts the session, so that no nonce can ever be used twice (R23). Pairwise
bodies may be read by anybody without harm; the runner seals them for their recipient all the same.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum
from functools import cached_property, lru_cache
from typing import NamedTuple, Protocol

from mpc.certificate import Statement
from mpc.curves import SCALAR_SIZE, SECP256K1, Curve, Point, curve_named
from mpc.encoding import HASH_SIZE, Writer, tagged_hash
from mpc.errors import InvalidParameters, InvalidScalar
from mpc.protocol import Outgoing
from mpc.session import MAX_NAME, MAX_NODE_ID, MAX_PARTICIPANTS, VERIFY_KEY_SIZE, Participant
from mpc.xpub import COBO, ExtendedPublicKey

SIGN_ECDSA, SIGN_BIP340, SIGN_ED25519 = "sign-ecdsa/2", "sign-bip340/1", "sign-ed25519/1"
# The same as sign-ed25519/1 with other children of the root key.
SIGN_ED25519_COBO = "sign-ed25519-cobo/1"
# What nodes of version 0.1 sign with (mpc.ecdsa_messages.VERSIONS has the differences).
SIGN_ECDSA_1 = "sign-ecdsa/1"
# No signature, but the same people with the same shares in the same kind of session (mpc.export).
EXPORT = "export/1"
# One signature for each curve, which proves that the signers can use the key (mpc.key_proof).
KEY_PROOF = "key-proof/1"
MAX_ITEMS = 64
MAX_MESSAGE = 128 * 1024
MAX_STEPS, MAX_TWEAKS = 255, 8
# The attempt whose first messages came with the signers' approvals.
EARLY = 0


class Delivery(Enum):
    """How the bodies of a round travel: one from each signer for all, or one from each signer for each
    other."""

    BROADCAST = "broadcast"
    PAIRWISE = "pairwise"


class Scheme(NamedTuple):
    """curve: whose shares are used, empty for all; rounds: how the bodies of each round travel; paired:
    whether it needs what goes with a share for ECDSA (mpc.pairs); rule: for children (mpc.xpub); early:
    whether round 0 may leave before the others have approved (docs/protocol.md has the arguments)."""

    curve: str
    rounds: tuple[Delivery, ...]
    paired: bool = False
    rule: str = ""
    early: bool = False


_FROST = (Delivery.BROADCAST, Delivery.BROADCAST)
_ECDSA = Scheme(
    "secp256k1", (Delivery.PAIRWISE, Delivery.PAIRWISE, Delivery.BROADCAST), paired=True, early=True
)
SCHEMES = {
    SIGN_ECDSA: _ECDSA,
    SIGN_ECDSA_1: _ECDSA,
    SIGN_BIP340: Scheme("secp256k1", _FROST, early=True),
    SIGN_ED25519: Scheme("ed25519", _FROST, early=True),
    SIGN_ED25519_COBO: Scheme("ed25519", _FROST, rule=COBO, early=True),
    EXPORT: Scheme("", (Delivery.BROADCAST,)),
    KEY_PROOF: Scheme("", _FROST),
}


def _require(condition: bool, name: str, detail: str) -> None:
    if not condition:
        raise InvalidParameters(name, detail)


class Tweak(NamedTuple):
    """One step of BIP 445's tweaking. scalar: 32 bytes, big-endian; x_only: as BIP 341 tweaks, else plain."""

    scalar: bytes
    x_only: bool


@dataclass(frozen=True)
class Item:
    """One thing to sign.

    message: for ECDSA the 32-byte hash, for an export the recipient's X25519 key, else the message itself;
    path: non-hardened steps from the root key; tweaks: BIP340 only, applied after the path, in order.
    """

    message: bytes
    path: tuple[int, ...] = ()
    tweaks: tuple[Tweak, ...] = ()


@dataclass(frozen=True)
class SigningContext:
    """All that the signers agreed on before the first message (R2, R20, R27).

    domain: authority domain; protocol: one of SCHEMES; digest: of the intent, 32 bytes; attempt: from 1, or
    EARLY; certificate_hash: the share set that signs, 32 bytes; signers: distinct, by index, which is that of
    their share; items: 1 to 64. Raises InvalidParameters that names the field.
    """

    domain: str
    protocol: str
    digest: bytes
    attempt: int
    certificate_hash: bytes
    signers: tuple[Participant, ...]
    items: tuple[Item, ...]

    def __post_init__(self) -> None:
        _require(self.protocol in SCHEMES, "protocol", f"must be one of {', '.join(SCHEMES)}")
        _require(len(self.digest) == HASH_SIZE, "digest", "must be 32 bytes")
        _require(len(self.certificate_hash) == HASH_SIZE, "certificate_hash", "must be 32 bytes")
        _require(type(self.attempt) is int and EARLY <= self.attempt < 2**32, "attempt", "must be 0 or more")
        _require(1 <= len(self.signers) <= MAX_PARTICIPANTS, "signers", f"must be 1 to {MAX_PARTICIPANTS}")
        indices = [signer.index for signer in self.signers]
        # Test 67: a share that is counted twice would not lie on the polynomial.
        _require(indices == sorted(set(indices)), "signers.index", "must be distinct and in order")
        _require(1 <= len(self.items) <= MAX_ITEMS, "items", f"must be 1 to {MAX_ITEMS}")
        for item in self.items:
            size = len(item.message)
            valid = size == HASH_SIZE if self.paired or self.protocol == EXPORT else size <= MAX_MESSAGE
            _require(valid, "items.message", "must be 32 bytes for ECDSA and exports, else 128 KiB at most")
            _require(len(item.path) <= MAX_STEPS, "items.path", f"must have at most {MAX_STEPS} steps")
            fits = len(item.tweaks) <= (MAX_TWEAKS if self.protocol == SIGN_BIP340 else 0)
            _require(fits, "items.tweaks", f"are for BIP340 only, {MAX_TWEAKS} at most")
            _require(
                all(len(tweak.scalar) == SCALAR_SIZE for tweak in item.tweaks), "items.tweaks", "are 32 bytes"
            )

    @property
    def paired(self) -> bool:
        """Whether each two signers use the secrets that they have in common (R31)."""
        return SCHEMES[self.protocol].paired

    @property
    def curve(self) -> Curve:
        return curve_named(SCHEMES[self.protocol].curve)

    @property
    def participants(self) -> tuple[Participant, ...]:
        """The signers, by the name that every session has for who is in it."""
        return self.signers

    @property
    def indices(self) -> tuple[int, ...]:
        return tuple(signer.index for signer in self.signers)

    def others(self, index: int) -> tuple[int, ...]:
        return tuple(other for other in self.indices if other != index)

    def verify_key(self, index: int) -> bytes:
        return next(signer.verify_key for signer in self.signers if signer.index == index)

    def check_set(self, statement: Statement) -> None:
        """Is this the share set that signs, and are the signers enough of its holders?

        Raises InvalidParameters.
        """
        same = self.certificate_hash == statement.certificate_hash()
        # R27: shares of two sets never meet in one signature.
        _require(same, "certificate_hash", "is another share set's")
        _require(self.domain == statement.context.domain, "domain", "is not the share set's")
        # Test 67.
        size, threshold = statement.context.receivers, statement.context.threshold
        _require(self.indices[-1] <= size, "signers.index", "is no holder's")
        _require(len(self.signers) >= threshold, "signers", f"must be {threshold} or more")

    def encode(self) -> bytes:
        """The one encoding of these fields."""
        writer = Writer().u8(1, "version").text(self.domain, MAX_NAME).text(self.protocol, MAX_NAME)
        writer.fixed(self.digest, HASH_SIZE).u32(self.attempt).fixed(self.certificate_hash, HASH_SIZE)
        writer.u16(len(self.signers))
        for signer in self.signers:
            writer.u16(signer.index).text(signer.node_id, MAX_NODE_ID)
            writer.fixed(signer.verify_key, VERIFY_KEY_SIZE)
        writer.u16(len(self.items))
        for item in self.items:
            writer.variable(item.message, MAX_MESSAGE, "message").u8(len(item.path))
            for step in item.path:
                writer.u32(step, "path")
            writer.u8(len(item.tweaks))
            for tweak in item.tweaks:
                writer.fixed(tweak.scalar, SCALAR_SIZE).u8(int(tweak.x_only))
        return writer.done()

    def session_id(self) -> bytes:
        """32 bytes; every hash and nonce of the session is bound to it."""
        return self._session_id

    @cached_property
    def _session_id(self) -> bytes:
        return tagged_hash("quorate/signing-session/v1", self.encode())


@dataclass(frozen=True)
class Signature:
    """One verified signature.

    signature: 64 bytes: r || s with low s (ECDSA), BIP340, or RFC 8032; public_key: what it verifies with: 33
    bytes compressed (ECDSA), 32 x-only (BIP340), 32 (Ed25519); recovery_id: ECDSA's, 0 to 3, else 0.
    """

    signature: bytes
    public_key: bytes
    recovery_id: int = 0


@dataclass(frozen=True)
class SigningStep:
    """What a machine wants done. outgoing: send these; signatures: one for each item, once it is finished."""

    outgoing: tuple[Outgoing, ...] = ()
    signatures: tuple[Signature, ...] = ()


class SigningMachine(Protocol):
    """One signer's run; the constructors are the protocols' own."""

    @property
    def round(self) -> int:
        """The round whose bodies the machine waits for."""

    @property
    def finished(self) -> bool:
        """True once a step carried the signatures."""

    def receive(self, bodies: Mapping[int, bytes]) -> SigningStep:
        """Take the bodies of all other signers for `round`, by index, and advance exactly one round.

        Raises ProtocolAbort, which ends the session for good; FaultyParticipant names who cheated.
        """


def spend_nonce(curve: Curve, secnonce: bytearray) -> tuple[bytes, bytes]:
    """The two scalars of a secret nonce, which becomes all zeros: a second call fails (test 60).

    Raises InvalidParameters.
    """
    secret, secnonce[:] = bytes(secnonce), bytes(2 * SCALAR_SIZE)
    try:
        return curve.parse_scalar(secret[:SCALAR_SIZE]), curve.parse_scalar(secret[SCALAR_SIZE:])
    except InvalidScalar:
        raise InvalidParameters("secnonce", "is out of range; used before?") from None


def derive(
    statement: Statement, curve: Curve, path: tuple[int, ...], rule: str = ""
) -> tuple[Point, bytes | None]:
    """The public key at a non-hardened path, and the scalar that leads to it from the root's; None for 0.

    rule: for children (mpc.xpub). Adding the scalar to each share makes shares of the child key (Shamir).
    Raises InvalidParameters for a hardened step, and what ExtendedPublicKey.child raises.
    """
    root = statement.result(curve.name)
    key, tweak = _descend(curve, root.root_key, root.chain_code, rule, path)
    return key.point, tweak


# A batch signs with neighbouring keys: their common path is walked once.
@lru_cache(maxsize=1024)
def _descend(
    curve: Curve, root_key: bytes, chain_code: bytes, rule: str, path: tuple[int, ...]
) -> tuple[ExtendedPublicKey, bytes | None]:
    if not path:
        return ExtendedPublicKey(curve.name, root_key, chain_code, rule=rule), None
    parent, total = _descend(curve, root_key, chain_code, rule, path[:-1])
    tweak, _ = parent.child_tweak(path[-1])
    try:
        total = tweak if total is None else curve.scalar_add(total, tweak)
    except InvalidScalar:
        total = None
    return parent.child(path[-1]), total


def is_low(s: bytes) -> bool:
    """Is this ECDSA s at most half the order (BIP 146)?"""
    return int.from_bytes(s, "big") <= SECP256K1.order // 2

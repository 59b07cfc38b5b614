"""The types that the threshold signing protocols share: contexts, items, signatures and the machine
interface.

In one session, t or more holders of one certified share set sign a batch of items (R27). A signing machine
exists only in memory. A restart aborts the session, so that no nonce can ever be used twice (R23). Pairwise
messages need no secrecy, but the runner encrypts them to their recipient anyway.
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
# This equals sign-ed25519/1, but derives child keys by Cobo's rule.
SIGN_ED25519_COBO = "sign-ed25519-cobo/1"
# An export signs nothing, but runs in the same kind of session with the same holders and shares
# (`mpc.export`).
EXPORT = "export/1"
# A key proof is one signature for each curve, which proves that the signers can use the key
# (`mpc.key_proof`).
KEY_PROOF = "key-proof/1"
MAX_ITEMS = 64
MAX_MESSAGE = 128 * 1024
MAX_STEPS, MAX_TWEAKS = 255, 8
# The number of the attempt whose round 0 messages are sent together with the signers' approvals.
EARLY = 0


class RoundDelivery(Enum):
    """How a round's messages are sent: each signer broadcasts one, or sends one to each other signer."""

    BROADCAST = "broadcast"
    PAIRWISE = "pairwise"


class Scheme(NamedTuple):
    """The properties of a signing protocol.

    `curve` names the curve whose shares are used, or is empty for all curves. `rounds` gives the delivery of
    each round. `paired` says whether the protocol needs the pairwise setup (`mpc.pairs`). `rule` is the child
    key derivation rule (`mpc.xpub`). `early` says whether round 0 may be sent before the other holders have
    approved; docs/specification/protocol.md explains why that is safe.
    """

    curve: str
    rounds: tuple[RoundDelivery, ...]
    paired: bool = False
    rule: str = ""
    early: bool = False


_FROST = (RoundDelivery.BROADCAST, RoundDelivery.BROADCAST)
_DKLS = (RoundDelivery.PAIRWISE, RoundDelivery.PAIRWISE, RoundDelivery.BROADCAST)
SCHEMES = {
    SIGN_ECDSA: Scheme("secp256k1", _DKLS, paired=True, early=True),
    SIGN_BIP340: Scheme("secp256k1", _FROST, early=True),
    SIGN_ED25519: Scheme("ed25519", _FROST, early=True),
    SIGN_ED25519_COBO: Scheme("ed25519", _FROST, rule=COBO, early=True),
    EXPORT: Scheme("", (RoundDelivery.BROADCAST,)),
    KEY_PROOF: Scheme("", _FROST),
}


def _require(condition: bool, name: str, detail: str) -> None:
    if not condition:
        raise InvalidParameters(name, detail)


class Tweak(NamedTuple):
    """A BIP 445 tweak. `scalar` has 32 bytes, big-endian. `x_only` selects an x-only (BIP 341) or plain
    tweak.
    """

    scalar: bytes
    x_only: bool


@dataclass(frozen=True)
class SigningItem:
    """One message to sign, with the path and tweaks of its key.

    `message` is the 32-byte hash for ECDSA, the recipient's X25519 key for an export, and otherwise the
    message itself. `path` lists non-hardened steps from the root key. `tweaks` exist only for BIP340 and are
    applied in order after the path.
    """

    message: bytes
    path: tuple[int, ...] = ()
    tweaks: tuple[Tweak, ...] = ()


@dataclass(frozen=True)
class SigningContext:
    """The parameters on which all signers agree before the first message (R2, R20, R27).

    `domain` is the authority domain, and `protocol` is a key of `SCHEMES`. `digest` is the intent's digest
    and `certificate_hash` identifies the share set that signs; each has 32 bytes. `attempt` counts from 1 or
    is `EARLY`. `signers` are distinct and sorted by index, which is the index of their share. There are 1 to
    64 `items`. The constructor raises `InvalidParameters`, which names the invalid field.
    """

    domain: str
    protocol: str
    digest: bytes
    attempt: int
    certificate_hash: bytes
    signers: tuple[Participant, ...]
    items: tuple[SigningItem, ...]

    def __post_init__(self) -> None:
        _require(self.protocol in SCHEMES, "protocol", f"must be one of {', '.join(SCHEMES)}")
        _require(len(self.digest) == HASH_SIZE, "digest", "must be 32 bytes")
        _require(len(self.certificate_hash) == HASH_SIZE, "certificate_hash", "must be 32 bytes")
        _require(type(self.attempt) is int and EARLY <= self.attempt < 2**32, "attempt", "must be 0 or more")
        _require(
            1 <= len(self.signers) <= MAX_PARTICIPANTS,
            "signers",
            f"must have 1 to {MAX_PARTICIPANTS} entries",
        )
        indices = [signer.index for signer in self.signers]
        # A share that is counted twice would break the interpolation.
        _require(indices == sorted(set(indices)), "signers.index", "must be distinct and in order")
        _require(1 <= len(self.items) <= MAX_ITEMS, "items", f"must have 1 to {MAX_ITEMS} entries")
        for item in self.items:
            size = len(item.message)
            valid = size == HASH_SIZE if self.paired or self.protocol == EXPORT else size <= MAX_MESSAGE
            _require(
                valid,
                "items.message",
                "must be 32 bytes for ECDSA and exports, and at most 128 KiB otherwise",
            )
            _require(len(item.path) <= MAX_STEPS, "items.path", f"must have at most {MAX_STEPS} steps")
            fits = len(item.tweaks) <= (MAX_TWEAKS if self.protocol == SIGN_BIP340 else 0)
            _require(fits, "items.tweaks", f"are allowed only for BIP340, and at most {MAX_TWEAKS} per item")
            _require(
                all(len(tweak.scalar) == SCALAR_SIZE for tweak in item.tweaks), "items.tweaks", "are 32 bytes"
            )

    @property
    def paired(self) -> bool:
        """Return whether the protocol uses the signers' pairwise secrets (R31)."""
        return SCHEMES[self.protocol].paired

    @property
    def curve(self) -> Curve:
        return curve_named(SCHEMES[self.protocol].curve)

    @property
    def participants(self) -> tuple[Participant, ...]:
        """Return the signers, under the attribute name that a dealing's context uses."""
        return self.signers

    @property
    def indices(self) -> tuple[int, ...]:
        return tuple(signer.index for signer in self.signers)

    def others(self, index: int) -> tuple[int, ...]:
        return tuple(other for other in self.indices if other != index)

    def verify_key(self, index: int) -> bytes:
        return next(signer.verify_key for signer in self.signers if signer.index == index)

    def check_set(self, statement: Statement) -> None:
        """Check that `statement` describes the share set that signs, and that enough of its holders sign.

        Raises `InvalidParameters`.
        """
        same = self.certificate_hash == statement.certificate_hash()
        # Shares from two different sets must never be combined in one signature (R27).
        _require(same, "certificate_hash", "belongs to a different share set")
        _require(self.domain == statement.context.domain, "domain", "does not match the share set")
        # The signers must be holders of the set and must reach its threshold.
        size, threshold = statement.context.receivers, statement.context.threshold
        _require(self.indices[-1] <= size, "signers.index", "is not the index of a holder")
        _require(len(self.signers) >= threshold, "signers", f"must have at least {threshold} entries")

    def encode(self) -> bytes:
        """Return the canonical encoding of all fields."""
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
        """Return the 32-byte session id, to which every hash and nonce of the session is bound."""
        return self._session_id

    @cached_property
    def _session_id(self) -> bytes:
        return tagged_hash("quorate/signing-session/v1", self.encode())


@dataclass(frozen=True)
class Signature:
    """A verified signature with its public key.

    `signature` has 64 bytes: r || s with low s for ECDSA, otherwise as in BIP340 or RFC 8032. `public_key`
    has 33 bytes (compressed) for ECDSA, 32 bytes (x-only) for BIP340, and 32 bytes for Ed25519. `recovery_id`
    is 0 to 3 for ECDSA and 0 otherwise.
    """

    signature: bytes
    public_key: bytes
    recovery_id: int = 0


@dataclass(frozen=True)
class SigningStep:
    """The output of a signing machine: `outgoing` messages, or finally one signature for each item."""

    outgoing: tuple[Outgoing, ...] = ()
    signatures: tuple[Signature, ...] = ()


class SigningMachine(Protocol):
    """One signer's state machine for a signing session. Each protocol has its own constructor."""

    @property
    def round(self) -> int:
        """Return the round whose messages the machine is waiting for."""

    @property
    def finished(self) -> bool:
        """Return whether a step has delivered the signatures."""

    def receive(self, bodies: Mapping[int, bytes]) -> SigningStep:
        """Process all other signers' bodies for `round`, by index, and advance exactly one round.

        Raises `ProtocolAbort`, which ends the session permanently. Its subclass `FaultyParticipant` names the
        signer that cheated.
        """


def spend_nonce(curve: Curve, secnonce: bytearray) -> tuple[bytes, bytes]:
    """Return the two scalars of a secret nonce and overwrite it with zeros, to prevent reuse.

    Raises `InvalidParameters` if the nonce is invalid or has been used before.
    """
    secret, secnonce[:] = bytes(secnonce), bytes(2 * SCALAR_SIZE)
    try:
        return curve.parse_scalar(secret[:SCALAR_SIZE]), curve.parse_scalar(secret[SCALAR_SIZE:])
    except InvalidScalar:
        raise InvalidParameters("secnonce", "is out of range, and may already have been used") from None


def derive(
    statement: Statement, curve: Curve, path: tuple[int, ...], rule: str = ""
) -> tuple[Point, bytes | None]:
    """Return the child public key at a non-hardened `path`, and the scalar offset from the root key.

    The offset is None if it is 0. Adding it to each Shamir share gives shares of the child key. `rule` is the
    child key derivation rule (`mpc.xpub`). Raises `InvalidParameters` for a hardened step, and the exceptions
    of `ExtendedPublicKey.child`.
    """
    root = statement.result(curve.name)
    key, tweak = _descend(curve, root.root_key, root.chain_code, rule, path)
    return key.point, tweak


# The items of a batch often use neighbouring keys. The cache derives their common path only once.
@lru_cache(maxsize=1024)
def _descend(
    curve: Curve, root_key: bytes, chain_code: bytes, rule: str, path: tuple[int, ...]
) -> tuple[ExtendedPublicKey, bytes | None]:
    """Return the extended public key at `path` and its total scalar offset from the root key."""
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
    """Return whether an ECDSA s is at most half the group order (BIP 146)."""
    return int.from_bytes(s, "big") <= SECP256K1.order // 2

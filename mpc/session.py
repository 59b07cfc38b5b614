"""The session context of a dealing: its participants, protocol and purpose.

Every message, proof and certificate of a session is bound to this context.
"""

from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass, field
from enum import IntEnum

from mpc.curves import CURVE_NAMES
from mpc.encoding import HASH_SIZE, Reader, Writer, tagged_hash
from mpc.errors import EncodingError, InvalidParameters

MAX_PARTICIPANTS = 100
# The pairwise setup grows quadratically. With 32 holders a round has 8 MB, which still fits into one response
# to a node.
MAX_PAIRED = 32
MAX_NAME = 64
MAX_NODE_ID = 128
MAX_CONTEXT_BYTES = 64 * 1024
VERIFY_KEY_SIZE = 32
KEYGEN, RESHARE, IMPORT = "keygen/1", "reshare/1", "import/1"

Sign = Callable[[bytes], bytes]


class PairSetup(IntEnum):
    """The kind of setup that each two receivers run. Threshold ECDSA needs `BASE_OT` (`mpc.pairs`)."""

    NONE = 0
    BASE_OT = 1


def pair_setup_for(curves: Collection[str], holders: int) -> PairSetup:
    """Return the pairwise setup for a new share set: `BASE_OT` if it has secp256k1 and is small enough."""
    return PairSetup.BASE_OT if "secp256k1" in curves and holders <= MAX_PAIRED else PairSetup.NONE


def _require(condition: bool, name: str, detail: str) -> None:
    if not condition:
        raise InvalidParameters(name, detail)


def _require_int(value: object, low: int, high: int, name: str) -> None:
    # bool is a subclass of int in Python, but True must not pass as index 1.
    valid = isinstance(value, int) and not isinstance(value, bool) and low <= value <= high
    _require(valid, name, f"must be an integer from {low} to {high}")


def _require_text(value: object, limit: int, name: str) -> None:
    valid = isinstance(value, str) and 0 < len(value) <= limit and value.isascii() and value.isprintable()
    _require(valid, name, f"must be 1 to {limit} printable ASCII characters")


def _require_bytes(value: object, size: int, name: str) -> None:
    _require(isinstance(value, bytes) and len(value) == size, name, f"must be {size} bytes")


def _without(index: int, indices: Iterable[int]) -> tuple[int, ...]:
    return tuple(other for other in indices if other != index)


@dataclass(frozen=True)
class Participant:
    """An entry of the roster. `index` is in 1..n, and `verify_key` is a 32-byte Ed25519 public key.

    The constructor raises `InvalidParameters`.
    """

    index: int
    node_id: str
    verify_key: bytes

    def __post_init__(self) -> None:
        _require_int(self.index, 1, MAX_PARTICIPANTS, "participants.index")
        _require_text(self.node_id, MAX_NODE_ID, "participants.node_id")
        _require_bytes(self.verify_key, VERIFY_KEY_SIZE, "participants.verify_key")


@dataclass(frozen=True)
class Dealer:
    """A participant that deals in a reshare or an import.

    `index` is its index in this session. `source_index` is the index of its share in the source set, or 0 in
    an import, which has no source set. The constructor raises `InvalidParameters`.
    """

    index: int
    source_index: int

    def __post_init__(self) -> None:
        _require_int(self.index, 1, MAX_PARTICIPANTS, "dealers.index")
        _require_int(self.source_index, 0, MAX_PARTICIPANTS, "dealers.source_index")


@dataclass(frozen=True)
class SessionContext:
    """The parameters of a dealing on which all participants agree before the first message (R2, R20).

    * `domain` is the authority domain, and `protocol` is the protocol's name and version.
    * `digest` is the intent's digest (32 bytes), and `attempt` counts from 1.
    * `role`, `epoch` and `manifest_hash` (32 bytes) describe the new share set.
    * `previous_certificate_hash` identifies the source set of a reshare (32 bytes) and is otherwise empty.
    * `threshold` is the number of holders needed to sign.
    * `participants` must have exactly the indices 1..n, in order.
    * `curves` is a subset of `CURVE_NAMES`, in that order.
    * `dealers` lists the dealers of a reshare by `source_index`, or the key's owner in an import. It is empty
      in a KeyGen, where every participant deals.
    * `pure_dealers` is the number of participants at the end of the list that deal but receive nothing. The
      others are the receivers, and a receiver's index is also the index of its share.
    * `pair_setup` is described at `pair_setup_for`.
    * `allow_single` permits a threshold of 1. It is a local choice and not part of the context's identity.

    The constructor raises `InvalidParameters`, which names the invalid field.
    """

    domain: str
    protocol: str
    digest: bytes
    attempt: int
    role: str
    epoch: int
    manifest_hash: bytes
    previous_certificate_hash: bytes
    threshold: int
    participants: tuple[Participant, ...]
    curves: tuple[str, ...] = CURVE_NAMES
    dealers: tuple[Dealer, ...] = ()
    pure_dealers: int = 0
    pair_setup: PairSetup = PairSetup.NONE
    allow_single: bool = field(default=False, compare=False)

    def __post_init__(self) -> None:
        _require_text(self.domain, MAX_NAME, "domain")
        _require_text(self.protocol, MAX_NAME, "protocol")
        _require_bytes(self.digest, HASH_SIZE, "digest")
        _require_int(self.attempt, 1, 2**32 - 1, "attempt")
        _require_text(self.role, MAX_NAME, "role")
        _require_int(self.epoch, 0, 2**32 - 1, "epoch")
        _require_bytes(self.manifest_hash, HASH_SIZE, "manifest_hash")
        previous = self.previous_certificate_hash
        _require(isinstance(previous, bytes), "previous_certificate_hash", "must be bytes")
        _require(len(previous) in (0, HASH_SIZE), "previous_certificate_hash", "must be 32 bytes or empty")
        self._check_roster()
        self._check_dealers()
        lowest = 1 if self.allow_single else 2
        _require_int(self.threshold, lowest, self.receivers, "threshold")
        valid_curves = self.curves == tuple(name for name in CURVE_NAMES if name in self.curves)
        _require(
            valid_curves and bool(self.curves),
            "curves",
            f"must be one or more of {CURVE_NAMES}, in that order",
        )
        possible = self.pair_setup in (PairSetup.NONE, pair_setup_for(self.curves, self.receivers))
        detail = f"requires secp256k1 and at most {MAX_PAIRED} holders"
        _require(type(self.pair_setup) is PairSetup and possible, "pair_setup", detail)

    def _check_roster(self) -> None:
        roster = self.participants
        valid = type(roster) is tuple and all(type(member) is Participant for member in roster)
        _require(valid, "participants", "must be a tuple of Participant")
        _require(
            1 <= len(roster) <= MAX_PARTICIPANTS, "participants", f"must have 1 to {MAX_PARTICIPANTS} entries"
        )
        indices = [member.index for member in roster]
        _require(
            indices == list(range(1, len(roster) + 1)), "participants.index", "must be exactly 1..n in order"
        )
        _require(
            len({member.node_id for member in roster}) == len(roster), "participants.node_id", "is duplicated"
        )
        keys = {member.verify_key for member in roster}
        _require(len(keys) == len(roster), "participants.verify_key", "is duplicated")

    def _check_dealers(self) -> None:
        dealers = self.dealers
        valid = type(dealers) is tuple and all(type(dealer) is Dealer for dealer in dealers)
        _require(valid, "dealers", "must be a tuple of Dealer")
        has_dealer_list = self.protocol in (RESHARE, IMPORT)
        _require(
            bool(dealers) == has_dealer_list,
            "dealers",
            f"must be set for {RESHARE} and {IMPORT}, and for no other protocol",
        )
        reshare = self.protocol == RESHARE
        _require(
            self.has_source == reshare,
            "previous_certificate_hash",
            f"must be set for {RESHARE}, and for no other protocol",
        )
        # A share that is counted twice would break the interpolation of the dealers' shares.
        sources = [dealer.source_index for dealer in dealers]
        _require(sources == sorted(set(sources)), "dealers.source_index", "must be distinct and in order")
        if self.protocol == IMPORT:
            _require(
                sources == [0], "dealers", "an import must have exactly one dealer, without a source index"
            )
        _require(not reshare or sources[0] > 0, "dealers.source_index", "must be 1 or more")
        indices = {dealer.index for dealer in dealers}
        _require(len(indices) == len(dealers), "dealers.index", "is duplicated")
        _require(indices <= set(self.indices), "dealers.index", "must be between 1 and n")
        _require_int(self.pure_dealers, 0, self.size - 1, "pure_dealers")
        pure = set(self.indices[self.receivers :])
        _require(pure <= indices, "pure_dealers", "must all be dealers")

    @property
    def size(self) -> int:
        """Return n, the number of participants."""
        return len(self.participants)

    @property
    def has_source(self) -> bool:
        """Return whether the certificate of an earlier share set pins the dealers' constant terms."""
        return bool(self.previous_certificate_hash)

    @property
    def indices(self) -> range:
        return range(1, self.size + 1)

    @property
    def receivers(self) -> int:
        """Return the number of holders of the new share set. Their indices are 1..receivers."""
        return self.size - self.pure_dealers

    @property
    def receiver_indices(self) -> range:
        return range(1, self.receivers + 1)

    @property
    def dealer_indices(self) -> tuple[int, ...]:
        """Return the indices of all participants that deal, in ascending order."""
        return tuple(sorted(dealer.index for dealer in self.dealers)) or tuple(self.indices)

    def others(self, index: int) -> tuple[int, ...]:
        return _without(index, self.indices)

    def other_receivers(self, index: int) -> tuple[int, ...]:
        return _without(index, self.receiver_indices)

    def other_dealers(self, index: int) -> tuple[int, ...]:
        return _without(index, self.dealer_indices)

    def verify_key(self, index: int) -> bytes:
        return self.participants[index - 1].verify_key

    def encode(self) -> bytes:
        """Return the canonical encoding of all fields except `allow_single`."""
        writer = Writer().u8(1, "version").text(self.domain, MAX_NAME).text(self.protocol, MAX_NAME)
        writer.fixed(self.digest, HASH_SIZE).u32(self.attempt).text(self.role, MAX_NAME).u32(self.epoch)
        writer.fixed(self.manifest_hash, HASH_SIZE).variable(self.previous_certificate_hash, HASH_SIZE)
        writer.u16(self.threshold).u16(self.size)
        for member in self.participants:
            writer.text(member.node_id, MAX_NODE_ID).fixed(member.verify_key, VERIFY_KEY_SIZE)
        writer.u8(len(self.curves))
        for name in self.curves:
            writer.text(name, MAX_NAME)
        writer.u16(len(self.dealers))
        for dealer in self.dealers:
            writer.u16(dealer.index).u16(dealer.source_index)
        return writer.u16(self.pure_dealers).u8(self.pair_setup).done()

    def session_id(self) -> bytes:
        """Return the 32-byte initial transcript hash T_0.

        The ssid is derived from it and from every participant's nonce (R20).
        """
        return tagged_hash("quorate/session/v1", self.encode())


def read_context(reader: Reader) -> SessionContext:
    """Parse the result of `SessionContext.encode`. Raises `EncodingError`.

    A threshold of 1 is accepted here, because that policy is applied when a session starts.
    """
    if reader.u8("context.version") != 1:
        raise EncodingError("context.version", "is not supported")
    domain, protocol = reader.text(MAX_NAME, "domain"), reader.text(MAX_NAME, "protocol")
    digest, attempt = reader.fixed(HASH_SIZE, "digest"), reader.u32("attempt")
    role, epoch = reader.text(MAX_NAME, "role"), reader.u32("epoch")
    manifest_hash = reader.fixed(HASH_SIZE, "manifest_hash")
    previous = reader.variable(HASH_SIZE, "previous_certificate_hash")
    threshold, size = reader.u16("threshold"), reader.u16("participants")
    if not 1 <= size <= MAX_PARTICIPANTS:
        raise EncodingError("participants", f"must have 1 to {MAX_PARTICIPANTS} entries")
    try:
        roster = tuple(
            Participant(
                index, reader.text(MAX_NODE_ID, "node_id"), reader.fixed(VERIFY_KEY_SIZE, "verify_key")
            )
            for index in range(1, size + 1)
        )
        count = reader.u8("curves")
        if not 1 <= count <= len(CURVE_NAMES):
            raise EncodingError("curves", "the number of curves is invalid")
        curves = tuple(reader.text(MAX_NAME, "curves") for _ in range(count))
        count = reader.u16("dealers")
        if count > size:
            raise EncodingError("dealers", "there are more dealers than participants")
        dealers = tuple(
            Dealer(reader.u16("dealers.index"), reader.u16("dealers.source_index")) for _ in range(count)
        )
        return SessionContext(
            domain=domain,
            protocol=protocol,
            digest=digest,
            attempt=attempt,
            role=role,
            epoch=epoch,
            manifest_hash=manifest_hash,
            previous_certificate_hash=previous,
            threshold=threshold,
            participants=roster,
            curves=curves,
            dealers=dealers,
            pure_dealers=reader.u16("pure_dealers"),
            pair_setup=_read_pair_setup(reader),
            allow_single=True,
        )
    except InvalidParameters as error:
        raise EncodingError(error.field, error.detail) from None


def _read_pair_setup(reader: Reader) -> PairSetup:
    try:
        return PairSetup(reader.u8("pair_setup"))
    except ValueError:
        raise EncodingError("pair_setup", "is not supported") from None

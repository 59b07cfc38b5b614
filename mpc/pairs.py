"""What two holders of a share set keep about each other for ECDSA, and how they make it during the dealing.

For each other holder there are two batches of base transfers, one in each direction (mpc.base_ot). The
senders' points travel in the slot of hello, the receivers' in that of deal. Both are broadcast: everybody's
transcript covers them, though only one holder uses each part. All secrets follow from one seed, so that a
step that runs again sends the same bytes (R23).

Three quarters of the arithmetic come after the last point was sent, and no message depends on them. So the
dealing only checks the points, and gives out `PendingPairs`, which its holder finishes when it has the time.
"""

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from mpc.base_ot import (
    CHOICES_SIZE,
    OFFER_SIZE,
    POINT_SIZE,
    SEED_SIZE,
    TRANSFERS,
    Chosen,
    Offered,
    choose,
    receive,
    send,
)
from mpc.certificate import Statement
from mpc.curves import SECP256K1
from mpc.dealing_messages import Deal, Hello
from mpc.encoding import HASH_SIZE, Reader, Writer, encode_fields, parse_record
from mpc.errors import EncodingError, InvalidPoint, MalformedMessage
from mpc.session import MAX_PAIRED, SessionContext
from mpc.transfer import Transfer

_PAIR_SIZE = CHOICES_SIZE + 3 * TRANSFERS * SEED_SIZE
MAX_PAIRS_BYTES = MAX_PAIRED * (_PAIR_SIZE + 2) + 64
MAX_PENDING_BYTES = MAX_PAIRED * (POINT_SIZE + 2 * OFFER_SIZE + 2) + 128


@dataclass(frozen=True, repr=False)
class Pair:
    """chosen: the holder's transfers as receiver, for extensions in which it sends; offered: as sender."""

    chosen: Chosen
    offered: Offered


@dataclass(frozen=True)
class Pairs:
    """A secret that belongs to one holder of one share set.

    certificate_hash: of the set, 32 bytes; index: the holder's; by_index: every other holder's pair, never in
    repr.
    """

    certificate_hash: bytes
    index: int
    by_index: Mapping[int, Pair] = field(repr=False)

    def encode(self) -> bytes:
        """The record, secrets included: the caller encrypts it."""
        writer = Writer().u8(1, "version").fixed(self.certificate_hash, HASH_SIZE).u16(self.index)
        writer.u16(len(self.by_index))
        for index, pair in sorted(self.by_index.items()):
            writer.u16(index).fixed(pair.chosen.choices, CHOICES_SIZE)
            for seeds in (pair.chosen.seeds, pair.offered.zeros, pair.offered.ones):
                writer.vector(seeds, TRANSFERS, SEED_SIZE)
        return writer.done()

    @classmethod
    def parse(cls, data: bytes) -> "Pairs":
        """Raises EncodingError."""
        return parse_record(data, MAX_PAIRS_BYTES, _read_pairs)


def _read_pairs(reader: Reader) -> Pairs:
    if reader.u8("version") != 1:
        raise EncodingError("pairs.version", "is not known")
    certificate_hash, index = reader.fixed(HASH_SIZE, "certificate_hash"), reader.u16("index")
    by_index = {}
    for _ in range(reader.u16("pairs")):
        other, choices = reader.u16("pairs.index"), reader.fixed(CHOICES_SIZE, "choices")
        seeds, zeros, ones = (reader.vector(TRANSFERS, SEED_SIZE, "seeds") for _ in range(3))
        by_index[other] = Pair(Chosen(choices, seeds), Offered(zeros, ones))
    return Pairs(certificate_hash, index, by_index)


class Exchanged(NamedTuple):
    """What a holder and one other have published for each other.

    sender: the other's B; own, theirs: each one's points as receiver, OFFER_SIZE bytes.
    """

    sender: bytes
    own: bytes
    theirs: bytes


@dataclass(frozen=True)
class PendingPairs:
    """All that a holder's `Pairs` follow from, and as secret as they are.

    certificate_hash, index: as there; ssid: of the dealing; seed: 32 bytes, never in repr; by_index: for
    every other holder.
    """

    certificate_hash: bytes
    index: int
    ssid: bytes
    seed: bytes = field(repr=False)
    by_index: Mapping[int, Exchanged] = field(repr=False)

    def finish(self) -> Pairs:
        """The same pairs whenever it runs; nothing that another holder sent can make it fail (`pair_up`)."""
        secret, pairs = _sender_secret(self.seed), {}
        for other, (sender, own, theirs) in self.by_index.items():
            point = SECP256K1.parse_point(sender)
            chosen = receive(Transfer(self.ssid, other, self.index), self.seed, own, point)
            pairs[other] = Pair(chosen, send(Transfer(self.ssid, self.index, other), secret, theirs))
        return Pairs(self.certificate_hash, self.index, pairs)

    def encode(self) -> bytes:
        """The record, secret included: the caller encrypts it."""
        writer = Writer().u8(1, "version").fixed(self.certificate_hash, HASH_SIZE).u16(self.index)
        writer.fixed(self.ssid, HASH_SIZE).fixed(self.seed, SEED_SIZE).u16(len(self.by_index))
        for index, (sender, own, theirs) in sorted(self.by_index.items()):
            writer.u16(index).fixed(sender, POINT_SIZE).fixed(own, OFFER_SIZE).fixed(theirs, OFFER_SIZE)
        return writer.done()

    @classmethod
    def parse(cls, data: bytes) -> "PendingPairs":
        """Raises EncodingError."""
        return parse_record(data, MAX_PENDING_BYTES, _read_pending)


def _read_pending(reader: Reader) -> PendingPairs:
    if reader.u8("version") != 1:
        raise EncodingError("pending_pairs.version", "is not known")
    certificate_hash, index = reader.fixed(HASH_SIZE, "certificate_hash"), reader.u16("index")
    ssid, seed = reader.fixed(HASH_SIZE, "ssid"), reader.fixed(SEED_SIZE, "seed")
    by_index = {}
    for _ in range(reader.u16("pairs")):
        other, sender = reader.u16("pairs.index"), reader.fixed(POINT_SIZE, "sender")
        by_index[other] = Exchanged(sender, *reader.vector(2, OFFER_SIZE, "offers"))
    return PendingPairs(certificate_hash, index, ssid, seed, by_index)


def hello_slot(context: SessionContext, seed: bytes) -> bytes:
    """What a participant publishes in round 0: a receiver's point B; seed: secret, empty for pure dealers."""
    return SECP256K1.base_multiply(_sender_secret(seed)).encoded if context.pair_setup and seed else b""


def deal_slot(context: SessionContext, ssid: bytes, index: int, seed: bytes) -> bytes:
    """What it publishes in round 1: a receiver's points for each other receiver, in index order."""
    others = context.other_receivers(index) if context.pair_setup and seed else ()
    return b"".join(choose(Transfer(ssid, other, index), seed) for other in others)


def pair_up(
    statement: Statement, index: int, seed: bytes, hellos: Mapping[int, Hello], deals: Mapping[int, Deal]
) -> PendingPairs:
    """A receiver's pairs with all others, from everybody's slots. Raises MalformedMessage."""
    context, by_index = statement.context, {}
    for other in context.other_receivers(index):
        own, theirs = (_offer(context, deals, *pair) for pair in ((index, other), (other, index)))
        # Before `prepared` is signed: later nobody could be named, and the set could not sign (R25).
        check_points(other, hellos[other].pair_setup + theirs)
        by_index[other] = Exchanged(hellos[other].pair_setup, own, theirs)
    return PendingPairs(statement.certificate_hash(), index, statement.ssid, seed, by_index)


def check_points(index: int, slot: bytes) -> None:
    """Is every point of this participant's slot valid? Raises MalformedMessage."""
    try:
        for at in range(0, len(slot), POINT_SIZE):
            SECP256K1.parse_point(slot[at : at + POINT_SIZE])
    except InvalidPoint as error:
        raise MalformedMessage(index, "pair_setup", error.detail) from None


def _offer(context: SessionContext, deals: Mapping[int, Deal], sender: int, recipient: int) -> bytes:
    at = context.other_receivers(sender).index(recipient) * OFFER_SIZE
    return deals[sender].pair_setup[at : at + OFFER_SIZE]


def _sender_secret(seed: bytes) -> bytes:
    uniform = hashlib.sha512(encode_fields("quorate/base-ot-sender/v1", seed)).digest()
    return SECP256K1.scalar_from_uniform(uniform)

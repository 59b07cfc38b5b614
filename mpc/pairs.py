"""The pairwise setup for ECDSA: the base OT seeds that each two holders of a share set create during a
dealing.

A holder has two batches of base transfers with each other holder, one in each direction (`mpc.base_ot`). The
OT senders' points travel in the `pair_setup` field of the hello, and the OT receivers' points in that of the
deal. Both messages are broadcast, so every transcript covers them although each part is for only one holder.
All secrets are derived from one seed, so a repeated step sends the same bytes (R23).

Three quarters of the arithmetic come after the last point was sent, and no message depends on them. So the
dealing only validates the points and returns `PendingPairs`, which the holder finishes later.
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
    OtReceiverSeeds,
    OtSenderSeeds,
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
from mpc.transfer import OtContext

_PAIR_SIZE = CHOICES_SIZE + 3 * TRANSFERS * SEED_SIZE
MAX_PAIRS_BYTES = MAX_PAIRED * (_PAIR_SIZE + 2) + 64
MAX_PENDING_BYTES = MAX_PAIRED * (POINT_SIZE + 2 * OFFER_SIZE + 2) + 128


@dataclass(frozen=True, repr=False)
class Pair:
    """A holder's base OT seeds with one other holder.

    `chosen` is its output as base OT receiver, which it uses as the sender of an extension. `offered` is its
    output as base OT sender.
    """

    chosen: OtReceiverSeeds
    offered: OtSenderSeeds


@dataclass(frozen=True)
class Pairs:
    """One holder's secret pairwise setup for one share set.

    `certificate_hash` (32 bytes) identifies the share set, and `index` is the holder's index. `by_index` has
    the pair with every other holder and never appears in the repr.
    """

    certificate_hash: bytes
    index: int
    by_index: Mapping[int, Pair] = field(repr=False)

    def encode(self) -> bytes:
        """Serialize the pairs, including their secrets, which the caller must encrypt."""
        writer = Writer().u8(1, "version").fixed(self.certificate_hash, HASH_SIZE).u16(self.index)
        writer.u16(len(self.by_index))
        for index, pair in sorted(self.by_index.items()):
            writer.u16(index).fixed(pair.chosen.choices, CHOICES_SIZE)
            for seeds in (pair.chosen.seeds, pair.offered.zeros, pair.offered.ones):
                writer.vector(seeds, TRANSFERS, SEED_SIZE)
        return writer.done()

    @classmethod
    def parse(cls, data: bytes) -> Pairs:
        """Parse the result of `encode`. Raises `EncodingError`."""
        return parse_record(data, MAX_PAIRS_BYTES, _read_pairs)


def _read_pairs(reader: Reader) -> Pairs:
    if reader.u8("version") != 1:
        raise EncodingError("pairs.version", "is not supported")
    certificate_hash, index = reader.fixed(HASH_SIZE, "certificate_hash"), reader.u16("index")
    by_index = {}
    for _ in range(reader.u16("pairs")):
        other, choices = reader.u16("pairs.index"), reader.fixed(CHOICES_SIZE, "choices")
        seeds, zeros, ones = (reader.vector(TRANSFERS, SEED_SIZE, "seeds") for _ in range(3))
        by_index[other] = Pair(OtReceiverSeeds(choices, seeds), OtSenderSeeds(zeros, ones))
    return Pairs(certificate_hash, index, by_index)


class Exchanged(NamedTuple):
    """The base OT messages that a holder and one peer have published for each other.

    `sender` is the peer's point B. `own` and `theirs` are the holder's and the peer's points as OT receiver,
    `OFFER_SIZE` bytes each.
    """

    sender: bytes
    own: bytes
    theirs: bytes


@dataclass(frozen=True)
class PendingPairs:
    """The inputs from which a holder's `Pairs` are computed. They are as secret as the pairs.

    `certificate_hash` and `index` are as in `Pairs`, and `ssid` is that of the dealing. `seed` has 32 bytes
    and never appears in the repr. `by_index` has the messages exchanged with every other holder.
    """

    certificate_hash: bytes
    index: int
    ssid: bytes
    seed: bytes = field(repr=False)
    by_index: Mapping[int, Exchanged] = field(repr=False)

    def finish(self) -> Pairs:
        """Compute the pairs, deterministically.

        Another holder's message cannot make this fail, because `pair_up` has validated all points.
        """
        secret, pairs = _sender_secret(self.seed), {}
        for other, (sender, own, theirs) in self.by_index.items():
            point = SECP256K1.parse_point(sender)
            chosen = receive(OtContext(self.ssid, other, self.index), self.seed, own, point)
            pairs[other] = Pair(chosen, send(OtContext(self.ssid, self.index, other), secret, theirs))
        return Pairs(self.certificate_hash, self.index, pairs)

    def encode(self) -> bytes:
        """Serialize the pending pairs, including the secret seed, which the caller must encrypt."""
        writer = Writer().u8(1, "version").fixed(self.certificate_hash, HASH_SIZE).u16(self.index)
        writer.fixed(self.ssid, HASH_SIZE).fixed(self.seed, SEED_SIZE).u16(len(self.by_index))
        for index, (sender, own, theirs) in sorted(self.by_index.items()):
            writer.u16(index).fixed(sender, POINT_SIZE).fixed(own, OFFER_SIZE).fixed(theirs, OFFER_SIZE)
        return writer.done()

    @classmethod
    def parse(cls, data: bytes) -> PendingPairs:
        """Parse the result of `encode`. Raises `EncodingError`."""
        return parse_record(data, MAX_PENDING_BYTES, _read_pending)


def _read_pending(reader: Reader) -> PendingPairs:
    if reader.u8("version") != 1:
        raise EncodingError("pending_pairs.version", "is not supported")
    certificate_hash, index = reader.fixed(HASH_SIZE, "certificate_hash"), reader.u16("index")
    ssid, seed = reader.fixed(HASH_SIZE, "ssid"), reader.fixed(SEED_SIZE, "seed")
    by_index = {}
    for _ in range(reader.u16("pairs")):
        other, sender = reader.u16("pairs.index"), reader.fixed(POINT_SIZE, "sender")
        by_index[other] = Exchanged(sender, *reader.vector(2, OFFER_SIZE, "offers"))
    return PendingPairs(certificate_hash, index, ssid, seed, by_index)


def hello_slot(context: SessionContext, seed: bytes) -> bytes:
    """Return the `pair_setup` field of round 0: a new holder's point B as base OT sender.

    `seed` is secret. The result is empty for a pure dealer, whose `seed` is empty, and without a pairwise
    setup.
    """
    return SECP256K1.base_multiply(_sender_secret(seed)).encoded if context.pair_setup and seed else b""


def deal_slot(context: SessionContext, ssid: bytes, index: int, seed: bytes) -> bytes:
    """Return the `pair_setup` field of round 1: the points as OT receiver for each other holder, by index."""
    others = context.other_receivers(index) if context.pair_setup and seed else ()
    return b"".join(choose(OtContext(ssid, other, index), seed) for other in others)


def pair_up(
    statement: Statement, index: int, seed: bytes, hellos: Mapping[int, Hello], deals: Mapping[int, Deal]
) -> PendingPairs:
    """Validate the other holders' base OT messages for holder `index` and return its pending pairs.

    Raises `MalformedMessage`.
    """
    context, by_index = statement.context, {}
    for other in context.other_receivers(index):
        own, theirs = (_find_offer(context, deals, *pair) for pair in ((index, other), (other, index)))
        # The points must be validated before `prepared` is signed. Afterwards nobody could be blamed, and the
        # share set would be unable to sign (R25).
        check_points(other, hellos[other].pair_setup + theirs)
        by_index[other] = Exchanged(hellos[other].pair_setup, own, theirs)
    return PendingPairs(statement.certificate_hash(), index, statement.ssid, seed, by_index)


def check_points(index: int, slot: bytes) -> None:
    """Validate every point in a `pair_setup` field of participant `index`. Raises `MalformedMessage`."""
    try:
        for at in range(0, len(slot), POINT_SIZE):
            SECP256K1.parse_point(slot[at : at + POINT_SIZE])
    except InvalidPoint as error:
        raise MalformedMessage(index, "pair_setup", error.detail) from None


def _find_offer(context: SessionContext, deals: Mapping[int, Deal], sender: int, recipient: int) -> bytes:
    """Return the part of the `pair_setup` in the deal of `sender` that is meant for `recipient`."""
    at = context.other_receivers(sender).index(recipient) * OFFER_SIZE
    return deals[sender].pair_setup[at : at + OFFER_SIZE]


def _sender_secret(seed: bytes) -> bytes:
    """Derive the base OT sender's scalar b from the secret `seed`."""
    uniform = hashlib.sha512(encode_fields("quorate/base-ot-sender/v1", seed)).digest()
    return SECP256K1.scalar_from_uniform(uniform)

"""Base oblivious transfer (OT): 128 endemic OTs of random seeds (Masny and Rindal, ePrint 2019/706).

The sender publishes B = b*G. For each transfer, the receiver with choice bit c sends two points: r_(1-c) is
uniform, and r_c = a*G - H_c(r_(1-c)). The sender's seeds are hashes of b*(r_k + H_k(r_(1-k))) for k = 0, 1.
The receiver knows only seed c, which is the hash of a*B. H determines one of the two sums only after both
points are fixed, so nobody can know the discrete logarithms of both sums.

A sender uses one B for all of its transfers. Such batches have been broken when the hashes did not separate
the transfers (McQuoid, Rosulek and Roy, ePrint 2021/682). Here H and the seeds are bound to the session, the
roles and the number of the transfer, and the seeds are also bound to both points. The choice bits come from a
CSPRNG, and both points are uniform for either choice.
"""

import hashlib
from dataclasses import dataclass

from mpc.bits import Bits, from_rows, np, to_rows, unpack
from mpc.curves import SECP256K1, Point
from mpc.encoding import HASH_SIZE, encode_field, encode_fields
from mpc.errors import PointAtInfinity
from mpc.secp256k1 import UNIFORM_SIZE, diffie_hellman, point_from_uniform
from mpc.transfer import OtContext

# The OT extension needs one column for each bit of computational security (ePrint 2015/546).
TRANSFERS = 128
SEED_SIZE = 32
CHOICES_SIZE = TRANSFERS // 8
POINT_SIZE = SECP256K1.point_size
OFFER_SIZE = TRANSFERS * 2 * POINT_SIZE


@dataclass(frozen=True, repr=False)
class OtReceiverSeeds:
    """The receiver's output of a batch of base OTs.

    `choices` holds the choice bits in 16 bytes, with the first transfer in the highest bit. `seeds` holds the
    chosen seed of each transfer.
    """

    choices: bytes
    seeds: tuple[bytes, ...]


@dataclass(frozen=True, repr=False)
class OtSenderSeeds:
    """The sender's output of a batch of base OTs: each transfer's seeds for choice 0 and for choice 1."""

    zeros: tuple[bytes, ...]
    ones: tuple[bytes, ...]


@dataclass(frozen=True, repr=False)
class _OtReceiverSecrets:
    """The receiver's choice bits and, for each transfer, the scalar a and the bytes behind r_(1-c)."""

    choices: bytes
    scalars: tuple[bytes, ...]
    others: tuple[bytes, ...]


class _BatchHashes:
    """The hash functions of one batch. The prefix that all of its transfers share is encoded only once."""

    def __init__(self, transfer: OtContext) -> None:
        self._point = transfer.first("quorate/base-ot-point/v1", 2)
        self._seed = transfer.first("quorate/base-ot-seed/v1", 3)

    def point(self, label: bytes, other: bytes) -> Point:
        """Return H_choice(`other`). `label` is two bytes: the transfer's number and the choice."""
        fields = encode_field(label) + encode_field(other)
        return point_from_uniform(hashlib.sha512(self._point + fields).digest())

    def seed(self, label: bytes, pair: bytes, secret: bytes) -> bytes:
        """Return the seed for `label`, from both points of the transfer and the shared `secret`."""
        fields = encode_field(label) + encode_field(pair) + encode_field(secret)
        return hashlib.sha256(self._seed + fields).digest()


def choose(transfer: OtContext, seed: bytes) -> bytes:
    """Return the receiver's message, two points for each transfer, derived from the secret `seed`."""
    secrets, hashes = _derive_receiver_secrets(transfer, seed), _BatchHashes(transfer)
    bits, points = unpack(secrets.choices), []
    for label, opposite, scalar, uniform in zip(
        _labels(bits), _labels(bits ^ np.uint8(1)), secrets.scalars, secrets.others, strict=True
    ):
        other = point_from_uniform(uniform).encoded
        chosen = SECP256K1.subtract(SECP256K1.base_multiply(scalar), hashes.point(label, other)).encoded
        # H takes variable time, and anybody can compute both hashes of a pair. If only the needed one were
        # computed, its time would show the choice.
        hashes.point(opposite, chosen)
        points += [chosen, other]
    pairs = from_rows(points, POINT_SIZE).reshape(TRANSFERS, 2, POINT_SIZE)
    # Each choice becomes a mask of 0 or 255, which swaps the two points without a branch.
    swaps = (pairs ^ pairs[:, ::-1]) & np.negative(bits).reshape(TRANSFERS, 1, 1)
    return (pairs ^ swaps).tobytes()


def receive(transfer: OtContext, seed: bytes, offer: bytes, sender: Point) -> OtReceiverSeeds:
    """Compute the seeds that the receiver chose.

    `offer` is the message that `choose` returned for the same `seed`, and `sender` is the sender's point B.
    """
    secrets, hashes = _derive_receiver_secrets(transfer, seed), _BatchHashes(transfer)
    seeds = tuple(
        hashes.seed(label, _point_pair(offer, number), diffie_hellman(secrets.scalars[number], sender))
        for number, label in enumerate(_labels(unpack(secrets.choices)))
    )
    return OtReceiverSeeds(secrets.choices, seeds)


def send(transfer: OtContext, secret: bytes, offer: bytes) -> OtSenderSeeds:
    """Compute the sender's two seeds for each transfer.

    `secret` is the scalar b, and `offer` is the receiver's message of `OFFER_SIZE` bytes. Raises
    `InvalidPoint`.
    """
    hashes = _BatchHashes(transfer)
    zeros: list[bytes] = []
    ones: list[bytes] = []
    for number in range(TRANSFERS):
        pair = _point_pair(offer, number)
        encoded = pair[:POINT_SIZE], pair[POINT_SIZE:]
        for choice, seeds in enumerate((zeros, ones)):
            label, point = bytes([number, choice]), SECP256K1.parse_point(encoded[choice])
            hashed = hashes.point(label, encoded[1 - choice])
            try:
                exchanged = diffie_hellman(secret, SECP256K1.add(point, hashed))
            except PointAtInfinity:
                # Such a receiver only makes its own seed public. It still cannot compute the other seed.
                exchanged = bytes(HASH_SIZE)
            seeds.append(hashes.seed(label, pair, exchanged))
    return OtSenderSeeds(tuple(zeros), tuple(ones))


def _derive_receiver_secrets(transfer: OtContext, seed: bytes) -> _OtReceiverSecrets:
    """Expand the secret `seed` into the receiver's secrets for one batch."""
    fields = encode_fields("quorate/base-ot-secrets/v1", seed, transfer.hash("quorate/base-ot/v1"))
    stream = hashlib.shake_256(fields).digest(CHOICES_SIZE + 2 * TRANSFERS * UNIFORM_SIZE)
    drawn = [stream[at : at + UNIFORM_SIZE] for at in range(CHOICES_SIZE, len(stream), UNIFORM_SIZE)]
    scalars = tuple(SECP256K1.scalar_from_uniform(uniform) for uniform in drawn[:TRANSFERS])
    return _OtReceiverSecrets(stream[:CHOICES_SIZE], scalars, tuple(drawn[TRANSFERS:]))


def _labels(bits: Bits) -> list[bytes]:
    """Return each transfer's number and bit as two bytes, without making a Python integer of the bit."""
    return to_rows(np.column_stack([np.arange(TRANSFERS, dtype=np.uint8), bits]))


def _point_pair(offer: bytes, number: int) -> bytes:
    return offer[number * 2 * POINT_SIZE : (number + 1) * 2 * POINT_SIZE]

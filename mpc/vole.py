"""Two-party multiplication: the random vector OLE (VOLE) of DKLs23 (ePrint 2023/765, Protocol 5.2).

Alice has two scalars a, and Bob gets a random scalar b. Afterwards they hold additive shares c and d with c +
d = a * b for each a. Bob's b is the inner product of his choice bits with a public gadget vector. In transfer
j, Alice has two pads and Bob has the pad for his bit. A correction turns the pads into shares of bit * a.

There are more choice bits than b has bits. A cheating Alice can learn some of them by guessing and passing
the check, and b must still stay close to uniform. The paper used 416 = 256 + 2 * 80 transfers. Its proof has
since been corrected (ePrint 2026/654): 80 bits of statistical security need 454 transfers, and 416 give 69.8
bits.

A third pad carries a random scalar under the same bit, which masks a random linear combination of both
products for the consistency check. One such scalar suffices, because the order is close to 2^256. The
combination must depend on everything that was sent for the transfers (ePrint 2026/976).

Secrets are only ever bytes or rows of `mpc.limbs`, because the time that Python takes to compute with an
integer depends on its value.
"""

import hashlib
import hmac
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cache

from mpc.base_ot import OtSenderSeeds
from mpc.bits import unpack
from mpc.curves import SCALAR_SIZE
from mpc.encoding import HASH_SIZE, encode_fields
from mpc.errors import BannedParticipant
from mpc.limbs import LIMBS, Limbs, combine, decode, differences, encode, inner_residues
from mpc.ot_extension import PAD_SIZE, Columns, Correlation, pads, request, sender_pads
from mpc.transfer import OtContext
from mpc.universal_hash import HASH_SIZE as MASK_SIZE

# The number of oblivious transfers for one b.
TRANSFERS = 456
CHOICES_SIZE, CORRECTIONS_SIZE = TRANSFERS // 8, TRANSFERS * PAD_SIZE
# The size of Alice's message for one item.
PRODUCT_SIZE = CORRECTIONS_SIZE + SCALAR_SIZE + HASH_SIZE

Scalars = tuple[bytes, bytes]
Random = Callable[[int], bytes]


@dataclass(frozen=True, repr=False)
class BobSecrets:
    """Bob's secrets for a batch of products. `factors` holds his scalar b for each item."""

    columns: Columns
    factors: tuple[bytes, ...]


@cache
def gadget() -> Limbs:
    """Return the public gadget vector, whose uniform scalars are derived from a fixed hash."""
    return decode(hashlib.shake_256(encode_fields("quorate/gadget/v1")).digest(TRANSFERS * SCALAR_SIZE))


def want(
    transfer: OtContext, nonce: bytes, seeds: OtSenderSeeds, items: int, random: Random
) -> tuple[BobSecrets, bytes]:
    """Run Bob's first step: draw b for each item, and return his secrets and his OT extension request.

    `nonce` is Bob's fresh nonce.
    """
    choices = random(CHOICES_SIZE * items)
    columns, message = request(transfer, nonce, seeds, choices, random(MASK_SIZE))
    bits = unpack(choices).reshape(items, TRANSFERS)
    return BobSecrets(columns, _encode_scalars(bits @ gadget())), message


def multiply(
    transfer: OtContext,
    correlation: Correlation,
    item: int,
    inputs: Sequence[bytes],
    random: Random,
) -> tuple[Scalars, bytes]:
    """Run Alice's step for one item: return her shares of `inputs` times Bob's b, and her message.

    The session of `transfer` must cover a fresh nonce of Alice.
    """
    binding = _pad_binding(transfer, correlation.challenge, item)
    zeros, ones = (b"".join(each) for each in sender_pads(binding, correlation, _item_transfers(item)))
    added = b"".join([*inputs, random(SCALAR_SIZE)])
    # These values are not used. The published vectors (docs/vectors.json) fix the sequence of all draws.
    for _ in range(3):
        random(8)
    corrections = differences(zeros, ones, decode(added))
    challenges = _challenges(transfer, correlation.transcript, item, corrections)
    # The last row holds Alice's scalars and her mask, whose check value she opens.
    rows = decode(zeros + added, PAD_SIZE)
    checks = encode(_check_values(rows, challenges))
    proof = _check_digest(transfer, item, checks[:-SCALAR_SIZE])
    left, right = _encode_scalars(-_gadget_sums(rows[:-1]))
    return (left, right), corrections + checks[-SCALAR_SIZE:] + proof


def complete(transfer: OtContext, wanted: BobSecrets, item: int, message: bytes) -> Scalars:
    """Run Bob's last step for one item: return his shares of Alice's two scalars times his b.

    `message` is Alice's message of `PRODUCT_SIZE` bytes. Raises `BannedParticipant` if she did not use the
    same two scalars in all transfers.
    """
    corrections, proof = message[:CORRECTIONS_SIZE], message[-HASH_SIZE:]
    opened = decode(message[CORRECTIONS_SIZE:-HASH_SIZE])
    challenges = _challenges(transfer, wanted.columns.transcript, item, corrections)
    used = _item_transfers(item)
    bits = unpack(wanted.columns.choices)[used].reshape(-1, 1)
    own_pads = pads(_pad_binding(transfer, wanted.columns.challenge, item), wanted.columns.rows[used])
    shares = decode(b"".join(own_pads), PAD_SIZE) + bits * decode(corrections, PAD_SIZE)
    checks = encode(_check_values(shares, challenges) - bits * opened)
    if not hmac.compare_digest(_check_digest(transfer, item, checks), proof):
        raise BannedParticipant(
            transfer.sender,
            "product_check",
            "the participant used different scalars in different transfers",
        )
    left, right = _encode_scalars(_gadget_sums(shares))
    return left, right


def _item_transfers(item: int) -> slice:
    """Return the slice of the batch's transfers that belongs to `item`."""
    return slice(item * TRANSFERS, (item + 1) * TRANSFERS)


def _gadget_sums(rows: Limbs) -> Limbs:
    """Return the inner products of the gadget vector with the first two columns of scalars."""
    return inner_residues(gadget(), rows[:, : 2 * LIMBS])


def _challenges(transfer: OtContext, transcript: bytes, item: int, corrections: bytes) -> tuple[int, int]:
    """Return the two Fiat-Shamir coefficients of the consistency check."""
    number = item.to_bytes(2, "big")
    wide = transfer.uniform("quorate/product-challenge/v2", transcript, number, corrections)
    return int.from_bytes(wide[:SCALAR_SIZE], "big"), int.from_bytes(wide[SCALAR_SIZE:], "big")


def _pad_binding(transfer: OtContext, challenge: bytes, item: int) -> bytes:
    return transfer.hash("quorate/product-pads/v1", challenge, item.to_bytes(2, "big"))


def _check_values(rows: Limbs, challenges: tuple[int, int]) -> Limbs:
    """Return the random linear combination of each row's first two scalars, masked with its third scalar."""
    values: Limbs = combine(rows[:, : 2 * LIMBS], challenges) + rows[:, 2 * LIMBS :]
    return values


def _encode_scalars(rows: Limbs) -> tuple[bytes, ...]:
    encoded = encode(rows)
    return tuple(encoded[at : at + SCALAR_SIZE] for at in range(0, len(encoded), SCALAR_SIZE))


def _check_digest(transfer: OtContext, item: int, checks: bytes) -> bytes:
    return transfer.hash("quorate/product-check/v1", item.to_bytes(2, "big"), checks)

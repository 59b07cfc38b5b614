"""OT extension: many random oblivious transfers from 128, by IKNP with the consistency check of SoftSpokenOT.

This is the protocol of Keller, Orsini and Scholl (ePrint 2015/546) in the corrected form of Roy's
SoftSpokenOT (ePrint 2022/192), with one bit for each column (k = 1). The base transfers ran in the opposite
direction. So the extension's receiver knows both seeds of each column, and its sender knows the seed for its
secret bit D_k.

    receiver  t0_k, t1_k = expansions of the seeds of column k; u_k = t0_k + t1_k + x for the choice bits x
    sender    q_k = t_(D_k) + D_k * u_k = t0_k + D_k * x, so row j is t0_j + x_j * D
    both      the pads of transfer j are hashes of row j and of row j + D; the receiver knows one of them

The consistency check forces all columns to use the same x. A linear hash h, chosen by Fiat-Shamir after all
u_k are fixed, must satisfy h(q_k) = h(t0_k) + D_k * h(x) in every column. Each vector ends in 256 extra bits,
which are added to its hash to mask it. The receiver sends only a hash of all h(t0_k), which the sender can
recompute. Two different strings collide with probability below 2^-240, so after 2^128 tries at the
Fiat-Shamir hash the probability is still below 2^-98. A cheating receiver can still learn bits of D by
guessing them and passing the check, which is why a failed check bans it (R31).

Security does not depend on a session id that another party supplies (R20). The expansions are bound to a
nonce of the receiver, because a repeated expansion would reveal its x. The pads are bound to a nonce of the
sender, because a repetition would reveal both of its pads.
"""

import hashlib
import hmac
from collections.abc import Sequence
from dataclasses import dataclass

from mpc.base_ot import CHOICES_SIZE, TRANSFERS, OtReceiverSeeds, OtSenderSeeds
from mpc.bits import Bits, from_rows, np, to_rows, transpose, unpack
from mpc.errors import BannedParticipant
from mpc.transfer import OtContext
from mpc.universal_hash import HASH_SIZE, linear_hashes

PAD_SIZE = 96


@dataclass(frozen=True, repr=False)
class Columns:
    """The receiver's secret output of an OT extension.

    `choices` holds the bits x, and `rows` holds t0_j, 16 bytes each. `challenge` is the challenge of the
    consistency check. `transcript` is the hash of everything that the receiver sent.
    """

    choices: bytes
    rows: Bits
    challenge: bytes
    transcript: bytes


@dataclass(frozen=True, repr=False)
class Correlation:
    """The sender's secret output of an OT extension. `delta` is D, and `rows` holds q_j, 16 bytes each."""

    delta: bytes
    rows: Bits
    challenge: bytes
    transcript: bytes


def request_size(transfers: int) -> int:
    """Return the size in bytes of the receiver's message. `transfers` must be a multiple of 8."""
    return TRANSFERS * (transfers // 8 + HASH_SIZE) + 2 * HASH_SIZE


def request(
    transfer: OtContext, nonce: bytes, seeds: OtSenderSeeds, choices: bytes, mask: bytes
) -> tuple[Columns, bytes]:
    """Run the receiver's side of the extension, and return its secret output and its only message.

    `choices` and the 32-byte `mask` must come from a CSPRNG. `nonce` is the receiver's fresh nonce.
    """
    size = len(choices) + HASH_SIZE
    vectors = from_rows([choices, mask, *_expand_seeds(transfer, nonce, seeds.zeros, size)], size)
    vector, columns = vectors[0], vectors[1:]
    ones = from_rows(_expand_seeds(transfer, nonce, seeds.ones, size), size)
    corrections = (columns ^ ones ^ vector).tobytes()
    challenge = transfer.hash("quorate/ot-extension/v1", nonce, corrections)
    hashes = _masked_hashes(transfer, challenge, vectors)
    proof = hashes[0].tobytes() + _check_digest(transfer, challenge, hashes[1:])
    rows = transpose(columns[:, :-HASH_SIZE])
    message = corrections + proof
    return Columns(choices, rows, challenge, _transcript(transfer, nonce, message)), message


def accept(transfer: OtContext, nonce: bytes, seeds: OtReceiverSeeds, message: bytes) -> Correlation:
    """Run the sender's side of the extension on the receiver's `message` of `request_size` bytes.

    `nonce` is the receiver's nonce. Raises `BannedParticipant` if the columns do not all use the same choice
    bits.
    """
    corrections, proof = message[: -2 * HASH_SIZE], message[-2 * HASH_SIZE :]
    size = len(corrections) // TRANSFERS
    # Each bit of D becomes a mask of 0 or 255, which avoids a branch on a secret.
    delta = np.negative(unpack(seeds.choices))[:, np.newaxis]
    expanded = from_rows(_expand_seeds(transfer, nonce, seeds.seeds, size), size)
    columns = expanded ^ (np.frombuffer(corrections, np.uint8).reshape(-1, size) & delta)
    challenge = transfer.hash("quorate/ot-extension/v1", nonce, corrections)
    hashes = _masked_hashes(transfer, challenge, columns)
    expected = hashes ^ (np.frombuffer(proof[:HASH_SIZE], np.uint8) & delta)
    if not hmac.compare_digest(_check_digest(transfer, challenge, expected), proof[HASH_SIZE:]):
        raise BannedParticipant(
            transfer.receiver, "ot_extension_check", "the columns use inconsistent choice bits"
        )
    transcript = _transcript(transfer, nonce, message)
    return Correlation(seeds.choices, transpose(columns[:, :-HASH_SIZE]), challenge, transcript)


def pads(binding: bytes, rows: Bits) -> list[bytes]:
    """Hash each row to a 96-byte pad. The 32-byte `binding` must cover a fresh nonce of the sender."""
    # Each pad takes one SHAKE128 permutation: 52 bytes of input, all parts of fixed length, and 96 of output.
    count, start = len(rows), HASH_SIZE + 4
    inputs = np.empty((count, start + CHOICES_SIZE), np.uint8)
    inputs[:, :HASH_SIZE] = np.frombuffer(binding, np.uint8)
    inputs[:, HASH_SIZE:start] = np.arange(count, dtype=">u4").view(np.uint8).reshape(count, 4)
    inputs[:, start:] = rows
    shake = hashlib.shake_128
    return [shake(data).digest(PAD_SIZE) for data in to_rows(inputs)]


def sender_pads(binding: bytes, correlation: Correlation, used: slice) -> tuple[list[bytes], list[bytes]]:
    """Return the pads for choice 0 and the pads for choice 1 of the transfers in the slice `used`."""
    rows = correlation.rows[used]
    return pads(binding, rows), pads(binding, rows ^ np.frombuffer(correlation.delta, np.uint8))


def _transcript(transfer: OtContext, nonce: bytes, message: bytes) -> bytes:
    return transfer.hash("quorate/ot-extension-transcript/v1", nonce, message)


def _expand_seeds(transfer: OtContext, nonce: bytes, seeds: Sequence[bytes], size: int) -> list[bytes]:
    """Expand each base OT seed to a column of `size` bytes that is bound to the receiver's `nonce`."""
    binding = transfer.hash("quorate/ot-expansion/v1", nonce)
    shake = hashlib.shake_128
    return [shake(binding + seed).digest(size) for seed in seeds]


def _masked_hashes(transfer: OtContext, challenge: bytes, vectors: Bits) -> Bits:
    """Return the linear hash h of each vector, masked with the vector's last 256 bits."""
    key = transfer.uniform("quorate/ot-extension-key/v1", challenge)
    hashes: Bits = linear_hashes(key, vectors[:, :-HASH_SIZE]) ^ vectors[:, -HASH_SIZE:]
    return hashes


def _check_digest(transfer: OtContext, challenge: bytes, hashes: Bits) -> bytes:
    return transfer.hash("quorate/ot-extension-check/v1", challenge, hashes.tobytes())

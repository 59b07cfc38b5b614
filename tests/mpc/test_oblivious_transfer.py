"""Tests of the oblivious transfer layers below ECDSA: what each transfers, and that a cheater gets only one
guess (R31).
"""

import hashlib
import secrets
from itertools import count

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from mpc import base_ot, ot_extension, vole
from mpc.base_ot import (
    OFFER_SIZE,
    POINT_SIZE,
    TRANSFERS,
    OtReceiverSeeds,
    OtSenderSeeds,
    choose,
    receive,
    send,
)
from mpc.bits import unpack
from mpc.curves import SCALAR_SIZE, SECP256K1, Point
from mpc.errors import BannedParticipant
from mpc.limbs import Limbs, differences
from mpc.ot_extension import PAD_SIZE, accept, pads, request, request_size, sender_pads
from mpc.transfer import OtContext

SESSION = bytes(range(32))
BASE, EXTENSION = OtContext(SESSION, 2, 1), OtContext(SESSION, 1, 2)
SECRET = SECP256K1.encode_int(7)


def seeded(number: int) -> bytes:
    return hashlib.sha256(number.to_bytes(4, "big")).digest()


def seeded_bytes(size: int) -> bytes:
    return hashlib.shake_128(b"choices").digest(size)


def base_transfers(seed: bytes = seeded(0)) -> tuple[OtReceiverSeeds, OtSenderSeeds]:
    offer = choose(BASE, seed)
    return receive(BASE, seed, offer, SECP256K1.base_multiply(SECRET)), send(BASE, SECRET, offer)


CHOSEN, OFFERED = base_transfers()


def integer(scalar: bytes) -> int:
    return int.from_bytes(scalar, "big")


# ---------------------------------------------------------------------------------------- base transfers


def test_the_receiver_has_the_seed_of_its_choice_and_not_the_other() -> None:
    for number, choice in enumerate(unpack(CHOSEN.choices).tolist()):
        both = OFFERED.zeros[number], OFFERED.ones[number]
        assert CHOSEN.seeds[number] == both[choice] != both[1 - choice]
    assert len({*OFFERED.zeros, *OFFERED.ones}) == 2 * TRANSFERS


def test_choice_bits_are_unbiased_and_uncorrelated_with_point_prefixes() -> None:
    """Devious Transfer (2024): keys were taken from an implementation whose choices could be told."""
    batches = 40
    ones = told = 0
    for number in range(batches):
        seed = seeded(number)
        offer = choose(BASE, seed)
        choices = unpack(receive(BASE, seed, offer, SECP256K1.base_multiply(SECRET)).choices).tolist()
        prefixes = [prefix & 1 for prefix in offer[:: 2 * POINT_SIZE]]
        ones += sum(choices)
        told += sum(choice == prefix for choice, prefix in zip(choices, prefixes, strict=True))
    total = batches * TRANSFERS
    # Five standard deviations; the seeds are fixed, so the outcome is too.
    for counted in (ones, told):
        assert abs(counted - total / 2) < 5 * (total / 4) ** 0.5


def test_the_receiver_hashes_the_same_points_as_the_sender(monkeypatch: pytest.MonkeyPatch) -> None:
    """Hashing to the curve takes variable time, so the set of its inputs must follow from the message."""
    hashed, point = [], base_ot._BatchHashes.point

    def record(hashes: base_ot._BatchHashes, label: bytes, other: bytes) -> Point:
        hashed.append(label + other)
        return point(hashes, label, other)

    monkeypatch.setattr(base_ot._BatchHashes, "point", record)
    offer = choose(BASE, seeded(0))
    by_receiver = sorted(hashed)
    hashed.clear()
    send(BASE, SECRET, offer)
    assert by_receiver == sorted(hashed)


def test_seeds_belong_to_one_session_and_direction() -> None:
    seed = seeded(0)
    offer = choose(BASE, seed)
    for other in (OtContext(SESSION, 1, 2), OtContext(bytes(32), 2, 1), OtContext(SESSION, 3, 1)):
        assert not {*send(other, SECRET, offer).zeros} & {*OFFERED.zeros, *OFFERED.ones}


def test_a_receiver_whose_points_cancel_learns_one_seed_only() -> None:
    """One sum is neutral, so everybody knows its seed; the other follows from a hash of that very point."""
    offer = bytearray(choose(BASE, seeded(0)))
    other = bytes(offer[POINT_SIZE : 2 * POINT_SIZE])
    offer[:POINT_SIZE] = SECP256K1.negate(base_ot._BatchHashes(BASE).point(bytes(2), other)).encoded
    assert len(offer) == OFFER_SIZE
    made = send(BASE, SECRET, bytes(offer))
    assert made.zeros[0] != made.ones[0] != OFFERED.ones[0]


# ---------------------------------------------------------------------------------------- extension


@settings(max_examples=20)
@given(
    st.binary(min_size=1, max_size=60),
    st.binary(min_size=32, max_size=32),
    st.binary(min_size=32, max_size=32),
)
def test_the_receiver_has_the_pad_of_each_choice_and_not_the_other(
    choices: bytes, mask: bytes, nonce: bytes
) -> None:
    columns, message = request(EXTENSION, nonce, OFFERED, choices, mask)
    assert len(message) == request_size(8 * len(choices))
    correlation = accept(EXTENSION, nonce, CHOSEN, message)
    binding = seeded(1)
    zeros, ones = sender_pads(binding, correlation, slice(None))
    for choice, known, *both in zip(
        unpack(choices).tolist(), pads(binding, columns.rows), zeros, ones, strict=True
    ):
        assert known == both[choice] != both[1 - choice]


def test_r20_fresh_nonces_give_different_requests_and_pads_in_the_same_context() -> None:
    """Only fresh nonces keep two sessions apart to which a coordinator gave the same names."""
    choices, mask = seeded(1), seeded(2)
    messages = [request(EXTENSION, seeded(nonce), OFFERED, choices, mask)[1] for nonce in (3, 4)]
    first, second = (np.frombuffer(message, np.uint8) for message in messages)
    assert 0.45 < unpack((first ^ second).tobytes()).mean() < 0.55
    columns, _ = request(EXTENSION, seeded(3), OFFERED, choices, mask)
    assert not {*pads(seeded(5), columns.rows)} & {*pads(seeded(6), columns.rows)}


@pytest.mark.parametrize("at", [0, 47, 48 * TRANSFERS - 1, 48 * TRANSFERS, 48 * TRANSFERS + 63])
def test_a_request_with_any_bit_changed_is_a_reason_to_ban(at: int) -> None:
    _, message = request(EXTENSION, seeded(3), OFFERED, bytes(16), bytes(32))
    forged = bytearray(message)
    forged[at] ^= 4
    with pytest.raises(BannedParticipant) as caught:
        accept(EXTENSION, seeded(3), CHOSEN, bytes(forged))
    assert (caught.value.index, caught.value.code) == (2, "ot_extension_check")


@pytest.mark.parametrize("column", range(0, TRANSFERS, 9))
def test_a_receiver_that_cheats_in_one_column_is_banned_exactly_if_the_secret_bit_is_1(
    column: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It passes where the sender's secret bit is 0, and is banned where it is 1: never a second bet."""
    expand = ot_extension._expand_seeds

    def cheat(transfer: OtContext, nonce: bytes, seeds: tuple[bytes, ...], size: int) -> list[bytes]:
        made = expand(transfer, nonce, seeds, size)
        if seeds is OFFERED.ones:
            made[column] = bytes([made[column][0] ^ 1]) + made[column][1:]
        return made

    monkeypatch.setattr(ot_extension, "_expand_seeds", cheat)
    _, message = request(EXTENSION, seeded(3), OFFERED, bytes(16), bytes(32))
    monkeypatch.undo()
    if unpack(CHOSEN.choices)[column]:
        with pytest.raises(BannedParticipant):
            accept(EXTENSION, seeded(3), CHOSEN, message)
    else:
        accept(EXTENSION, seeded(3), CHOSEN, message)


# ---------------------------------------------------------------------------------------- products


scalars = st.integers(1, SECP256K1.order - 1).map(SECP256K1.encode_int)


@settings(max_examples=15)
@given(st.lists(st.tuples(scalars, scalars), min_size=1, max_size=3))
def test_both_shares_of_a_product_add_up_to_it(inputs: list[tuple[bytes, bytes]]) -> None:
    nonce = secrets.token_bytes(32)
    wanted, message = vole.want(EXTENSION, nonce, OFFERED, len(inputs), secrets.token_bytes)
    correlation = accept(EXTENSION, nonce, CHOSEN, message)
    for item, pair in enumerate(inputs):
        left, product = vole.multiply(EXTENSION, correlation, item, pair, secrets.token_bytes)
        assert len(product) == vole.PRODUCT_SIZE
        right = vole.complete(EXTENSION, wanted, item, product)
        for scalar, c, d in zip(pair, left, right, strict=True):
            expected = integer(scalar) * integer(wanted.factors[item]) % SECP256K1.order
            assert (integer(c) + integer(d)) % SECP256K1.order == expected


def test_a_batch_gives_the_known_bytes() -> None:
    """Of three items, where docs/vectors.json has one: all messages and shares under one hash."""
    known, drawn = "f91938a40ac8f3b7fe76c38e0ee7c82c5c5fe345a72fb3b71ef34e866d311e0b", count()

    def random(size: int) -> bytes:
        return hashlib.shake_128(seeded(next(drawn))).digest(size)

    wanted, message = vole.want(EXTENSION, seeded(3), OFFERED, 3, random)
    correlation, said = accept(EXTENSION, seeded(3), CHOSEN, message), [message, *wanted.factors]
    for item in range(3):
        inputs = SECP256K1.encode_int(5 + item), SECP256K1.encode_int(-1 - item)
        shares, product = vole.multiply(EXTENSION, correlation, item, inputs, random)
        said += [*shares, product, *vole.complete(EXTENSION, wanted, item, product)]
    assert hashlib.sha256(b"".join(said)).hexdigest() == known


def test_the_challenge_of_a_product_depends_on_the_whole_request() -> None:
    """Also on what the check of the transfers adds to it (ePrint 2026/976)."""
    columns, _ = request(EXTENSION, seeded(3), OFFERED, seeded_bytes(vole.CHOICES_SIZE), seeded(4))
    others = request(EXTENSION, seeded(3), OFFERED, seeded_bytes(vole.CHOICES_SIZE), seeded(5))[0]
    assert columns.transcript != others.transcript
    first, second = (
        vole._challenges(EXTENSION, each.transcript, 0, b"the same") for each in (columns, others)
    )
    assert first != second


def test_a_multiplier_that_cheats_in_one_transfer_is_banned_exactly_if_the_choice_bit_is_1(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """It passes where the other's choice is 0 and is banned where it is 1."""
    nonce = seeded(3)
    wanted, message = vole.want(EXTENSION, nonce, OFFERED, 1, seeded_bytes)
    correlation = accept(EXTENSION, nonce, CHOSEN, message)
    bets = set()
    for transfer in range(0, vole.TRANSFERS, 32):

        def cheat(left: bytes, right: bytes, added: Limbs, at: int = transfer * PAD_SIZE) -> bytes:
            corrections = differences(left, right, added)
            other = SECP256K1.scalar_add(corrections[at : at + SCALAR_SIZE], SECP256K1.encode_int(1))
            return corrections[:at] + other + corrections[at + SCALAR_SIZE :]

        monkeypatch.setattr(vole, "differences", cheat)
        inputs = SECP256K1.encode_int(5), SECP256K1.encode_int(6)
        _, product = vole.multiply(EXTENSION, correlation, 0, inputs, secrets.token_bytes)
        monkeypatch.undo()
        choice = int(unpack(wanted.columns.choices)[transfer])
        bets.add(choice)
        if choice:
            with pytest.raises(BannedParticipant) as caught:
                vole.complete(EXTENSION, wanted, 0, product)
            assert (caught.value.index, caught.value.code) == (1, "product_check")
        else:
            vole.complete(EXTENSION, wanted, 0, product)
    assert bets == {0, 1}


def test_the_gadget_vector_has_uniform_looking_scalars_that_never_change() -> None:
    transfers = vole.TRANSFERS
    vector = vole.gadget()
    assert len({row.tobytes() for row in vector}) == transfers
    ones = sum(int(limb).bit_count() for limb in vector.flat)
    total = transfers * 8 * SCALAR_SIZE
    assert abs(ones - total / 2) < 5 * (total / 4) ** 0.5

"""Tests of the pairwise ECDSA setup in a dealing: both halves match, a restart changes nothing, and a bad
part is blamed.
"""

from functools import cache

import pytest

from mpc.base_ot import OFFER_SIZE, POINT_SIZE
from mpc.bits import unpack
from mpc.dealing import Dealing
from mpc.errors import EncodingError, MalformedMessage
from mpc.pairs import Pair, Pairs, PendingPairs
from mpc.session import PairSetup
from tests.mpc.ceremony import Ceremony, make_context, reshare, run_ecdsa_keygen


@cache
def cached_keygen() -> Ceremony:
    return run_ecdsa_keygen(2, 3)


def run_until_round(number: int) -> Ceremony:
    context = make_context(2, 3, curves=("secp256k1",), pair_setup=PairSetup.BASE_OT)
    return Ceremony(context).run_until(number)


def seeds_match(sender: Pair, receiver: Pair) -> bool:
    """Return whether `receiver` has the seed for each of its choices, as `sender` knows them."""
    both = zip(sender.offered.zeros, sender.offered.ones, strict=True)
    bits = unpack(receiver.chosen.choices).tolist()
    return receiver.chosen.seeds == tuple(pair[bit] for pair, bit in zip(both, bits, strict=True))


def all_seeds_match(pairs: dict[int, Pairs]) -> bool:
    return all(
        seeds_match(pairs[i].by_index[j], pairs[j].by_index[i]) for i in pairs for j in pairs if i != j
    )


def test_every_two_holders_have_both_halves_in_each_direction() -> None:
    assert all_seeds_match(cached_keygen().pairs)
    assert {pairs.certificate_hash for pairs in cached_keygen().pairs.values()} == {
        cached_keygen().certificate.hash()
    }
    for pairs in cached_keygen().pairs.values():
        assert Pairs.parse(pairs.encode()) == pairs
        with pytest.raises(EncodingError):
            Pairs.parse(pairs.encode()[:-1])


def test_r31_a_reshare_creates_new_pairwise_secrets_for_its_receivers_only() -> None:
    new = reshare(cached_keygen(), 2, (2, 4, 5), (1, 2)).run_until(4)
    assert sorted(new.pairs) == [1, 2, 3]
    assert all_seeds_match(new.pairs)
    seeds = {
        seed
        for pairs in cached_keygen().pairs.values()
        for pair in pairs.by_index.values()
        for seed in pair.chosen.seeds
    }
    assert not any(
        seeds & {*pair.chosen.seeds} for pairs in new.pairs.values() for pair in pairs.by_index.values()
    )


def test_r23_a_step_that_runs_again_gives_the_same_points_and_secrets() -> None:
    ceremony = run_until_round(0)
    for number in (0, 1):
        state, inbox = ceremony.machines[1].to_bytes(), ceremony.inbox(1, number)
        again = [Dealing.from_bytes(ceremony.context, state, ceremony.signer(1)) for _ in range(2)]
        first, second = (machine.receive(inbox) for machine in again)
        assert first == second
        ceremony.run_round(number)
        assert ceremony.sent[number + 1][1] == first.outgoing[0].body
    assert first.pairs.finish() == ceremony.pairs[1]


def test_r25_pair_setup_can_be_finished_from_the_stored_pending_state() -> None:
    ceremony = run_until_round(1)
    pending = ceremony.machines[1].receive(ceremony.inbox(1, 1)).pairs
    assert pending is not None
    assert repr(pending.seed) not in repr(pending)
    stored = pending.encode()
    for other in (2, 3):
        ceremony.deliver(other, 1)
    assert all_seeds_match({**ceremony.pairs, 1: PendingPairs.parse(stored).finish()})
    for corrupted in (stored[:-1], stored + b"\0", b"\2" + stored[1:]):
        with pytest.raises(EncodingError):
            PendingPairs.parse(corrupted)


@pytest.mark.parametrize(("number", "back"), [(0, POINT_SIZE), (1, POINT_SIZE), (1, OFFER_SIZE)])
def test_r25_an_invalid_pair_setup_point_is_refused_before_the_prepared_signature(
    number: int, back: int
) -> None:
    ceremony = run_until_round(number)
    body = ceremony.sent[number][2]
    # The last part of a deal is for the last holder.
    at = len(body) - back
    # No point has the x 5.
    ceremony.forge(number, 2, body[:at] + b"\2" + (5).to_bytes(32, "big") + body[at + POINT_SIZE :])
    if number == 0:
        ceremony.run_round(0)
    with pytest.raises(MalformedMessage, match="pair_setup") as caught:
        ceremony.machines[3].receive(ceremony.inbox(3, 1))
    assert caught.value.index == 2


@pytest.mark.parametrize(("number", "size"), [(0, POINT_SIZE), (1, 2 * OFFER_SIZE)])
def test_a_point_off_the_curve_blames_its_sender(number: int, size: int) -> None:
    """Who examines all parts, as the keeper of the mailbox does, finds it as its recipient does."""
    ceremony = run_until_round(number)
    body = ceremony.sent[number][2]
    ceremony.forge(number, 2, body[:-size] + b"\x05" + body[1 - size :])
    if number == 0:
        ceremony.run_round(0)
    with pytest.raises(MalformedMessage, match="pair_setup") as caught:
        ceremony.deliver(1, 1)
    assert caught.value.index == 2
    assert ceremony.culprit() == (2, "malformed_message")


@pytest.mark.parametrize("end", [-1, None])
def test_a_slot_of_another_length_is_malformed(end: int | None) -> None:
    ceremony = run_until_round(1)
    ceremony.forge(1, 2, (ceremony.sent[1][2] + b"\0" * (end is None))[:end])
    with pytest.raises(MalformedMessage):
        ceremony.deliver(1, 1)

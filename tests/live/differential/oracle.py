"""The comparison that all chains share: what was decoded against what really happened."""

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from random import Random

from chains.decoders.effects import NETWORK, Effect, PaymentEffect
from quickstart.processes import ROOT
from wire.summaries.effects import is_fully_decoded

ENVIRONMENT = ROOT / ".venv-differential"
# How a case ended. Only DECODED cases can disagree about balances.
REJECTED, UNKNOWN, FAILED, DECODED = "not executable", "unknown", "decoded and failed", "decoded and executed"


@dataclass(frozen=True)
class Transfer:
    """A decoded payment, with asset and parties named as the chain's model names them."""

    asset: object
    payer: str
    to: str
    amount: int

    @classmethod
    def of(cls, effect: PaymentEffect, signer: str) -> Transfer:
        return cls(effect.asset.contract, effect.payer or signer, effect.to, effect.amount)


def is_decoded(effects: Iterable[Effect]) -> bool:
    return all(map(is_fully_decoded, effects))


def check_balances(transfers: Iterable[Transfer], changes: Mapping[tuple[object, str], int]) -> None:
    """Assert that no balance falls by more, and no party gains more, than the transfers say.

    changes: by asset and party. What the parties lose together goes to the network, and must be a fee.
    """
    paid, received, burnt = Counter(), Counter(), Counter()
    for each in transfers:
        paid[each.asset, each.payer] += each.amount
        received[each.asset, each.to] += each.amount
    for (asset, party), change in changes.items():
        burnt[asset] -= change
        assert -change <= paid[asset, party], f"{party} loses {-change}; decoded: {paid[asset, party]}"
        assert change <= received[asset, party], f"{party} gains {change}; decoded: {received[asset, party]}"
    for asset, amount in burnt.items():
        assert amount <= received[asset, NETWORK], f"the fee is {amount}; decoded: {received[asset, NETWORK]}"


def mutated(random: Random, data: bytes) -> bytes:
    """Return the data with trailing bytes, cut short, or with one byte changed, added or removed."""
    at = random.randrange(len(data) + 1)
    byte = bytes([random.choice((0, 1, 2, 3, 0x20, 0x80, 0xFF, random.randrange(256)))])
    return random.choice(
        (
            data + byte,
            data + random.randbytes(random.choice((4, 8, 32))),
            data[: -random.choice((1, 4, 32))],
            data[:at] + byte + data[at + 1 :],
            data[:at] + byte + data[at + 1 :],
            data[:at] + byte + data[at:],
            data[:at] + data[at + 1 :],
        )
    )


def run_cases(model, seed, cases):
    """Return how many cases ended in each way."""
    outcomes = Counter()
    for number in range(cases):
        try:
            outcomes[model.case(Random(f"{seed}:{number}"))] += 1
        except Exception as error:
            error.add_note(f"case {number} of seed {seed}")
            raise
    # A decoder that calls everything unknown would never disagree with the chain.
    assert outcomes[DECODED] > cases // 5, outcomes
    assert not getattr(model, "untested", ()), "these kinds of effect were never executed"
    return outcomes

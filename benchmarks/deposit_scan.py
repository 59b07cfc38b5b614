"""Benchmark of what the scan for deposits costs at a provider, and of whether it keeps up with fast chains.

    .venv/bin/python -m benchmarks.deposit_scan

Three workers follow simulated chains at the paces of Base, Arbitrum and BSC, all at the same time. Each has
its own Postgres, 10,000 addresses, four assets, 1,000 deposits a day and 100 ms of latency. A run takes about
nine minutes.
"""

from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

from benchmarks.checkouts import Checkout, running
from benchmarks.simulated_chain import DEPOSIT_INTERVAL_S, FINALITY_S, KINDS, TOKENS, Pace, SimulatedChain
from tests.services import provide_postgres, provide_redis

ADDRESSES = 10_000
BASE, ARBITRUM, BSC = Pace("Base", 8453, 2, 150), Pace("Arbitrum", 42161, 0.25, 8), Pace("BSC", 56, 0.45, 100)
# These are Infura's credits (docs.metamask.io/services/get-started/pricing/credit-cost), from src/lib/data.js
# in commit 09e7c74c of github.com/MetaMask/metamask-docs.
CREDITS = {
    "eth_chainId": 5,
    "eth_call": 80,
    "eth_getBalance": 80,
    "eth_getBlockByNumber": 80,
    "eth_getTransactionReceipt": 80,
    "eth_getLogs": 255,
    "trace_block": 300,
    "eth_getBlockReceipts": 1000,
    "debug_traceBlockByHash": 1000,
}
# One deposit of each kind is mined, and one is confirmed, in the measured time.
_WARM_UP_S, _MEASURED_S = FINALITY_S + 30, len(KINDS) * DEPOSIT_INTERVAL_S
_DAY_S, _ROUND_PAUSE_S = 86_400, 3600
_SERVE = "\nserve(lambda name, *arguments: globals()[name](*arguments))"


class Result(NamedTuple):
    """The measured calls, the credits of a day, and the longest waits of a block and of a deposit."""

    calls: Counter[str]
    scan_credits: float
    round_credits: float
    block_delay_s: float
    deposit_delay_s: float

    @property
    def credits(self) -> float:
        return self.scan_credits + self.round_credits


def main() -> None:
    paces = (BASE, ARBITRUM, BSC)
    with ExitStack() as resources, ThreadPoolExecutor(len(paces)) as threads:
        prepared = [_prepare(resources, pace) for pace in paces]
        results = list(threads.map(lambda each: _measure(*each), prepared))
    for pace, result in zip(paces, results, strict=True):
        print(
            f"At {pace.name}'s pace: {result.credits / 1e6:.1f} million credits a day, of which"
            f" {result.round_credits / 1e6:.1f} are for rounds. The longest wait was"
            f" {result.block_delay_s:.0f} s for a block, and {result.deposit_delay_s:.0f} s for a deposit."
            f"\n  {dict(result.calls)}"
        )


def _prepare(resources: ExitStack, pace: Pace) -> tuple[Checkout, SimulatedChain, list[str]]:
    chain = SimulatedChain(pace)
    services = {
        "DATABASE_URL": resources.enter_context(provide_postgres(durable=True)).url,
        "REDIS_URL": resources.enter_context(provide_redis()).url,
        "ETHEREUM_NODES": f"{pace.chain_id}={resources.enter_context(chain.serving())}",
    }
    program = Path(__file__).with_name("deposit_worker.py").read_text() + _SERVE
    checkout = resources.enter_context(running(Path(), program))
    return checkout, chain, checkout.ask("set_up", services, pace.chain_id, TOKENS, ADDRESSES)


def _measure(checkout: Checkout, chain: SimulatedChain, addresses: list[str]) -> Result:
    chain.start(addresses[-len(KINDS) - 1 :], _WARM_UP_S + _MEASURED_S)
    checkout.ask("follow", _WARM_UP_S)
    chain.take_calls()
    series = checkout.ask("follow", _MEASURED_S)
    calls, deposits = chain.take_calls(), checkout.ask("list_deposits")
    if sorted(number for number, state, _ in deposits if state == "Confirmed") != sorted(chain.deposits):
        raise RuntimeError(f"At {chain.pace.name}'s pace, the database has only the deposits {deposits}.")
    return Result(
        calls,
        _price(calls) * _DAY_S / _MEASURED_S,
        _price_rounds(checkout, chain, _MEASURED_S / len(series)),
        max(ended - chain.time_of(first) for first, ended in series),
        max(created - chain.time_of(number) for number, _, created in deposits),
    )


def _price_rounds(checkout: Checkout, chain: SimulatedChain, step_s: float) -> float:
    """Return the daily credits of the hourly rounds, from what one step adds to a pass without new blocks."""
    prices = []
    for has_round in (False, False, True):
        compared = checkout.ask("make_pass", has_round)
        prices.append(_price(chain.take_calls()))
    steps: float = ADDRESSES / compared
    return steps * (prices[2] - prices[1]) * _DAY_S / (_ROUND_PAUSE_S + steps * step_s)


def _price(calls: Counter[str]) -> int:
    return sum(CREDITS[method] * count for method, count in calls.items())


if __name__ == "__main__":
    main()

"""Benchmark of transfers per minute from one account, with real processes, Postgres, Redis and anvil.

    python3.14 -m bin._bootstrap run node differential
    .venv/bin/python -m benchmarks.transfer_throughput [--transfers 200] [--runs 3] [--web-processes 2]

A run submits its transfers at once, each on its own connection. The key is 2-of-3, and the nodes approve by a
rule with spending limits. anvil mines a block each second. The time runs from the first request until the API
reports the last transfer as confirmed, at a depth of one block. The benchmark then checks on the chain that
every transfer was paid exactly once.
"""

import argparse
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from benchmarks.checkouts import describe
from benchmarks.coordinator import benchmark_stack
from tests.live.chaos.treasury import COIN, Treasury, base_units
from tests.live.differential.anvil import anvil

_AMOUNT = "0.01"
_POLL_S, _PATIENCE_S = 0.25, 900


def main() -> None:
    """Start the services, run the benchmark and print the result."""
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--transfers", type=int, default=200)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--web-processes", type=int, default=2)
    options = parser.parse_args()
    recipients = [f"0x{'7' * 30}{number:010x}" for number in range(options.runs * options.transfers)]
    rates = []
    with (
        tempfile.TemporaryDirectory() as folder,
        anvil(Path(folder) / "anvil.log") as chain,
        benchmark_stack(
            options.web_processes, API_RATE="0", ETHEREUM_NODES=f"1={chain.url}", ETHEREUM_CONFIRMATIONS="1=1"
        ) as stack,
    ):
        treasury = Treasury.create(stack, chain, accounts=1)
        chain.ask("evm_setIntervalMining", 1)
        for number in range(options.runs):
            accepted_s, seconds = run(treasury, recipients[number :: options.runs])
            print(f"The transfers were accepted in {accepted_s:.1f} s and mined in {seconds:.1f} s.")
            rates.append(60 * options.transfers / seconds)
        verify(treasury, recipients)
    print(f"{describe(rates)} transfers/min, each paid exactly once")


def run(treasury: Treasury, recipients: list[str]) -> tuple[float, float]:
    """Pay all recipients at once. Return the seconds until all were accepted, and until all were mined."""
    began = time.monotonic()
    with ThreadPoolExecutor(len(recipients)) as pool:
        list(pool.map(partial(_submit, treasury), recipients))
    accepted_s = time.monotonic() - began
    while treasury.has_open_transfers():
        if time.monotonic() - began > _PATIENCE_S:
            raise SystemExit(f"Some transfers are still open after {_PATIENCE_S} s.")
        time.sleep(_POLL_S)
    return accepted_s, time.monotonic() - began


def _submit(treasury: Treasury, recipient: str) -> None:
    body = {"chain_id": 1, "from": treasury.accounts[0], "to": recipient, "asset": COIN, "amount": _AMOUNT}
    treasury.stack.api.post(treasury.transfers_path, body | {"external_id": recipient})


def verify(treasury: Treasury, recipients: list[str]) -> None:
    """Exit with an error unless each recipient was paid once, and the account sent nothing else."""
    states = [transfer["state"] for transfer in treasury.list_transfers()]
    if states != ["Confirmed"] * len(recipients):
        raise SystemExit(f"Only {states.count('Confirmed')} of {len(states)} transfers are confirmed.")
    if (sent := treasury.nonce(treasury.accounts[0])) != len(recipients):
        raise SystemExit(f"The account sent {sent} transactions for {len(recipients)} transfers.")
    for recipient in recipients:
        if (received := treasury.balance(recipient, COIN)) != base_units(_AMOUNT, COIN):
            raise SystemExit(f"{recipient} received {received} wei instead of {_AMOUNT} {COIN}.")


if __name__ == "__main__":
    main()

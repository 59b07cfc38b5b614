"""Benchmark of the Bitcoin scan: a full block by the number of watched addresses, and a rescan's memory.

    .venv/bin/python -m benchmarks.bitcoin_scan

The worker reads synthetic blocks from a simulated provider in its own process, and writes to Postgres. A full
block has 3,500 transactions with two inputs and three outputs each, of which 20 outputs are deposits.
"""

import json
import os
import secrets
import statistics
import time
import tracemalloc
from collections.abc import Sequence
from itertools import count
from unittest.mock import patch

import django

from benchmarks.deposit_worker import ROOT_KEY
from chains.bitcoin.serialization import encode_compact_size, u32
from chains.bitcoin.transaction import BitcoinTransaction, TxInput, TxOutput
from mpc.message_hash import hash_message
from quorate.bitcoin.blocks import CONSENSUS, Header
from tests.services import provide_postgres, provide_redis

NETWORK, SIZES, RESCANS = "btc-regtest", (100, 100_000), (50, 500)
_FULL, _DEPOSITS, _SAMPLES = 3500, 20, 9


class Chain:
    """Blocks with valid headers, and the provider's responses for them."""

    def __init__(self) -> None:
        self.hashes, self._blocks = [CONSENSUS[NETWORK].genesis], dict[str, str]()

    def mine(self, size: int, scripts: Sequence[bytes] = ()) -> None:
        coinbase = TxInput(bytes(32), 2**32 - 1, script=u32(len(self.hashes)))
        transactions = [BitcoinTransaction(2, (coinbase,), (TxOutput(0, b"\x6a"),), 0)]
        for number in range(size):
            inputs = tuple(TxInput(os.urandom(32), 0, witness=(bytes(72), bytes(33))) for _ in range(2))
            paid = [*scripts[number : number + 1], *(b"\0\x14" + os.urandom(20) for _ in range(3))][:3]
            transactions.append(
                BitcoinTransaction(2, inputs, tuple(TxOutput(9000, each) for each in paid), 0)
            )
        level = [each.txid for each in transactions]
        while len(level) > 1:
            level = [
                hash_message("sha256d", level[at] + level[at : at + 2][-1]) for at in range(0, len(level), 2)
            ]
        start = u32(4) + bytes.fromhex(self.hashes[-1])[::-1] + level[0] + u32(int(time.time()))
        headers = (Header(start + u32(CONSENSUS[NETWORK].easiest_bits) + u32(each)) for each in count())
        header = next(each for each in headers if int(each.hash, 16) <= each.target)
        body = encode_compact_size(len(transactions)) + b"".join(each.encode() for each in transactions)
        self.hashes.append(header.hash)
        self._blocks[header.hash] = (header.raw + body).hex()

    def exchange(self, url: str, request: dict[str, object], scale: int) -> tuple[int, bytes]:
        result: object = len(self.hashes) - 1
        match request["params"]:
            case _ if request["method"] == "estimatesmartfee":
                result = {"feerate": 0.00005}
            case (int(number),):
                result = self.hashes[number]
            case (str(block_hash), False):
                result = self._blocks[block_hash][:160]
            case (str(block_hash), 0):
                result = self._blocks[block_hash]
        return 200, json.dumps({"result": result}).encode()


def main() -> None:
    with provide_postgres(durable=True) as postgres, provide_redis() as redis:
        os.environ.update(
            DATABASE_URL=postgres.url,
            REDIS_URL=redis.url,
            BITCOIN_NODES=f"{NETWORK}=http://simulated.invalid",
            BITCOIN_CONFIRMATIONS=f"{NETWORK}=1",
            DJANGO_SETTINGS_MODULE="config.settings.production",
            SECRET_KEY=secrets.token_hex(32),
            RESPONSE_SIGNING_KEY=secrets.token_hex(32),
            ALLOWED_HOSTS="127.0.0.1",
        )
        django.setup()
        with (
            patch("quorate.networks.providers.failover._exchange", (chain := Chain()).exchange),
            patch("quorate.bitcoin.addresses.OWN_ADDRESSES", {}),
        ):
            _measure(chain)


def _measure(chain: Chain) -> None:
    from django.core.management import call_command
    from django.db import connection

    from quorate.bitcoin import accounts, addresses
    from quorate.bitcoin.models import BitcoinAddress, BitcoinDeposit
    from quorate.bitcoin.scanning.rescans import start_rescan
    from vaults import services
    from vaults.actors import Actor
    from vaults.models import Curve

    call_command("migrate", verbosity=0)
    actor = Actor.system("benchmark")
    organisation = services.create_organisation(actor=actor, name="benchmark")
    vault = services.create_vault(
        actor=actor, organisation=organisation, name="Exchange", type="Org-Controlled"
    )
    vault.root_keys.create(curve=Curve.SECP256K1, root_extended_public_key=ROOT_KEY)
    for _ in range(2):
        chain.mine(0)
    _follow()
    medians = []
    for size in SIZES:
        rows = addresses.derive_addresses(accounts.get_account(vault, NETWORK), range(1000, 1000 + size))
        BitcoinAddress.objects.bulk_create(rows, batch_size=2000, ignore_conflicts=True)
        del rows
        connection.cursor().execute("ANALYZE")
        scripts, samples = (
            [bytes.fromhex(each.script) for each in BitcoinAddress.objects.order_by("?")[:_DEPOSITS]],
            [],
        )
        for _ in range(_SAMPLES):
            chain.mine(_FULL, scripts)
            samples.append(_follow())
        medians.append(statistics.median(samples))
        print(
            f"{BitcoinAddress.objects.count()} addresses: a full block takes {medians[-1]:.3f} s"
            f" ({min(samples):.3f} to {max(samples):.3f})."
        )
    print(f"The ratio is {medians[1] / medians[0]:.2f}.")
    for _ in range(max(RESCANS)):
        chain.mine(10, scripts[:1])
    _follow()
    for length in RESCANS:
        start_rescan(actor=actor, vault=vault, network=NETWORK, from_block=len(chain.hashes) - length)
        tracemalloc.start()
        _follow()
        print(
            f"A rescan of {length} small blocks peaks at {tracemalloc.get_traced_memory()[1] / 1e6:.2f} MB."
        )
        tracemalloc.stop()
        if accounts.get_account(vault, NETWORK).rescan_next is not None:
            raise RuntimeError("The rescan has not ended.")
    if BitcoinDeposit.objects.count() != len(SIZES) * _SAMPLES * _DEPOSITS + max(RESCANS):
        raise RuntimeError("The scan has missed or doubled a deposit.")


def _follow() -> float:
    """Run the worker until it pauses, and return the seconds that it took."""
    from django.utils import timezone

    from quorate.bitcoin import worker
    from quorate.bitcoin.models import NetworkCursor

    NetworkCursor.objects.update_or_create(pk=NETWORK, defaults={"look_at": timezone.now()})
    started = time.perf_counter()
    while worker.JOB.run_next(NETWORK):
        pass
    seconds = time.perf_counter() - started
    if error := NetworkCursor.objects.get().error:
        raise RuntimeError(error)
    return seconds


if __name__ == "__main__":
    main()

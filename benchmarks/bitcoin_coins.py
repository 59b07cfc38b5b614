"""Benchmark of coin selection: the fees, the coins and the delays of an exchange's simulated month.

    .venv/bin/python -m benchmarks.bitcoin_coins

The vault starts with one coin of 40 BTC and 25 of 0.01 BTC. Each hour has up to four deposits and up to three
withdrawals, and whatever is mined in it is final in the next. A refused withdrawal is tried again every hour.
Amounts and fee rates are log-normal, from a fixed seed. The real selector reads the coins from SQLite, and
nothing is signed.
"""

import os
import random
import tempfile
from collections.abc import Iterator
from math import log
from typing import Any
from uuid import uuid4

import django

from chains.bitcoin.transaction import TxOutput

NETWORK, HOURS, SEED, BTC = "btc-regtest", 30 * 24, 94, 10**8
_RECIPIENT = b"\0\x14" + bytes(20)


def _draw_hours() -> Iterator[tuple[int, list[int], list[int]]]:
    """Yield each hour's fee rate, deposits and withdrawals. Their medians are 5 sat/vB, 0.01 and 0.02 BTC."""
    generator = random.Random(SEED)  # noqa: S311 - the run must be repeatable

    def draw(median: int, spread: float, count: int) -> list[int]:
        return [max(1000, round(generator.lognormvariate(log(median), spread))) for _ in range(count)]

    for _ in range(HOURS):
        deposits = draw(BTC // 100, 1.5, generator.randint(0, 4))
        yield draw(5000, 1, 1)[0], deposits, draw(BTC // 50, 1.5, generator.randint(0, 3))


def _simulate() -> None:
    from django.core.management import call_command
    from django.utils import timezone

    from quorate.bitcoin import accounts
    from quorate.bitcoin.models import BitcoinTransfer, Coin, NetworkCursor
    from quorate.bitcoin.transfers.funding import CoinSelector, InsufficientCoins
    from vaults import services
    from vaults.actors import Actor

    call_command("migrate", verbosity=0)
    actor = Actor.system("benchmark")
    organisation = services.create_organisation(actor=actor, name="benchmark")
    vault = services.create_vault(actor=actor, organisation=organisation, name="Hot", type="Org-Controlled")
    account = accounts.open_account(vault.pk, NETWORK)
    address = account.addresses.create(purpose=84, branch=1, index=0, script="")

    def mine(hour: int, amounts: list[int]) -> None:
        place: dict[str, Any] = {"account": account, "block_number": hour}
        parent = account.transactions.create(id=uuid4(), size=300, spent=0, mined_at=timezone.now(), **place)
        place |= {"address": address, "parent": parent, "matures_in_block": hour, "is_change": False}
        Coin.objects.bulk_create(
            Coin(id=uuid4(), position=0, outpoint=uuid4().hex, amount=each, **place) for each in amounts
        )

    mine(0, [40 * BTC, *[BTC // 100] * 25])
    waiting, fees, paid, waits, inputs = list[int](), 0, 0, 0, 0
    for hour, (rate, deposits, withdrawals) in enumerate(_draw_hours(), start=1):
        cursor = {"tip_number": hour, "final_number": hour - 1, "caught_up_at": timezone.now()}
        NetworkCursor.objects.update_or_create(pk=NETWORK, defaults=cursor)
        due, waiting = waiting + withdrawals, []
        for amount in due:
            transfer = BitcoinTransfer(account=account, outputs=[])
            try:
                funding = CoinSelector(transfer, [TxOutput(amount, _RECIPIENT)], rate, None).fund()
            except InsufficientCoins:
                waiting.append(amount)
                continue
            Coin.objects.filter(pk__in=[each.pk for each in funding.coins]).delete()
            mine(hour, list(funding.change))
            fees, paid, inputs = fees + funding.fee, paid + 1, inputs + len(funding.coins)
        waits += len(waiting)
        mine(hour, deposits)
    large = Coin.objects.filter(amount__gte=BTC // 2).count()
    print(f"{paid} withdrawals spent {inputs} coins, paid {fees} satoshis in fees, and waited {waits} hours.")
    print(
        f"{len(waiting)} still wait. The vault has {Coin.objects.count()} coins, {large} of 0.5 BTC or more."
    )


def main() -> None:
    with tempfile.TemporaryDirectory() as folder:
        os.environ.update(DJANGO_SETTINGS_MODULE="config.settings.embedded", QUORATE_STATE=folder)
        django.setup()
        _simulate()


if __name__ == "__main__":
    main()

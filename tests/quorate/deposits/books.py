"""A vault's ledger from made-up blocks with chosen times, for tests of statements."""

import secrets
from collections import Counter
from datetime import UTC, datetime

from django.db import transaction

from quorate.deposits.models import BalanceReading, ChainCursor, VaultScan
from quorate.evm.provider import Block
from quorate.evm.scanning import upkeep
from quorate.evm.scanning.matching import Matcher
from quorate.evm.scanning.reading.blocks import BlockContents, Movement
from quorate.evm.scanning.reading.networks import get_rules
from quorate.evm.scanning.recording import Recorder
from quorate.evm.transfers.receipts import Receipt
from quorate.networks.statements.statement import Report
from quorate.payments.models import WatchedAddress
from tests.quorate.deposits.recorded import SENDER
from tests.quorate.deposits.rows import block_hash

OUTSIDE = SENDER.lower()


def at(time):
    """Return a time of 2026, such as "01-31 12:00". A datetime is returned unchanged."""
    return time if isinstance(time, datetime) else datetime.fromisoformat(f"2026-{time}").replace(tzinfo=UTC)


class Books:
    """`balances` are the chain's true balances of the coin."""

    def __init__(self, vault, chain_id):
        self.vault, self.chain_id, self.balances, self.number = vault, chain_id, Counter(), 0
        vault.created_at = start = at("01-01")
        vault.save(update_fields=["created_at"])
        cursor = {"starts_at": start, "look_at": start, "caught_up_at": at("12-01"), "final_number": 20}
        ChainCursor.objects.update_or_create(chain_id=chain_id, defaults=cursor)
        self.scan = VaultScan.objects.create(vault=vault, chain_id=chain_id, checked_at=start, tokens=[""])

    def pay(self, time, sender, recipient, amount, fee=0, data_fee=0, hash=None, token=""):
        """Record a final block with one transaction, and cache the sums."""
        self.number += 1
        number, hash = self.number, hash or f"0x{secrets.token_hex(32)}"
        coins = 0 if token else amount
        self.balances[sender] -= coins + fee + data_fee
        self.balances[recipient] += coins
        block = BlockContents(
            Block(number, block_hash(number), at(time), None, None),
            0,
            [Movement(hash, token, sender, recipient, amount, is_transaction_value=not token)],
            {hash: Receipt(hash, number, block_hash(number), True, fee + data_fee, (), data_fee)},
            fields={hash: {}},
            rules=get_rules(self.chain_id),
        )
        where = {"chain_id": self.chain_id, "block_number": number, "block_hash": block_hash(number)}
        readings = [
            BalanceReading(address=each, balance=self.balances[each.address], mined_at=at(time), **where)
            for each in WatchedAddress.objects.filter(address__in=(sender, recipient))
        ]
        matcher = Matcher(self.chain_id, [block], None)
        with transaction.atomic():
            Recorder(matcher, is_final=True).record(list(matcher.list_deposits()), readings)
        self.sum_days()

    def sum_days(self):
        while upkeep.sum_days(self.scan, 10**9):
            pass

    def network(self, start="01-01", end="12-01"):
        return Report(self.vault, at(start), at(end)).summarise()["networks"][0]

    def figures(self, *period):
        """Return the figures that are not zero, in base units."""
        (asset,) = self.network(*period)["assets"]
        figures = {name: each for name, each in asset.items() if isinstance(each, dict)}
        return {
            name: int(each["amount_base_units"]) for name, each in figures.items() if each["amount"] != "0"
        }

"""An account's movements for statements, and the upkeep of their cached sums."""

from collections import defaultdict
from collections.abc import Iterator
from datetime import datetime
from functools import partial
from itertools import islice

from django.db import transaction
from django.db.models import OuterRef, Prefetch, Subquery
from django.db.models.functions import Coalesce
from django.utils import timezone

from foundation.runtime.leases import Lease
from quorate.bitcoin import addresses
from quorate.bitcoin.models import (
    BitcoinAccount,
    BitcoinDayTotals,
    BitcoinTransfer,
    Coin,
    MinedTransaction,
    NetworkCursor,
)
from quorate.bitcoin.naming import NETWORK_NAMES, format_script, get_coin
from quorate.bitcoin.scanning.rescans import load_header
from quorate.networks.statements.cached_source import EARLIEST, ROWS_PER_QUERY, CachedSource, read_by_time
from quorate.networks.statements.source import Asset, Coverage, Entry, Kind, name_transfers
from quorate.payments.models import TransferState

# This has a transfer's output ids by recipient and signed amount, in the order of the outputs.
_OutputIds = dict[tuple[str, int], list[str]]


class BitcoinSource(CachedSource):
    """The `Source` of one Bitcoin network. Change is no movement."""

    chain_id = None

    def __init__(self, account: BitcoinAccount) -> None:
        super().__init__(BitcoinDayTotals.objects, account=account)
        self._account, self.network, self.name = account, account.network, NETWORK_NAMES[account.network]

    def find_obstacle(self) -> str:
        if (block := self._account.rescan_next) is None:
            return ""
        return f"A rescan of {self.name} is at block {block}. Try again later, or choose another network."

    def load_coverage(self, end: datetime) -> Coverage:
        account, cursor = self._account, NetworkCursor.objects.get(pk=self.network)
        recent = account.transactions.filter(mined_at__lt=end, block_number__gt=cursor.final_number)
        may_lack_addresses = account.vault.restores.exists() and addresses.read_state(account).problem
        warnings = {
            "After a restore, you must state the first free index.": may_lack_addresses,
            "The figures include movements that are not final yet.": recent.exists(),
            "A reorganisation has removed a final block, so the figures may be wrong.": cursor.is_stopped,
        }
        # A stalled provider still answers, so only the newest block shows how far the records reach.
        tip = load_header(self.network, cursor.tip_number)
        return Coverage(
            account.complete_from or timezone.now(),
            tip.time if tip else None,
            [text for text, applies in warnings.items() if applies],
        )

    def get_asset(self, token: str) -> Asset:
        return Asset("", (coin := get_coin(self.network)).symbol, coin.decimals)

    def list_entries(self, start: datetime, end: datetime) -> Iterator[Entry]:
        entries = self.read_ledger(start, end)
        own = self._account.transfers.exclude(outcome=TransferState.REPLACED)
        unused: dict[str, _OutputIds] = {}
        while chunk := list(islice(entries, ROWS_PER_QUERY)):
            sent = [each for each in chunk if each.kind != Kind.RECEIPT]
            rows = own.filter(included_hash__in={each.transaction_hash for each in sent})
            name_transfers(sent, transfers := list(rows.defer("outputs")))
            # A transaction may have begun in the previous chunk.
            unused = {
                each.included_hash: unused.get(each.included_hash) or self._list_output_ids(each)
                for each in transfers
                if each.output_ids
            }
            for entry in sent:
                recipient = entry.counterparty if entry.amount < 0 else entry.address
                if ids := unused.get(entry.transaction_hash, {}).get((recipient, entry.amount)):
                    entry.external_id = ids.pop(0) or entry.external_id
            yield from chunk

    def _list_output_ids(self, transfer: BitcoinTransfer) -> _OutputIds:
        found: _OutputIds = defaultdict(list)
        for payment, output_id in zip(transfer.payments, transfer.output_ids, strict=True):
            # A payment to the vault's own address has an entry for each direction.
            for amount in (-payment.amount, payment.amount):
                found[format_script(self.network, payment.script), amount].append(output_id)
        return found

    def read_ledger(self, start: datetime, end: datetime) -> Iterator[Entry]:
        coins = Coin.objects.select_related("address__account")
        rows = self._account.transactions.prefetch_related(
            Prefetch("coins", coins.order_by("position")),
            Prefetch("spent_coins", coins.order_by("-amount", "pk")),
        )
        for row in read_by_time(rows, start, end):
            yield from self._split(row)

    def _split(self, row: MinedTransaction) -> Iterator[Entry]:
        """Yield a transaction's movements. What leaves the vault is listed at the largest input's address."""
        entry = partial(Entry, row.mined_at, row.block_number, "", transaction_hash=row.transaction_hash)
        own = {each.position: each for each in row.coins.all()}
        if not row.spent:
            for each in own.values():
                yield entry(
                    Kind.RECEIPT, each.amount, each.address.address, external_id=each.address.external_id
                )
            return
        sender = row.spent_coins.all()[0].address.address
        if row.fee is None:
            note = (
                "The transaction also spends unrecorded coins. If they were the vault's, a rescan finds them."
            )
            yield entry(
                Kind.UNEXPLAINED, sum(each.amount for each in own.values()) - row.spent, sender, note=note
            )
            return
        for position, output in enumerate(row.transaction.outputs):
            to, coin = format_script(self.network, output.script), own.get(position)
            if coin and not coin.is_change:
                yield entry(Kind.INTERNAL_OUT, -coin.amount, sender, to)
                yield entry(Kind.INTERNAL_IN, coin.amount, to, sender, external_id=coin.address.external_id)
            elif output.amount and not coin:
                yield entry(Kind.PAYMENT, -output.amount, sender, to)
        yield entry(Kind.FEE, -row.fee, sender)


def extend_totals(lease: Lease[NetworkCursor]) -> None:
    """Add new movements to the cached sums. They need not be final, because a reorg drops their sums."""
    totals = BitcoinDayTotals.objects.filter(account=OuterRef("pk")).order_by("-through").values("through")
    times = MinedTransaction.objects.filter(account=OuterRef("pk")).order_by("-mined_at").values("mined_at")
    rows = BitcoinAccount.objects.filter(network=lease.row.network, rescan_next=None)
    for account in rows.alias(last=Subquery(times[:1])).filter(
        last__gt=Coalesce(Subquery(totals[:1]), EARLIEST)
    ):
        with transaction.atomic():
            lease.renew()
            BitcoinSource(account).extend_totals(lease.row.tip_number)

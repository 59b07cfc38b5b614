"""A vault's movements on an EVM chain, read from the ledger's deposits, outflows and balance readings."""

import heapq
from collections import defaultdict
from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from functools import cached_property
from itertools import groupby, islice
from operator import attrgetter
from typing import Any

from django.db.models import BigIntegerField, Case, F, OuterRef, Q, Subquery, When

from chains.addresses import evm_checksum_address
from chains.evm_networks import NETWORKS, evm_chain
from quorate.deposits.models import (
    AddressBalance,
    Adjustment,
    BalanceReading,
    ChainCursor,
    DayTotals,
    Deposit,
    DepositState,
    Outflow,
    TraceGap,
    VaultScan,
)
from quorate.evm import addresses
from quorate.evm.balances import list_balance_assets
from quorate.evm.scanning.selectors import IS_HELD
from quorate.networks.statements.cached_source import EARLIEST, ROWS_PER_QUERY, CachedSource, read_by_time
from quorate.networks.statements.source import Asset, Coverage, Entry, Kind, name_transfers
from quorate.payments.models import Transfer
from vaults import policies


class EvmSource(CachedSource):
    """The `Source` of one EVM chain."""

    def __init__(self, scan: VaultScan) -> None:
        self._scan, self.chain_id, self.network = scan, scan.chain_id, evm_chain(scan.chain_id)
        self.name = NETWORKS[self.network].name if self.network in NETWORKS else self.network
        self._own = Q(vault_id=scan.vault_id, chain_id=scan.chain_id)
        super().__init__(DayTotals.objects, vault_id=scan.vault_id, chain_id=scan.chain_id)
        self._readings = BalanceReading.objects.filter(self._own).exclude(unrecorded=0)

    def find_obstacle(self) -> str:
        undated = Q(chain_id=self.chain_id, vault_id=None, address__vault=self._scan.vault_id)
        if Outflow.objects.filter(undated).exists() or BalanceReading.objects.filter(undated).exists():
            return (
                f"The block times of older records on {self.name} are still being read from its RPC provider."
                " Try again later, or choose another network."
            )
        return ""

    def load_coverage(self, end: datetime) -> Coverage:
        scan, cursor = self._scan, ChainCursor.objects.get(chain_id=self.chain_id)
        found = (
            self._readings.filter(is_first=True)
            .order_by("mined_at")
            .values_list("mined_at", flat=True)
            .last()
        )
        # Money from before the scan is in the opening balance only after the block in which it was found.
        complete_from = max(
            cursor.starts_at,
            scan.extended_at or scan.vault.created_at,
            (found or EARLIEST) + timedelta(seconds=1),
        )
        before = self._own & Q(mined_at__lt=end)
        recent = before & Q(block_number__gt=cursor.final_number or 0)
        unconfirmed = Deposit.objects.filter(before, state=DepositState.MINED)
        gaps = TraceGap.objects.filter(Q(vault=None) | Q(vault=scan.vault_id), chain_id=self.chain_id)
        is_open = any(
            rows.exists()
            for rows in (unconfirmed, Outflow.objects.filter(recent), self._readings.filter(recent))
        )
        is_checked = scan.checked_at and not scan.unread_tokens and self._listed.keys() <= set(scan.tokens)
        # Until the first free index is stated, the addresses that a restore has lost may not be watched.
        may_lack_addresses = scan.vault.restores.exists() and addresses.read_state(scan.vault).problem
        warnings = {
            "After a restore, you must state the first free index and rescan.": may_lack_addresses,
            "After a restore, you must rescan from a block before the backup.": (
                scan.lost_since and not may_lack_addresses
            ),
            "The figures include movements that are not final yet.": is_open,
            "The receipts include held deposits.": is_open and unconfirmed.filter(IS_HELD).exists(),
            "Some balances have not been compared with the chain, so money may be missing.": not is_checked,
            "Some blocks have no trace, so payments from contracts may be missing.": gaps.exists(),
            "A rescan is running, and may add movements.": scan.rescan_at,
        }
        for token in sorted(scan.totals.keys() - self._listed.keys()):
            symbol = self.get_asset(token).symbol
            warnings[f"The records of {symbol} end when it was removed from the address book."] = True
        return Coverage(
            complete_from, cursor.caught_up_at, [text for text, applies in warnings.items() if applies]
        )

    @cached_property
    def _listed(self) -> dict[str, Asset]:
        assets = list_balance_assets(policies.current_policy(self._scan.vault).book, self.chain_id)
        return {each.contract: Asset(each.contract, each.symbol, each.decimals) for each in assets}

    @cached_property
    def _removed(self) -> dict[str, Asset]:
        rows = AddressBalance.objects.filter(self._own).values_list("token", "asset", "decimals")
        return {
            each: Asset(*rows.filter(token=each)[0])
            for each in self._scan.totals.keys() - self._listed.keys()
        }

    def get_asset(self, token: str) -> Asset:
        return self._listed.get(token) or self._removed[token]

    def list_entries(self, start: datetime, end: datetime) -> Iterator[Entry]:
        entries = self.read_ledger(start, end)
        while chunk := list(islice(entries, ROWS_PER_QUERY)):
            sent = [each for each in chunk if each.transaction_hash and each.kind != Kind.RECEIPT]
            # A transfer without a fee has lost its nonce to the transaction with this hash.
            rows = Transfer.objects.filter(
                vault=self._scan.vault_id, included_hash__in={each.transaction_hash for each in sent}
            ).exclude(fee_paid=None)
            name_transfers(sent, rows.defer("data"))
            yield from chunk

    def read_ledger(self, start: datetime, end: datetime) -> Iterator[Entry]:
        """Yield the movements without the ids and notes of their transfers."""
        # Release 0.4.0 kept no readings, so an adjustment's block may precede the first reading.
        since = Case(When(is_first=True, then=0), default=F("block_number"), output_field=BigIntegerField())
        booked = Adjustment.objects.filter(
            block_number__gte=OuterRef("since"),
            **{name: OuterRef(name) for name in ("address", "chain_id", "token")},
        ).order_by("block_number")
        tables = (
            self._readings.annotate(since=since, booking=Subquery(booked.values("note")[:1])),
            Deposit.objects.filter(self._own, state__in=(DepositState.MINED, DepositState.CONFIRMED)),
            Outflow.objects.filter(self._own),
        )
        merged = heapq.merge(
            *(read_by_time(rows.prefetch_related("address"), start, end) for rows in tables),
            key=attrgetter("mined_at"),
        )
        for _, rows in groupby(merged, attrgetter("mined_at")):
            yield from _convert(sorted(rows, key=attrgetter("block_number")))


def _convert(rows: Sequence[Any]) -> Iterator[Entry]:
    """Yield the movements of whole blocks, in each of which the deposits precede the outflows.

    A move is internal if the ledger has both of its halves, so internal moves always add up to zero.
    `Deposit.internal` would miss a sender that was watched only later.
    """
    senders = {(row.block_number, row.token, row.address.address) for row in rows if isinstance(row, Outflow)}
    moves: dict[tuple[int, str, str], list[Deposit]] = defaultdict(list)
    for row in rows:
        if isinstance(row, Outflow):
            yield from _split_outflow(row, moves[row.block_number, row.token, row.address.address])
        elif isinstance(row, Deposit):
            moves[key := (row.block_number, row.token, row.sender.lower())].append(row)
            kind = Kind.INTERNAL_IN if key in senders else Kind.RECEIPT
            warning = row.resembles and f"The sender imitates {row.resembles}. Never pay to the sender."
            note = f"The deposit is held. {warning}".strip() if row.hold_reason else warning
            yield _entry(
                row, kind, row.amount, row.sender, row.transaction_hash, row.address.external_id, note=note
            )
        elif row.booking is not None:
            yield _entry(row, Kind.ADJUSTMENT, row.unrecorded, note=row.booking)
        else:
            note = "The address had this amount when its balance was first read." if row.is_first else ""
            yield _entry(row, Kind.UNEXPLAINED, row.unrecorded, note=note)


def _split_outflow(row: Outflow, moves: Sequence[Deposit]) -> list[Entry]:
    entries = [
        _entry(row, Kind.INTERNAL_OUT, -each.amount, each.address.checksummed, each.transaction_hash)
        for each in moves
    ]
    moved = {(each.transaction_hash, each.address.address) for each in moves}
    for transaction_hash, recipient, amount in row.parts:
        if (transaction_hash, recipient) not in moved:
            kind = Kind.FEE if recipient is None else Kind.PAYMENT
            payee = evm_checksum_address(bytes.fromhex(recipient[2:])) if recipient else ""
            entries.append(_entry(row, kind, -int(amount), payee, transaction_hash))
    if rest := -row.amount - sum(each.amount for each in entries):
        entries.append(
            _entry(row, Kind.UNEXPLAINED, rest, note="Rescan this block to find the transactions.")
        )
    return entries


def _entry(row: Any, kind: Kind, amount: int, *details: str, note: str = "") -> Entry:
    entry = Entry(row.mined_at, row.block_number, row.token, kind, amount, row.address.checksummed, *details)
    entry.note = note
    return entry

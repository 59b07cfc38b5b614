"""The balance of each watched address and the totals of each vault, which change only together."""

from collections import defaultdict
from datetime import datetime
from itertools import batched
from uuid import UUID

from foundation.events import outbox
from foundation.runtime import db_clock
from quorate.deposits.models import AddressBalance, AssetAtAddress, DayTotals, Deposit, Outflow, VaultScan
from quorate.deposits.representation import serialize_balance
from quorate.evm.scanning.holding import Holding
from quorate.evm.scanning.matching import QUERY_SIZE


class Ledger:
    """Changes to the balances on one chain. Save them in a transaction that has locked the chain's cursor."""

    def __init__(self, chain_id: int) -> None:
        self._chain_id = chain_id
        # Until `save`, the amounts of these rows are differences.
        self._changes: dict[tuple[int, str], AddressBalance] = {}
        self._block_times: dict[UUID, set[datetime]] = defaultdict(set)

    def add(self, source: AssetAtAddress, amount: int, *, is_unexplained: bool = False) -> AddressBalance:
        """Add a signed amount. Return the row, which has the new balance after `save`."""
        if isinstance(source, Deposit | Outflow) and source.mined_at:
            self._block_times[source.address.vault_id].add(source.mined_at)
        key = source.address_id, source.token
        if key not in self._changes:
            self._changes[key] = AddressBalance(
                vault_id=source.address.vault_id,
                address=source.address,
                chain_id=self._chain_id,
                token=source.token,
                asset=source.asset,
                decimals=source.decimals,
                is_due=not is_unexplained,
            )
        row = self._changes[key]
        row.balance += amount
        row.unexplained += amount if is_unexplained else 0
        return row

    def explain(self, source: AssetAtAddress, amount: int) -> AddressBalance:
        """Take a signed amount out of `unexplained`. The balance stays, because it follows the chain."""
        row = self.add(source, 0)
        row.unexplained -= amount
        return row

    def list_holdings(self) -> set[Holding]:
        return {Holding.of(each) for each in self._changes.values()}

    def save(self) -> None:
        self._add_to_totals()
        for vault_id, times in self._block_times.items():
            drop_day_totals(vault_id, self._chain_id, min(times))
        ids = list({address_id for address_id, _ in self._changes})
        for chunk in batched(ids, QUERY_SIZE, strict=False):
            stored = AddressBalance.objects.filter(chain_id=self._chain_id, address__in=chunk)
            for old in stored:
                if row := self._changes.get((old.address_id, old.token)):
                    row.balance += old.balance
                    row.unexplained += old.unexplained
        AddressBalance.objects.bulk_create(
            self._changes.values(),
            batch_size=500,
            update_conflicts=True,
            unique_fields=["address", "chain_id", "token"],
            update_fields=["asset", "decimals", "balance", "unexplained", "is_due"],
        )

    def _add_to_totals(self) -> None:
        by_vault: dict[UUID, list[AddressBalance]] = defaultdict(list)
        for row in self._changes.values():
            by_vault[row.vault_id].append(row)
        for vault_id, rows in by_vault.items():
            scan, _ = VaultScan.objects.get_or_create(vault_id=vault_id, chain_id=self._chain_id)
            for row in rows:
                balance, unexplained = read_total(scan, row.token)
                scan.totals[row.token] = [str(balance + row.balance), str(unexplained + row.unexplained)]
            scan.save(update_fields=["totals"])


def drop_day_totals(vault_id: UUID, chain_id: int, since: datetime) -> None:
    """Delete the cached sums that a change at the block time `since` outdates, and have them made again."""
    DayTotals.objects.filter(vault=vault_id, chain_id=chain_id, through__gte=since).delete()
    idle = VaultScan.objects.filter(vault=vault_id, chain_id=chain_id, sum_at=None)
    idle.update(sum_at=db_clock.now_for_write())


def emit_balance_event(name: str, row: AddressBalance, block_number: int, **details: str) -> None:
    outbox.emit(
        organisation_id=str(row.address.vault.organisation_id),
        type=f"quorate.balance.{name}",
        data={
            "data_type": "AddressBalance",
            **serialize_balance(row),
            "block_number": block_number,
            **details,
        },
    )


def read_total(scan: VaultScan, token: str) -> tuple[int, int]:
    """Return the vault's balance of a token, and the part of it that is unexplained."""
    balance, unexplained = scan.totals.get(token, (0, 0))
    return int(balance), int(unexplained)

"""The statement of one vault and one period, which the page, the CSV file and the API all show."""

import heapq
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import date, datetime, timedelta
from fractions import Fraction
from itertools import repeat

from django.db import connection, transaction

from quorate.deposits.models import Rate
from quorate.deposits.representation import format_signed
from quorate.networks.reader import list_readers
from quorate.networks.statements import responses
from quorate.networks.statements.source import Asset, Kind, Source, Sums, get_balance
from tss.representation import milliseconds
from vaults.errors import invalid, wrong_state
from vaults.models import Vault
from vaults.time_zones import load_time_zone

# A value has this many decimals, because the fees of a rollup are fractions of a cent.
_VALUE_DECIMALS = 6


def list_sources(vault: Vault) -> list[Source]:
    """Return the vault's records on each network."""
    return [each for reader in list_readers() for each in reader.list_sources(vault)]


@contextmanager
def snapshot() -> Iterator[None]:
    """Let all queries see one state of the database, although the deposit worker keeps writing."""
    # A transaction would take SQLite's write lock.
    if connection.in_atomic_block or connection.vendor != "postgresql":
        yield
        return
    with transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
        yield


class Report:
    """A statement from `start` until before `end`, in a `snapshot`. Raises ServiceError 2006 or 2029."""

    def __init__(
        self,
        vault: Vault,
        start: datetime,
        end: datetime,
        zone: str = "UTC",
        currency: str = "",
        chain_id: int = 0,
        network: str = "",
    ) -> None:
        self._vault, self.start, self.end, self._currency = vault, start, end, currency
        self.zone = load_time_zone(zone)
        self._sources = [
            each
            for each in list_sources(vault)
            if chain_id in (0, each.chain_id) and network in ("", each.network)
        ]
        if (chain_id or network) and not self._sources:
            raise invalid(
                "network" if network else "chain_id",
                "must be a chain on which the vault was scanned for deposits",
            )
        for source in self._sources:
            if obstacle := source.find_obstacle():
                raise wrong_state(obstacle)
        # A balance has the rate of the moment before it, so a period opens with its predecessor's last value.
        self._opened, self._closed = start - timedelta.resolution, end - timedelta.resolution
        days = self._get_day(self._opened), self._get_day(self._closed)
        rates = Rate.objects.filter(organisation=vault.organisation_id, currency=currency, day__range=days)
        self._rates = {(each.asset, each.day): each.rate for each in (rates if currency else ())}
        self._missing: dict[Asset, set[date]] = defaultdict(set)

    def summarise(self) -> responses.Statement:
        return {
            "vault_id": str(self._vault.pk),
            "start_timestamp": milliseconds(self.start),
            "end_timestamp": milliseconds(self.end),
            "time_zone": str(self.zone),
            "currency": self._currency or None,
            "networks": [self._summarise_network(each) for each in self._sources],
        }

    def list_movements(self) -> Iterator[responses.StatementMovement]:
        """Yield the movements of all networks, the oldest first."""
        streams = (zip(repeat(each), each.list_entries(self.start, self.end)) for each in self._sources)
        for source, entry in heapq.merge(*streams, key=lambda each: each[1].time):
            asset = source.get_asset(entry.token)
            yield {
                "mined_timestamp": milliseconds(entry.time),
                "network": source.network,
                "chain_id": source.chain_id,
                "block_number": entry.block_number,
                "asset": asset.symbol or None,
                "token_contract": asset.token or None,
                "kind": entry.kind.value,
                **self._figure(asset, entry.amount, self._value(asset, entry.amount, entry.time)),
                "rate": self._get_rate(asset, entry.time),
                "address": entry.address,
                "counterparty": entry.counterparty or None,
                "transaction_hash": entry.transaction_hash or None,
                "external_id": entry.external_id or None,
                "description": entry.note,
            }

    def _summarise_network(self, source: Source) -> responses.StatementNetwork:
        before, after = source.sum_before(self.start), source.sum_before(self.end)
        values: dict[tuple[str, Kind], int | None] = {}
        self._missing.clear()
        for entry in source.list_entries(self.start, self.end) if self._currency else ():
            total = values.get(key := (entry.token, entry.kind), 0)
            value = self._value(source.get_asset(entry.token), entry.amount, entry.time)
            values[key] = None if total is None or value is None else total + value
        complete_from, scanned_at, warnings = source.load_coverage(self.end)
        if self.start < complete_from:
            warnings.insert(0, "The period begins before the records are complete.")
        if scanned_at is None or scanned_at < self.end:
            warnings.append("The period ends after the last scanned block.")
        assets = sorted(
            {source.get_asset(token) for token, _ in after}, key=lambda a: (bool(a.token), a.symbol, a.token)
        )
        return {
            "network": source.network,
            "chain_id": source.chain_id,
            "name": source.name,
            "complete_from_timestamp": milliseconds(complete_from),
            "scanned_timestamp": milliseconds(scanned_at) if scanned_at else None,
            "warnings": warnings,
            "assets": [self._summarise_asset(each, before, after, values) for each in assets],
        }

    def _summarise_asset(
        self, asset: Asset, before: Sums, after: Sums, values: dict[tuple[str, Kind], int | None]
    ) -> responses.StatementAsset:
        def balance(sums: Sums, moment: datetime) -> responses.StatementFigure:
            amount = get_balance(sums, asset.token)
            return self._figure(asset, amount, self._value(asset, amount, moment))

        def change(kind: Kind) -> responses.StatementFigure:
            key = asset.token, kind
            return self._figure(asset, after[key] - before[key], values.get(key, 0))

        return {
            "asset": asset.symbol or None,
            "token_contract": asset.token or None,
            "decimals": asset.decimals,
            "opening": balance(before, self._opened),
            "receipts": change(Kind.RECEIPT),
            "payments": change(Kind.PAYMENT),
            "fees": change(Kind.FEE),
            "internal_in": change(Kind.INTERNAL_IN),
            "internal_out": change(Kind.INTERNAL_OUT),
            "adjustments": change(Kind.ADJUSTMENT),
            "unexplained": change(Kind.UNEXPLAINED),
            "closing": balance(after, self._closed),
            "missing_rates": [day.isoformat() for day in sorted(self._missing[asset])],
        }

    def _get_day(self, moment: datetime) -> date:
        return moment.astimezone(self.zone).date()

    def _get_rate(self, asset: Asset, moment: datetime) -> str | None:
        return self._rates.get((asset.symbol.upper(), self._get_day(moment)))

    def _value(self, asset: Asset, amount: int, moment: datetime) -> int | None:
        """Return the value in millionths of the currency, or None after noting that its rate is missing."""
        if not (amount and self._currency):
            return 0
        if rate := self._get_rate(asset, moment):
            return round(Fraction(rate) * Fraction(amount * 10**_VALUE_DECIMALS, 10**asset.decimals))
        self._missing[asset].add(self._get_day(moment))
        return None

    def _figure(self, asset: Asset, amount: int, value: int | None) -> responses.StatementFigure:
        return {
            "amount": format_signed(amount, asset.decimals),
            "amount_base_units": str(amount),
            "value": format_signed(value, _VALUE_DECIMALS) if self._currency and value is not None else None,
        }

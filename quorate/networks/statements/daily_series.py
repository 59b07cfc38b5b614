"""The daily balances and flows of a vault's assets, for charts."""

from datetime import date, timedelta
from typing import NamedTuple

from django.utils import timezone

from quorate.networks.statements.source import Asset, Kind, Sums, get_balance
from quorate.networks.statements.statement import list_sources, snapshot
from vaults.models import Vault
from vaults.time_zones import start_of_day


class Day(NamedTuple):
    """A UTC day's closing balance and flows in base units. The flows exclude internal moves."""

    day: date
    balance: int
    inflow: int
    outflow: int


class Series(NamedTuple):
    """The days of one asset on the network with this name, the oldest first."""

    network: str
    chain_id: int | None
    asset: Asset
    days: list[Day]


@snapshot()
def load_daily_series(vault: Vault, days: int = 30) -> list[Series]:
    """Return the last days up to today, for each asset that has moved on a network with usable records."""
    today, found = timezone.now().date(), []
    dates = [today - timedelta(days=n) for n in reversed(range(days))]
    start = start_of_day(dates[0], "UTC")
    for source in list_sources(vault):
        if source.find_obstacle():
            continue
        sums, changed = [source.sum_before(start)], source.sum_days(start)
        for day in dates:
            sums.append(changed.get(day, sums[-1]))
        for token in sorted({token for token, _ in sums[-1]}):
            listed = [_describe_day(day, token, sums[n], sums[n + 1]) for n, day in enumerate(dates)]
            found.append(Series(source.name, source.chain_id, source.get_asset(token), listed))
    return found


def _describe_day(day: date, token: str, before: Sums, after: Sums) -> Day:
    flows = [
        after[token, kind] - before[token, kind] for kind in set(Kind) - {Kind.INTERNAL_IN, Kind.INTERNAL_OUT}
    ]
    return Day(
        day, get_balance(after, token), sum(n for n in flows if n > 0), -sum(n for n in flows if n < 0)
    )

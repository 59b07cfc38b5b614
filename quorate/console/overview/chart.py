"""The chart of daily balances and flows. The template draws it as SVG, so it needs no script."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Any

from django.http import Http404
from django.utils import timezone

from chains.amounts import MAX_DECIMALS
from quorate.console.overview.prices import DAYS, Prices
from quorate.networks.amounts import MINUS, format_value, shorten
from quorate.networks.statements.daily_series import Day, load_daily_series
from vaults.models import Vault

# No symbol contains a space, so this choice cannot be an asset.
_ALL = "All assets"
# A day is this wide in the SVG's units, and both plots are 100 units high.
_WIDTH = 10


def load_chart(vaults: Sequence[Vault], prices: Prices, choice: str) -> dict[str, Any] | None:
    """Return the context of chart.html, or None if nothing has moved. An unknown choice raises Http404."""
    parts, networks = defaultdict(list), set()
    for series in (each for vault in vaults for each in load_daily_series(vault, DAYS)):
        scale = 10 ** (MAX_DECIMALS - series.asset.decimals)
        days = [Day(each.day, *(amount * scale for amount in each[1:])) for each in series.days]
        parts[series.asset.symbol or f"coins on {series.network}"].append(days)
        networks.add(series.network)
    charts = {symbol: _add(each) for symbol, each in parts.items()}
    values = {symbol: _convert(symbol, each, prices) for symbol, each in charts.items()}
    if any(any(day[1:]) for each in values.values() for day in each):
        charts = {_ALL: _add(filter(None, values.values()))} | charts
    if choice and choice not in charts:
        raise Http404("asset")
    if not charts:
        return None
    choice = choice or next(iter(charts))
    days, write = charts[choice], format_value if choice == _ALL else shorten
    return {
        **_draw(days),
        "time": timezone.now(),
        "vaults": vaults,
        "networks": sorted(networks),
        "choices": list(charts),
        "choice": choice,
        "unit": prices.currency if choice == _ALL else choice,
        "missing": [symbol for symbol, each in values.items() if choice == _ALL and not each],
        "balance": write(days[-1].balance),
        "inflow": write(sum(each.inflow for each in days), sign="+"),
        "outflow": write(-sum(each.outflow for each in days)),
        "days": [(x.day, write(x.inflow, sign="+"), write(-x.outflow), write(x.balance)) for x in days],
    }


def _add(series: Iterable[list[Day]]) -> list[Day]:
    return [
        Day(same[0].day, *map(sum, zip(*(each[1:] for each in same), strict=True)))
        for same in zip(*series, strict=True)
    ]


def _convert(symbol: str, days: list[Day], prices: Prices) -> list[Day]:
    """Return the days in the currency, or [] if a rate is missing, because a gap would look like a loss."""
    if any(any(each[1:]) and prices.convert(symbol, 1, each.day) is None for each in days):
        return []
    return [Day(x.day, *(prices.convert(symbol, amount, x.day) or 0 for amount in x[1:])) for x in days]


def _draw(days: list[Day]) -> dict[str, Any]:
    """Return the SVG paths and the labels of the axes. The balance's axis always includes zero."""
    top = _round_up(max(each.balance for each in days)) or 10**MAX_DECIMALS
    bottom = -_round_up(-min(each.balance for each in days))
    reach = _round_up(max(max(each[2:]) for each in days))
    heights = [f"{100 * (top - each.balance) / (top - bottom):.2f}" for each in days]
    points = "".join(f"L{(n + 0.5) * _WIDTH},{y}" for n, y in enumerate(heights))

    def draw_bars(amounts: Iterable[int], direction: int) -> str:
        # The smallest flow still gets a visible bar.
        sizes = {n: direction * max(2, 50 * each / reach) for n, each in enumerate(amounts) if each}
        return "".join(f"M{n * _WIDTH + 2},50v{size:.2f}h{_WIDTH - 4}V50z" for n, size in sizes.items())

    return {
        "width": len(days) * _WIDTH,
        "line": f"M0,{heights[0]}{points}h{_WIDTH / 2}",
        "bars_in": draw_bars((each.inflow for each in days), -1),
        "bars_out": draw_bars((each.outflow for each in days), 1),
        "balance_axis": [_abbreviate(each) for each in (top, (top + bottom) // 2, bottom)],
        "flow_axis": [f"{sign}{_abbreviate(reach)}" for sign in ("+", MINUS) if reach],
    }


def _round_up(amount: int) -> int:
    """Return the next round number for the end of an axis, or 0 unless the amount is positive."""
    power: int = 10 ** max(0, len(str(amount)) - 2)
    return next(n * power for n in (0, 10, 12, 16, 20, 30, 40, 50, 60, 80, 100) if n * power >= amount)


def _abbreviate(amount: int) -> str:
    thousands = min(4, max(0, (len(str(abs(amount))) - MAX_DECIMALS - 1) // 3))
    return shorten(amount, MAX_DECIMALS + 3 * thousands) + ("", "k", "M", "B", "T")[thousands]

"""The values of balances in a currency, from the daily rates that an organisation has stored."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date, timedelta
from fractions import Fraction

from django.utils import timezone

from chains.amounts import Amounts
from foundation.runtime.distinct_values import distinct_values
from quorate.deposits.models import Rate
from quorate.networks.amounts import format_value
from vaults.models import Vault

DAYS = 30
# Today's rate is rarely stored yet, so the newest rate stays in use for this long. Pages show its day.
_MAX_AGE = timedelta(days=7)


@dataclass(frozen=True)
class Worth:
    """The value of some assets, except those in `missing`. `day` is that of the oldest rate in it."""

    text: str
    currency: str
    day: date
    missing: list[str]


class Prices:
    """The recent rates in the currency that has most of them. Vaults of several organisations have none."""

    def __init__(self, vaults: Sequence[Vault]) -> None:
        self._today, rows = timezone.now().date(), []
        if len({each.organisation_id for each in vaults}) == 1:
            own = Rate.objects.filter(organisation=vaults[0].organisation_id)
            # The index has the currency before the day.
            own = own.filter(currency__in=list(distinct_values(own, "currency"))).order_by("currency", "day")
            rows = list(own.filter(day__range=(self._today - timedelta(days=DAYS), self._today)))
        self.currency = Counter(each.currency for each in rows).most_common(1)[0][0] if rows else ""
        self._rates = {(each.asset, each.day): each.rate for each in rows if each.currency == self.currency}
        self._newest = {asset: day for asset, day in self._rates if self._today - day <= _MAX_AGE}

    def convert(self, symbol: str, amount: int, day: date | None = None) -> int | None:
        """Return the value on a day, or today, in the amount's precision. None means a missing rate."""
        asset = symbol.upper()
        rate = self._rates.get((asset, min(day or self._today, self._newest.get(asset, self._today))))
        return int(Fraction(rate) * amount) if rate else None if amount else 0

    def add_up(self, amounts: Amounts) -> int:
        return sum(self.convert(*each) or 0 for each in amounts.items())

    def appraise(self, amounts: Amounts) -> Worth | None:
        """Return today's value of the amounts, or None if none of them has a rate."""
        days = {symbol: self._newest.get(symbol.upper()) for symbol, amount in amounts.items() if amount}
        oldest = min(filter(None, days.values()), default=None)
        missing = [symbol for symbol, day in days.items() if not day]
        return Worth(format_value(self.add_up(amounts)), self.currency, oldest, missing) if oldest else None

"""The daily rates that a team uploads or sends by API. No approval depends on them."""

import re
from collections.abc import Collection, Mapping
from contextlib import suppress
from datetime import date

from django.db import transaction

from quorate.deposits.models import Rate
from quorate.networks.files.csv_reader import CsvFileError, CsvLayout, parse_csv_amount, quote_cell, read_csv
from vaults.actors import Actor
from vaults.models import Organisation
from wire.codec.fields import WireError
from wire.signing.transfer_request import format_amount
from wire.user_input import UserInputError

MAX_RATES, MAX_FILE_SIZE, RATE_DECIMALS, RATE_SCOPE = 5000, 512 * 1024, 18, "mpc_vault.update"
# The reader looks for the decimal separator in the column "amount".
_HEADINGS = {
    "date": ("date", "day"),
    "asset": ("asset", "symbol"),
    "currency": ("currency",),
    "amount": ("rate", "price"),
}
_LAYOUT = CsvLayout(_HEADINGS, required=tuple(_HEADINGS))
_MAX_PROBLEMS = 20
# A spreadsheet saves dates in the form of its user's country, even if it has read them as 2026-01-31.
_LOCAL_DATES = (
    "%d.%m.%Y",
    "%d/%m/%Y",
    "%m/%d/%Y",
    "%d-%m-%Y",
    "%m-%d-%Y",
    "%d %b %Y",
    "%d-%b-%Y",
    "%b %d, %Y",
)


def parse_day(text: str, field: str) -> date:
    """Parse a date that begins with its year, because 01/02/2026 has two meanings. Raises `WireError`."""
    if match := re.fullmatch(r"(2[0-9]{3})[-/]([0-9]{1,2})[-/]([0-9]{1,2})(?:[ T]0?0:00(?::00)?)?", text):
        with suppress(ValueError):
            return date(*map(int, match.groups()))
    raise WireError(field, "must be a day from the year 2000 on, written like 2026-01-31")


def _convert_local_dates(texts: Collection[str]) -> dict[str, str]:
    """Return the ISO form of each date, if one local form fits them all. Raises `CsvFileError`."""
    readings = []
    for form in _LOCAL_DATES:
        with suppress(ValueError):
            readings.append({text: date.strptime(text, form).isoformat() for text in texts})
    if any(each != readings[0] for each in readings):
        raise CsvFileError(
            "The dates could begin with the day or with the month. Write them like 2026-01-31."
        )
    return readings[0] if readings else {}


def parse_currency(text: str) -> str:
    if not re.fullmatch("[A-Za-z]{3}", text):
        raise WireError("currency", "must be a code of three letters, such as USD")
    return text.upper()


def _parse_asset(text: str) -> str:
    if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._+-]{0,15}(?<!\.)|(?ai:test BTC)", text):
        raise WireError("asset", "must be a symbol as in the address book, such as ETH")
    return text.upper()


@transaction.atomic
def delete_rates(actor: Actor, organisation: Organisation, fields: Mapping[str, str]) -> int:
    """Delete an asset's rates in a currency, and return their number. Raises `WireError`.

    `fields` has `asset`, `currency`, `first_day` and `last_day`. Both days are included.
    """
    asset, currency = _parse_asset(fields["asset"]), parse_currency(fields["currency"])
    first, last = (parse_day(fields[name], name) for name in ("first_day", "last_day"))
    if last < first:
        raise WireError("last_day", "must not be before the first day")
    rows = Rate.objects.filter(organisation=organisation, asset=asset, currency=currency)
    if count := rows.filter(day__range=(first, last)).delete()[0]:
        detail = {
            "pair": f"{asset} in {currency}",
            "count": count,
            "first_day": str(first),
            "last_day": str(last),
        }
        actor.record_change("organisation.rates_deleted", organisation, detail)
    return count


class RateList:
    """Validated rates, which are saved all together or not at all."""

    def __init__(self) -> None:
        self.rates: dict[tuple[date, str, str], str] = {}

    def add(self, fields: Mapping[str, str], units: int) -> None:
        """Add the rate of a date, asset and currency. `units` has `RATE_DECIMALS`. Raises `WireError`."""
        asset = _parse_asset(fields["asset"])
        key = parse_day(fields["date"], "date"), asset, parse_currency(fields["currency"])
        rate = format_amount(units, RATE_DECIMALS)
        if self.rates.setdefault(key, rate) != rate:
            raise WireError(
                "date", f"already has the rate {self.rates[key]} for {key[1]}; keep only one rate"
            )

    @transaction.atomic
    def save(self, actor: Actor, organisation: Organisation) -> int:
        """Store the rates in place of earlier ones for the same days, and return their number."""
        rows = [
            Rate(organisation=organisation, day=day, asset=asset, currency=currency, rate=rate)
            for (day, asset, currency), rate in sorted(self.rates.items())
        ]
        key = ["organisation", "currency", "day", "asset"]
        Rate.objects.bulk_create(
            rows, batch_size=500, update_conflicts=True, unique_fields=key, update_fields=["rate"]
        )
        detail = {"count": len(rows), "first_day": str(rows[0].day), "last_day": str(rows[-1].day)}
        actor.record_change("organisation.rates_saved", organisation, detail)
        return len(rows)


def parse_rates(text: str, decimal_mark: str = "", skipped: Collection[str] = ()) -> RateList:
    """Parse a file of rates. Without a `decimal_mark`, its rates must show one. Raises `CsvFileError`."""
    table = read_csv(text, _LAYOUT, MAX_RATES, skipped)
    if not 0 < len(table.rows) <= MAX_RATES:
        raise CsvFileError(f"The file must have 1 to {MAX_RATES:,} rows below its header.")
    mark, rates, problems = decimal_mark or table.detect_decimal_mark(), RateList(), []
    days = _convert_local_dates({row.cells.get("date", "") for row in table.rows} - {""})
    for row in table.rows:
        if row.problem:
            problems.append(row.problem)
            continue
        cells = dict.fromkeys(_HEADINGS, "") | dict(row.cells)
        try:
            units = parse_csv_amount(cells["amount"], RATE_DECIMALS, mark)
            rates.add(cells | {"date": days.get(cells["date"], cells["date"])}, units)
        except WireError as error:
            problems.append(
                f"Row {row.number}: the {error.field} {quote_cell(cells[error.field])} {error.message}."
            )
        except UserInputError as error:
            problems.append(f"Row {row.number}: the rate {quote_cell(cells['amount'])} {error}.")
    if len(problems) > _MAX_PROBLEMS:
        problems[_MAX_PROBLEMS:] = [f"In all, {len(problems):,} rows have a fault."]
    if problems:
        raise CsvFileError(*problems)
    return rates

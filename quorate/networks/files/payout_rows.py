"""The rows of a payout file on any kind of network."""

import re
from collections import defaultdict
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator
from contextlib import contextmanager

from quorate.networks.files.csv_reader import (
    CsvFileError,
    CsvLayout,
    CsvRow,
    parse_csv_amount,
    quote_cell,
    read_csv,
)
from wire.codec.client_fields import ClientFields, read_external_id
from wire.codec.fields import WireError
from wire.user_input import UserInputError

# The keys are the field names that the validator uses in its errors. The first heading is the documented one.
PAYMENT_HEADINGS = {
    "to": ("recipient", "to", "address", "recipient address", "payee", "receiver"),
    "asset": ("asset", "currency", "token", "symbol"),
    "amount": ("amount",),
    "external_id": ("external id", "externalid"),
}
_EXPONENT = re.compile(r"[0-9]+(?:[.,][0-9]+)?E[+-][0-9]+", re.IGNORECASE)


def parse_rows[T](
    text: str,
    layout: CsvLayout,
    limit: int,
    decimal_mark: str,
    skipped: Collection[str],
    parse: Callable[[CsvRow, str], T],
) -> list[T]:
    """Parse each row with its decimal separator. Raises `CsvFileError` with the `WireError` of every row."""
    table = read_csv(text, layout, limit, skipped)
    if not 0 < len(table.rows) <= limit:
        count = "more rows. Split it into smaller files" if table.rows else "0 rows below its header"
        raise CsvFileError(f"One approval covers 1 to {limit} payments, but the file has {count}.")
    mark = decimal_mark or table.detect_decimal_mark()
    rows, problems, first_use = [], [], dict[str, int]()
    for row in table.rows:
        number, record = row.number, row.cells
        if row.problem:
            problems.append(row.problem)
            continue
        try:
            if column := next((each for each in layout.required if not record.get(each)), None):
                raise WireError(column, "is missing")
            rows.append(parse(row, mark))
            _check_id(row, first_use)
        except CsvFileError as error:
            problems += error.problems
        except WireError as error:
            value = quote_cell(record[error.field]) + " " if record.get(error.field) else ""
            problems.append(f"Row {number}: the {layout.heading_of(error.field)} {value}{error.message}.")
    if problems:
        raise CsvFileError(*problems)
    return rows


def parse_row_amount(row: CsvRow, symbol: str, decimals: int, decimal_mark: str) -> int:
    """Return a row's amount in base units. Raises `CsvFileError` if a comma may have split the amount."""
    if amount := row.find_split_amount(symbol, decimals, decimal_mark):
        raise CsvFileError(
            f"Row {row.number} can be read in two ways. If {quote_cell(amount)} is one amount, put it in"
            f" quotes. If the amount is {quote_cell(row.cells['amount'])}, put only that in quotes, or save"
            " the file with semicolons between its cells."
        )
    with blame_column("amount"):
        return parse_csv_amount(row.cells["amount"], decimals, decimal_mark)


def _check_id(row: CsvRow, first_use: dict[str, int]) -> None:
    if not (external_id := row.cells.get("external_id", "")):
        return
    if _EXPONENT.fullmatch(external_id):
        raise WireError("external_id", "was shortened by a spreadsheet; format the column as text")
    read_external_id(ClientFields({"external_id": external_id}, ""))
    if first_use.setdefault(external_id, row.number) != row.number:
        raise WireError("external_id", f"is already used in row {first_use[external_id]}")


def describe_identical_rows(rows: Iterable[tuple[int, Hashable, str]]) -> Iterator[str]:
    """Yield a warning for equal payments, unless each has its own id. A row is its number, payment and id."""
    by_payment = defaultdict[Hashable, dict[int, str]](dict)
    for number, payment, external_id in rows:
        by_payment[payment][number] = external_id
    for ids in by_payment.values():
        if len(ids) > 1 and not all(ids.values()):
            *others, last = map(str, ids)
            yield (
                f"Rows {', '.join(others)} and {last} pay the same amount to the same recipient. Each of them"
                " will be paid."
            )


@contextmanager
def blame_column(column: str) -> Iterator[None]:
    try:
        yield
    except UserInputError as error:
        raise WireError(column, str(error)) from None

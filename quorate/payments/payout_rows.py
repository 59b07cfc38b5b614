"""The rows of a payout file on any kind of network."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TypeVar

from quorate.payments.csv_reader import CsvFileError, CsvLayout, CsvRow, quote_cell, read_csv
from wire.codec.fields import WireError
from wire.user_input import UserInputError

T = TypeVar("T")
# The keys are the field names that the validator uses in its errors. The first heading is the documented one.
PAYMENT_HEADINGS = {
    "to": ("recipient", "to", "address", "recipient address", "payee", "receiver"),
    "asset": ("asset", "currency", "token", "symbol"),
    "amount": ("amount",),
}


def parse_rows(
    text: str, layout: CsvLayout, limit: int, decimal_mark: str, parse: Callable[[CsvRow, str], T]
) -> list[T]:
    """Parse each row with its decimal separator. Raises `CsvFileError` with the `WireError` of every row."""
    table = read_csv(text, layout, limit)
    if not 0 < len(table.rows) <= limit:
        count = "more rows. Split it into smaller files" if table.rows else "0 rows below its header"
        raise CsvFileError(f"One approval covers 1 to {limit} payments, but the file has {count}.")
    mark = decimal_mark or table.detect_decimal_mark()
    rows, problems = [], []
    for row in table.rows:
        number, record = row.number, row.cells
        if row.problem:
            problems.append(row.problem)
            continue
        if amount := row.find_split_amount(mark):
            problems.append(
                f"Row {number} can be read in two ways. If {quote_cell(amount)} is one amount, put it in"
                f" quotes. If the amount is {quote_cell(record['amount'])}, put only that in quotes, or write"
                " it with a decimal point."
            )
            continue
        try:
            if column := next((each for each in layout.required if not record.get(each)), None):
                raise WireError(column, "is missing")
            rows.append(parse(row, mark))
        except WireError as error:
            value = quote_cell(record[error.field]) + " " if record.get(error.field) else ""
            problems.append(f"Row {number}: the {layout.heading_of(error.field)} {value}{error.message}.")
    if problems:
        raise CsvFileError(*problems)
    return rows


@contextmanager
def blame_column(column: str) -> Iterator[None]:
    try:
        yield
    except UserInputError as error:
        raise WireError(column, str(error)) from None

"""The import and export of the address book's tables as CSV files."""

import re
from collections.abc import Collection, Iterator
from enum import StrEnum
from functools import partial

from quorate.console.address_book.drafts import Draft
from quorate.console.address_book.edits import RowIndex
from quorate.console.address_book.tables import NUMBER_COLUMNS, TIERS, CellError, ParseContext, Row, Table
from quorate.networks.files.csv_reader import (
    CsvFileError,
    CsvLayout,
    CsvRow,
    mark_as_text,
    parse_csv_amount,
    quote_cell,
    read_csv,
)
from wire.user_input import normalize

MAX_FILE_SIZE = 2 * 1024 * 1024
_MAX_LISTED_PROBLEMS = 50
# Spreadsheets keep 15 digits of a number, and write a very large or small one with an exponent.
_EXACT_IN_SPREADSHEETS = re.compile(r"(?!0\.0000)[0-9.]{1,11}")


class ImportMode(StrEnum):
    """What an import does with the rows that the table already has."""

    ADD = "add"
    UPDATE = "update"
    REPLACE = "replace"


def export_rows(table: Table, rows: list[Row]) -> Iterator[Row]:
    """Yield the rows as CSV cells that a spreadsheet neither evaluates nor changes."""
    for row in sorted(rows, key=table.sort_key):
        cells = _file_cells(table, row)
        yield tuple(_protect(column.name, cell) for column, cell in zip(table.columns, cells, strict=True))


def _file_cells(table: Table, row: Row) -> Row:
    if table is not TIERS:
        return table.cells(row)
    # With exactly three decimal places, the point could also be a thousands separator.
    return row[0] + ("0" if re.search(r"\.[0-9]{3}$", row[0]) else ""), *table.cells(row)[1:]


def _protect(column: str, cell: str) -> str:
    if column in NUMBER_COLUMNS:
        return cell if not cell or _EXACT_IN_SPREADSHEETS.fullmatch(cell) else mark_as_text(cell)
    return cell if re.fullmatch("0x[0-9a-fA-F]{40}", cell) else mark_as_text(cell)


def import_rows(
    draft: Draft,
    table: Table,
    text: str,
    mode: ImportMode,
    decimal_mark: str = "",
    skipped: Collection[str] = (),
) -> list[Row]:
    """Return all rows that the draft's table has after importing a file.

    `decimal_mark` is "." or ",", or "" to detect it. Raises `CsvFileError` with the faults of all rows.
    """
    edited = draft[table]
    headings = {column.name: column.headings for column in table.columns}
    required = tuple(column.name for column in table.columns if not column.is_optional)
    file = read_csv(text, CsvLayout(headings, required, is_header_optional=True), table.max_rows, skipped)
    if len(file.rows) > table.max_rows:
        raise CsvFileError(f"A vault can have {table.max_rows:,} {table.noun}s, but the file has more rows.")
    if not file.rows and edited.rows:
        raise CsvFileError("The file has no rows below its header.")
    mark = decimal_mark or file.detect_decimal_mark()
    context = ParseContext(draft.symbols, partial(parse_csv_amount, decimal_mark=mark))
    # An exported row stays exactly as it is, even if the API stored a spelling that a form would normalise.
    exported = {tuple(normalize("NFC", cell) for cell in _file_cells(table, row)): row for row in edited.rows}
    imported: dict[Row, CsvRow] = {}
    index, problems = RowIndex(table), {}
    for line in file.rows:
        if line.problem:
            problems[line.number] = line.problem
            continue
        try:
            cells = tuple(line.cells.get(name, "") for name in headings)
            row = exported.get(cells) or table.parse(line.cells, context)
            for column, other in index.clashes(row).items():
                raise CellError(column, f"is already in row {imported[other].number}; remove one of the rows")
            for column, other in edited.index.clashes(row).items():
                # A file from before the memo was set must not remove it unnoticed.
                if len(other) > len(row) and "memo" not in line.cells:
                    raise CellError(
                        "memo", f"is missing, but “{table.label(other)}” has one; add this column"
                    )
                if mode == ImportMode.ADD and other != row:
                    advice = "to change that entry, choose “Add and update”"
                    raise CellError(column, f"is already used by “{table.label(other)}”; {advice}")
        except CellError as error:
            problems[line.number] = _describe_problem(table, line, error)
        else:
            imported[row] = line
            index.add(row)
    kept = [] if mode == ImportMode.REPLACE else [row for row in edited.rows if not index.clashes(row)]
    present = set(edited.rows)
    rows = [*kept, *sorted(imported, key=lambda row: row not in present)]
    for row, problem in table.find_lookalikes(rows):
        if row not in present:
            problems[imported[row].number] = _describe_problem(table, imported[row], problem)
    if problems:
        listed = [problems[number] for number in sorted(problems)[:_MAX_LISTED_PROBLEMS]]
        more = len(problems) - len(listed)
        raise CsvFileError(
            *listed, *([f"Rows with errors that are not listed here: {more:,}."] if more else [])
        )
    if len(rows) > table.max_rows:
        raise CsvFileError(
            f"A vault can have {table.max_rows:,} {table.noun}s, but this file would make it {len(rows):,}."
        )
    return rows


def _describe_problem(table: Table, line: CsvRow, error: CellError) -> str:
    text = line.cells.get(error.column, "")
    heading = table.column(error.column).headings[0]
    return (
        f"Row {line.number}, column {heading}: {quote_cell(text) if text else 'the value'} {error.message}."
    )

"""The reader of uploaded and pasted CSV files, in the forms in which spreadsheets save them."""

import csv
import io
import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import islice, takewhile

from wire.typed_input import amount_readings, clean_number, has_exponent, parse_amount, remove_invisible
from wire.user_input import MAX_TYPED_LENGTH, UserInputError, normalize, read_text

_MAX_QUOTED = 60
_SKIPPED = "skipped"
# These limits keep the refusal of any file quick. The header is searched for once with each delimiter.
_LAST_HEADER_ROW = 200
_MAX_FILLED_CELLS = 100
# Each delimiter is listed with the decimal separators that spreadsheets use together with it.
_DELIMITERS = {",": ".", ";": ",", "\t": ".,", "|": ".,"}
# A title has no cell that is just an address or a number.
_DATA_CELL = re.compile(r"[0-9A-Za-z]{26,}|[0-9][0-9.,]*")
# Spreadsheets evaluate or convert text that starts like a formula, a number, a date or a truth value.
_CONVERTED_TEXT = re.compile(
    r"'*(?:[-+=@.0-9\uff0b\uff0d\uff1d\uff20]|(?:true|false)$"
    r"|(?:jan|feb|ma[ry]|apr|ju[nl]|aug|sep|oct|nov|dec)[a-z]*[-. ]*[0-9])",
    re.IGNORECASE,
)
# A spreadsheet that splits at semicolons or tabs disregards the quotes around a cell of a comma-separated
# file. A new cell then starts after each of these characters, and after each line break.
_INNER_CELL = r"(?<=[;\t\r\n])"
_BEFORE_FORMULA = r"""(?=[ '"]*[-+=@\uff0b\uff0d\uff1d\uff20])"""
_UNMARKED_FORMULA = re.compile(_INNER_CELL + _BEFORE_FORMULA)
_FORMULA_MARK = re.compile(f"{_INNER_CELL}'{_BEFORE_FORMULA}")
_COMMA_SEPARATED_CELL = re.compile(r' *("[^"]*(?:""[^"]*)*"|[^,]*)(?:,|$)')
# A currency after the number does not tell an amount's last digits from a note, as in 12,500.00 USDC.
# After three digits and a fraction, anything may be a unit, as in 12,500.00 wstETH or 12,500.-
_BARE_NUMBER = re.compile(
    r"'?([0-9](?:[0-9. ']*[0-9.])?)(?: ?[$€£]| [A-Z]{3,5})?|([0-9]{3}\.[0-9]*)[^0-9.].*"
)
# The ways in which an amount with commas can start.
_WHOLE = r"(?:[0-9]+|[1-9][0-9]*(?:[. '][0-9]{3})+)"
_THOUSANDS = r"[0-9]{1,3}(,[0-9]{2,3})*,[0-9]{3}(\.[0-9]*)?|[0-9]+,[0-9]{3}\.[0-9]+"
# Assets with at most this many decimals, such as USDC, are paid in cents. Others are paid in long fractions.
_STABLECOIN_DECIMALS = 6


class CsvFileError(ValueError):
    """A file is refused. `problems` has one sentence for each fault, with its row number."""

    def __init__(self, *problems: str) -> None:
        super().__init__(" ".join(problems))
        self.problems = problems


class UnknownColumnsError(CsvFileError):
    """A file has further columns, whose `headings` are not all skipped. Such a column could matter."""

    def __init__(self, headings: Sequence[str], problem: str) -> None:
        super().__init__(problem)
        self.headings = headings


class _OversizedRowError(CsvFileError):
    """A row has too many cells, or a cell that is too long."""


@dataclass(frozen=True)
class CsvLayout:
    """The columns of one kind of file.

    `headings` maps each column to its accepted headings in lower case, of which the first is the documented
    one. With `is_header_optional`, a file without a header has the `required` columns in that order.
    """

    headings: Mapping[str, Sequence[str]]
    required: tuple[str, ...]
    is_header_optional: bool = False

    @cached_property
    def _columns(self) -> Mapping[str, str]:
        return {heading: column for column, headings in self.headings.items() for heading in headings}

    def column_of(self, heading: str) -> str:
        """Return the column that a heading names, or ""."""
        return self._columns.get(" ".join(re.sub("[_-]", " ", heading.casefold()).split()), "")

    def heading_of(self, column: str) -> str:
        return self.headings[column][0]


@dataclass(frozen=True)
class CsvRow:
    """A row with content. `number` is its row as a spreadsheet counts, starting at 1.

    `problem` is a sentence if the cells do not fit the header, and `cells` must not be used then.
    `written` has the amount and the cells after it with their quotes, if commas separate them. `may_shift`
    is true if no required column follows the amount, so that a split amount could displace cells unnoticed.
    """

    number: int
    cells: Mapping[str, str]
    problem: str
    written: Sequence[str] = ()
    may_shift: bool = False

    def find_split_amount(self, symbol: str, decimals: int, decimal_mark: str) -> str:
        """Return the amount with commas that the row may mean instead of several cells, or "".

        A short fraction counts even if the other rows use a decimal point, because people add rows by hand.
        """
        if not self.may_shift:
            pattern = rf"{_WHOLE},[0-9]{{1,2}}"
        elif decimal_mark == ",":
            pattern = rf"{_THOUSANDS}|{_WHOLE},[0-9]+"
        else:
            digits = decimals if not decimal_mark and decimals > _STABLECOIN_DECIMALS else 3
            pattern = rf"{_THOUSANDS}|{_WHOLE},[0-9]{{1,{digits}}}"
        numbers = _read_bare_numbers(re.sub(f"(?i){re.escape(symbol)}$", "", x) for x in self.written)
        joined = (",".join(numbers[:count]) for count in range(len(numbers), 1, -1))
        return next((text for text in joined if re.fullmatch(pattern, text)), "")


@dataclass(frozen=True)
class CsvTable:
    """The rows below a file's header."""

    delimiter: str
    rows: Sequence[CsvRow]

    def detect_decimal_mark(self) -> str:
        """Return the decimal separator that the column "amount" shows, or "" if it shows none or both."""
        marks, is_clear = set[str](), False
        for text in (row.cells.get("amount", "") for row in self.rows):
            if len(readings := amount_readings(text)) == 1:
                (mark,) = readings
                marks.add(mark)
                # An amount with thousands separators is evidence only if it agrees with the file's delimiter.
                is_clear |= not _has_group_mark(text, mark) or mark in _DELIMITERS[self.delimiter]
        return marks.pop() if is_clear and len(marks) == 1 else ""


def decode_csv(content: bytes, max_size: int) -> str:
    """Return the text of a file in UTF-8. Any other encoding would be a guess. Raises `CsvFileError`."""
    if len(content) > max_size:
        raise CsvFileError(f"The file is larger than {max_size // 1024:,} KB. Split it into smaller files.")
    try:
        return read_text(content).removesuffix("\x1a")
    except UserInputError:
        raise CsvFileError(
            "The file is not UTF-8 text. Save it as “CSV UTF-8”, and upload it again."
        ) from None


def read_csv(text: str, layout: CsvLayout, max_rows: int, skipped: Collection[str] = ()) -> CsvTable:
    """Find the delimiter and the header, which may be below a title. Raises `CsvFileError`.

    Reading stops at the first row beyond `max_rows`, which is returned so that the caller refuses the file.
    `skipped` has the headings of the further columns that the user has chosen to leave out.
    """
    oversized = None
    for delimiter in _DELIMITERS:
        above: list[tuple[int, list[str]]] = []
        try:
            for number, cells, _ in _read_rows(text, delimiter, _LAST_HEADER_ROW):
                if set(map(layout.column_of, cells)).issuperset(layout.required):
                    break
                above.append((number, cells))
            else:
                continue
        except _OversizedRowError as error:
            oversized = oversized or error
            continue
        except CsvFileError:
            continue  # The quotes do not fit this delimiter.
        for earlier, title in above:
            if sum(map(bool, title)) >= len(layout.required) and any(map(_DATA_CELL.fullmatch, title)):
                raise CsvFileError(f"Row {earlier} is above the header. Move it below the header.")
        rows = islice(_read_rows(text, delimiter), len(above) + 1, len(above) + 2 + max_rows)
        return _build_table(delimiter, _parse_header(number, cells, layout, skipped), layout, rows)
    if layout.is_header_optional and (delimiter := _delimiter_without_header(text, layout)):
        rows = islice(_read_rows(text, delimiter), max_rows + 1)
        return _build_table(delimiter, layout.required, layout, rows)
    if oversized:
        raise oversized
    *others, last = map(layout.heading_of, layout.required)
    raise CsvFileError(
        f"The file has no header with the columns {', '.join(others)} and {last}. Add it as the first row."
    )


def parse_csv_amount(text: str, decimals: int, decimal_mark: str) -> int:
    """Return a cell's amount in base units. `decimal_mark` is "" if unknown. Raises `UserInputError`."""
    readings = amount_readings(text)
    if not decimal_mark and not has_exponent(text) and any(_has_group_mark(text, each) for each in readings):
        raise UserInputError(
            "is ambiguous, because the file does not show which decimal separator it uses; choose the"
            " decimal separator in the form"
        )
    return parse_amount(text, decimals, decimal_mark)


def mark_as_text(text: str) -> str:
    """Put an apostrophe before text that a spreadsheet would change. `read_csv` removes it again."""
    return f"'{text}" if _CONVERTED_TEXT.match(text) else text


def mark_inner_formulas(text: str) -> str:
    """Put an apostrophe wherever another delimiter would start a formula. `read_csv` removes it again."""
    return _UNMARKED_FORMULA.sub("'", text)


def quote_cell(text: str) -> str:
    """Return a cell's text for an error message."""
    return f"“{text[:_MAX_QUOTED]}{'…' if len(text) > _MAX_QUOTED else ''}”"


def _read_rows(text: str, delimiter: str, last: int | None = None) -> Iterator[tuple[int, list[str], str]]:
    """Yield the number, the cells and the text of each row that is not empty, up to the row `last`."""
    lines: list[str] = []

    def read_lines() -> Iterator[str]:
        for line in io.StringIO(text.lstrip("\ufeff"), newline=None):
            lines.append(line)
            yield line

    # Without `strict`, an unclosed quote would turn all later rows into the text of one cell.
    rows = csv.reader(read_lines(), delimiter=delimiter, skipinitialspace=True, strict=True)
    number = 0
    try:
        for number, row in enumerate(islice(rows, last), 1):
            if "".join(row).strip():
                _check_row_size(number, row)
                cells = [cell and _clean_cell(cell) for cell in row]
                if any(cells):
                    yield number, cells, "".join(lines)
            lines.clear()
    except csv.Error as error:
        # The module has one exception class for all faults, and its own limit for the length of a cell.
        if "field limit" in str(error):
            raise _long_cell_error(number + 1, is_quoted=len(lines) > 1) from None
        raise CsvFileError(
            f"Row {number + 1} has a quotation mark that does not enclose a whole cell. Correct or remove it."
        ) from None


def _check_row_size(number: int, cells: list[str]) -> None:
    if len(cells) - cells.count("") > _MAX_FILLED_CELLS:
        raise _OversizedRowError(
            f"Row {number} has more than {_MAX_FILLED_CELLS} cells. Put each entry on a line of its own."
        )
    if max(map(len, cells)) > MAX_TYPED_LENGTH:
        raise _long_cell_error(number, is_quoted=False)


def _long_cell_error(number: int, *, is_quoted: bool) -> CsvFileError:
    advice = "Shorten it, or close its quotation mark" if is_quoted else "Shorten it"
    return _OversizedRowError(
        f"Row {number} has a cell of more than {MAX_TYPED_LENGTH:,} characters. {advice}."
    )


def _clean_cell(cell: str) -> str:
    """Return a cell without invisible characters, and without the marks that keep it text in spreadsheets."""
    text = cell.strip()
    if not text.isascii():
        text = re.sub("[\u00a0\u2009\u202f]", " ", normalize("NFC", text))
        # Emoji and some scripts need their joiners, so a note in them stays as it is.
        if (visible := remove_invisible(text)).isascii():
            text = visible.strip()
    if formula := re.fullmatch(r'="([^"]*)"', text):
        return formula[1]
    text = _FORMULA_MARK.sub("", text)
    return text[1:] if text.startswith("'") and _CONVERTED_TEXT.match(text) else text


def _delimiter_without_header(text: str, layout: CsvLayout) -> str:
    """Return the delimiter with which the first row is data in the required columns, or ""."""
    # The comma is tried last, because names and amounts may contain commas.
    for delimiter in reversed(_DELIMITERS):
        try:
            _, cells, _ = next(_read_rows(text, delimiter, _LAST_HEADER_ROW), (0, [], ""))
        except CsvFileError:
            continue
        if len(cells) >= len(layout.required) and any(map(_DATA_CELL.search, cells)):
            return delimiter
    return ""


def _parse_header(number: int, headings: list[str], layout: CsvLayout, skipped: Collection[str]) -> list[str]:
    """Return the column of each heading, which is "" for an empty one and `_SKIPPED` for a further one."""
    columns = [layout.column_of(heading) or (heading and _SKIPPED) for heading in headings]
    further = [" ".join(x.split()) for x, column in zip(headings, columns, strict=True) if column == _SKIPPED]
    if unknown := next((heading for heading in further if heading not in skipped), None):
        known = ", ".join(map(layout.heading_of, layout.headings))
        raise UnknownColumnsError(
            list(dict.fromkeys(further)),
            f"Row {number}: the column {quote_cell(unknown)} is unknown. Tick each column to skip below, or"
            f" use one of: {known}.",
        )
    for position, column in enumerate(columns):
        if column in layout.headings and column in columns[:position]:
            raise CsvFileError(f"Row {number}: two columns name the {layout.heading_of(column)}. Remove one.")
    return columns


def _build_table(
    delimiter: str, columns: Sequence[str], layout: CsvLayout, rows: Iterator[tuple[int, list[str], str]]
) -> CsvTable:
    start = columns.index("amount") if delimiter == "," and "amount" in columns else None
    may_shift = start is not None and set(layout.required).isdisjoint(columns[start + 1 :])

    def build_row(number: int, cells: list[str], text: str) -> CsvRow:
        written = [] if start is None else _list_written_cells(text, start, len(columns) + 1)
        problem = _check_cell_count(columns, cells, ",".join(_read_bare_numbers(written[:2])))
        values = {column: cell for column, cell in zip(columns, cells, strict=False) if column != _SKIPPED}
        return CsvRow(number, values, problem and f"Row {number} {problem}.", written, may_shift)

    return CsvTable(delimiter, [build_row(*row) for row in rows])


def _list_written_cells(row: str, start: int, stop: int) -> list[str]:
    """Return some cells of a comma-separated row with their quotes."""
    cells = islice(_COMMA_SEPARATED_CELL.finditer(row), start, stop)
    return [normalize("NFKC", remove_invisible(cell[1])).strip() for cell in cells]


def _read_bare_numbers(written: Iterable[str]) -> list[str]:
    """Return the unquoted numbers with which the cells begin."""
    numbers = takewhile(bool, (_BARE_NUMBER.fullmatch(clean_number(cell)) for cell in written))
    return [number[1] or number[2] for number in numbers if number]


def _check_cell_count(columns: Sequence[str], cells: list[str], joined_amount: str) -> str:
    """Return why the row's cells do not fit the header, or ""."""
    if len(cells) != len(columns) and re.fullmatch(r"[0-9]+(\.[0-9]{3})*,[0-9.]+", joined_amount):
        return (
            f"has {len(cells)} cells, but the header has {len(columns)}. If {quote_cell(joined_amount)} is"
            " one amount, put it in quotes"
        )
    for index, cell in enumerate(cells):
        if cell and not any(columns[index : index + 1]):
            return f"has {quote_cell(cell)} in a column without a heading. Remove it, or name the column"
    return ""


def _has_group_mark(text: str, mark: str) -> bool:
    return ("," if mark == "." else ".") in normalize("NFKC", text)

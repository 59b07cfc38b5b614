"""CSV downloads with protection against formula injection in spreadsheets."""

import csv
import io
import re
from collections.abc import AsyncIterator, Iterable, Iterator, Sequence
from datetime import datetime
from decimal import Decimal
from itertools import islice
from tempfile import TemporaryFile
from typing import Any

from asgiref.sync import sync_to_async
from django.db.models import Q, QuerySet
from django.http import HttpResponse, HttpResponseBase, StreamingHttpResponse
from django.utils.http import content_disposition_header
from django.utils.text import slugify

from quorate.networks.files.csv_reader import mark_inner_formulas
from vaults.models import Organisation, Vault

# A spreadsheet evaluates a cell that starts with one of these characters, or with a full-width form.
_FORMULA_PREFIXES = ("=", "+", "-", "@", "\t", "\r", "\n", *"\uff1d\uff0b\uff0d\uff20")
_ROWS_PER_CHUNK = 200


class IncrementalResponse(StreamingHttpResponse):
    """A response that also streams under ASGI, where Django would read all of its content before sending."""

    async def __aiter__(self) -> AsyncIterator[bytes]:
        lines = iter(self)
        read_chunk = sync_to_async(lambda: b"".join(islice(lines, _ROWS_PER_CHUNK)))
        while chunk := await read_chunk():
            yield chunk


def format_cell(value: Any) -> str:
    """Format a value for CSV. Text that looks like a formula gets a leading apostrophe to mark it as text."""
    if isinstance(value, datetime):
        return f"{value:%Y-%m-%d %H:%M:%S}"
    text = f"{value:f}" if isinstance(value, Decimal) else str(value)
    return f"'{text}" if isinstance(value, str) and text.lstrip(" ").startswith(_FORMULA_PREFIXES) else text


def format_id(text: str) -> str:
    """Mark an id as text if a spreadsheet would turn it into a number or a date, and thereby lose digits."""
    return f"'{text}" if re.fullmatch(r"[0-9][0-9eE .,:/+-]*", text) else text


def name_owner(organisation: Organisation, vault: Vault | None) -> str:
    """Return the part of a file's name that names its organisation, and its vault if it has only one."""
    owners = (organisation, vault) if vault else (organisation,)
    return "-".join(slugify(each.name, allow_unicode=True)[:30] or each.pk.hex[:8] for each in owners)


def as_attachment[Response: HttpResponseBase](response: Response, name: str) -> Response:
    response.headers["Content-Disposition"] = str(content_disposition_header(True, name))
    return response


def read_newest_first(rows: QuerySet[Any]) -> Iterator[Any]:
    """Yield the rows by `created_at`. Each chunk is a short query of its own."""
    rows = rows.order_by("-created_at", "-id")
    page = list(rows[:_ROWS_PER_CHUNK])
    while page:
        yield from page
        time, id = page[-1].created_at, page[-1].pk
        page = list(
            rows.filter(Q(created_at__lt=time) | Q(pk__lt=id), created_at__lte=time)[:_ROWS_PER_CHUNK]
        )


def read_by_id(rows: QuerySet[Any], size: int = _ROWS_PER_CHUNK, order: Any = "pk") -> Iterator[Any]:
    """Yield the rows by their ids, with one short query for each chunk. `order` must sort like the ids."""
    rest = rows = rows.order_by(order)
    while page := list(rest[:size]):
        yield from page
        rest = rows.filter(pk__gt=page[-1].pk)


def csv_response(name: str, columns: Sequence[str], rows: Iterable[Sequence[Any]]) -> HttpResponse:
    """Stream the rows as the download `name`.csv, in UTF-8 with the byte order mark that Excel needs."""
    return _download(name, _format_lines(columns, rows))


def csv_file_response(name: str, columns: Sequence[str], rows: Iterable[Sequence[Any]]) -> HttpResponse:
    """Return `csv_response` after reading all rows, so that a slow download holds no transaction open."""
    file = TemporaryFile()  # noqa: SIM115 - the response closes it
    file.writelines(line.encode() for line in _format_lines(columns, rows))
    file.seek(0)
    return _download(name, file)


def _format_lines(columns: Sequence[str], rows: Iterable[Sequence[Any]]) -> Iterator[str]:
    yield "\ufeff" + _format_row(columns)
    yield from map(_format_row, rows)


def _download(name: str, lines: Iterable[str | bytes]) -> HttpResponse:
    response = IncrementalResponse(lines, content_type="text/csv; charset=utf-8")
    return as_attachment(response, f"{name}.csv")  # type: ignore[return-value]


def _format_row(values: Sequence[Any]) -> str:
    out = io.StringIO()
    csv.writer(out).writerow([mark_inner_formulas(format_cell(value)) for value in values])
    return out.getvalue()

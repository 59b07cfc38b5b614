"""The choice of the coordinator's own objects from the SQL script of a Postgres dump.

`pg_dump` puts a comment before each object, in plain text and in the script that `pg_restore` writes. Only
the kinds of objects that migrations create are chosen. The script never reaches `psql`, which would also run
the shell commands in it.
"""

import re
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, field
from itertools import chain, groupby
from typing import NamedTuple

FUNCTION = "five_digits"
_HEADER = re.compile(rb"-- (?:Data for )?Name: (.*); Type: ([A-Z ]+); Schema: (.*); Owner: ")
_ENCODING = re.compile(rb"SET client_encoding = '(\w+)';")
_END = b"-- PostgreSQL database dump complete\n"
_END_OF_ROWS = b"\\.\n"
_NAME = rb'(?:"[^"]*"|\w+)'
_OWN_TABLE = re.compile(rb'(?:ALTER TABLE| ON) (?:ONLY )?%b\."?(\w+)' % _NAME)
_TRIGRAMS = re.compile(rb'%b\.(?="?gin_trgm_ops)' % _NAME)
# These lines are comments, commands of psql, settings for the next object, and changes of the owner.
_NO_DEFINITION = re.compile(rb"--|\\|SET |ALTER .* OWNER TO ")
_PARTS = ("SEQUENCE", "DEFAULT", "CONSTRAINT", "CHECK CONSTRAINT", "FK CONSTRAINT", "INDEX")
_REPORTED = ("VIEW", "MATERIALIZED VIEW", "RULE", "TRIGGER", "POLICY", "PUBLICATION TABLE")
_CHUNK_SIZE = 1 << 20


class DumpError(Exception):
    """The script is no complete dump of a coordinator. The message continues a sentence about the file."""


class Statement(NamedTuple):
    """SQL to run. A COPY statement has its `rows` in chunks, which must be read before the next statement."""

    sql: bytes
    rows: Iterator[bytes] | None = None


@dataclass
class Skipped:
    """What belongs to other programs, and is not loaded."""

    skipped_tables: list[str] = field(default_factory=list)
    skipped_objects: list[str] = field(default_factory=list)


class _Entry(NamedTuple):
    number: int
    name: str
    kind: str
    schema: str


class DumpReader:
    """One pass over a script. `trigram_schema` is the quoted schema of pg_trgm in the target database."""

    def __init__(self, schema: str, tables: Collection[str], trigram_schema: str) -> None:
        self._schema, self._tables, self._trigram_schema = schema, tables, trigram_schema.encode()
        self._seen = set[tuple[str, str]]()
        self.skipped = Skipped()

    def read(self, lines: Iterable[bytes]) -> Iterator[Statement]:
        """Yield the statements that create the coordinator's tables. Raises DumpError."""
        for entry, labelled in groupby(_label(lines), key=lambda each: each[0]):
            body = (line for _, line in labelled)
            if not entry.number:
                for match in filter(None, map(_ENCODING.match, body)):
                    yield Statement(b"SET client_encoding = '%b'" % match[1])
            elif entry.kind != "TABLE DATA":
                yield from self._define(entry, body)
            elif self._choose(entry, entry.name):
                yield from _fill(body)
        # Without its constraints, a database would let an id be paid twice.
        if not {(kind, "vaults_organisation") for kind in ("TABLE DATA", "CONSTRAINT")} <= self._seen:
            raise DumpError(f"is no complete dump of a coordinator in the schema {self._schema}.")
        for kind, table in sorted(self._seen):
            if kind == "TABLE" and ("TABLE DATA", table) not in self._seen:
                raise DumpError(f"lacks the rows of {table}. Use a dump of the whole database.")

    def _define(self, entry: _Entry, body: Iterator[bytes]) -> Iterator[Statement]:
        sql = b"".join(line for line in body if not _NO_DEFINITION.match(line))
        if entry.kind == "TABLE":
            is_own = self._choose(entry, entry.name)
            if not is_own:
                self.skipped.skipped_tables.append(f"{entry.schema}.{entry.name}")
        elif entry.kind in _PARTS:
            table = _OWN_TABLE.search(sql)
            is_own = table is not None and self._choose(entry, table[1].decode())
        elif entry.kind == "SEQUENCE SET":
            is_own = entry.schema == self._schema and ("SEQUENCE", entry.name) in self._seen
        else:
            is_own = entry[2:] == ("FUNCTION", self._schema) and entry.name.startswith(f"{FUNCTION}(")
            if entry.kind in _REPORTED:
                self.skipped.skipped_objects.append(f"{entry.kind.lower()} {entry.name}")
        if is_own:
            self._seen.add((entry.kind, entry.name))
            yield Statement(_TRIGRAMS.sub(lambda _: self._trigram_schema + b".", sql))

    def _choose(self, entry: _Entry, table: str) -> bool:
        if is_own := entry.schema == self._schema and table in self._tables:
            self._seen.add((entry.kind, table))
        return is_own


def _label(lines: Iterable[bytes]) -> Iterator[tuple[_Entry, bytes]]:
    """Yield each line with its entry. Users' text in a row is never taken for a header."""
    entry, lines, in_string, is_complete = _Entry(0, "", "", ""), iter(lines), False, False
    for line in lines:
        if not in_string and (header := _HEADER.match(line)):
            name, kind, schema = (each.decode(errors="replace") for each in header.groups())
            entry, is_complete = _Entry(entry.number + 1, name, kind, schema), False
            continue
        is_data = entry.kind == "TABLE DATA"
        if not in_string and line == _END:
            entry, is_complete = _Entry(-1, "", "", ""), True
        elif is_data and not in_string and line.startswith(b"COPY "):
            for row in chain([line], lines):
                yield entry, row
                if row == _END_OF_ROWS:
                    break
        else:
            in_string ^= is_data and line.count(b"'") % 2 == 1
            yield entry, line
    if not is_complete:
        raise DumpError("is no readable dump from `pg_dump`, or it was cut off.")


def _fill(body: Iterator[bytes]) -> Iterator[Statement]:
    """Yield a table's COPY statement, or the statements of `pg_dump --inserts`."""
    statement, in_string = list[bytes](), False
    for line in body:
        if not statement and line.startswith(b"COPY "):
            yield Statement(line, _join_rows(body))
        elif statement or line.startswith(b"INSERT "):
            statement.append(line)
            in_string ^= line.count(b"'") % 2 == 1
            if not in_string and line.endswith(b";\n"):
                yield Statement(b"".join(statement))
                statement = []


def _join_rows(body: Iterator[bytes]) -> Iterator[bytes]:
    chunk = bytearray()
    for row in body:
        if row == _END_OF_ROWS:
            break
        if len(chunk) > _CHUNK_SIZE:
            yield bytes(chunk)
            chunk.clear()
        chunk += row
    yield bytes(chunk)

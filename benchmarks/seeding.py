"""Helpers that fill a Postgres database with copies of a request, to measure the coordinator at scale.

Never use them on a live coordinator: other users of the database wait or fail while it is filled.

The copies look like real history. Their times are spread over a year, and each description has common words
and a unique one. They share the documents of the original request, so they are good only for listing,
filtering, searching and reading.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from django.db import connection, transaction
from django.db.models import DateTimeField, Model

from tss.models import (
    Approval,
    Ceremony,
    CompactionProgress,
    Participant,
    RequestEvent,
    SigningResult,
    TssRequest,
    Voter,
)

_YEAR_S = 365 * 86400
_WORDS = "ARRAY['payroll','supplier','rent','refund','treasury','exchange','custody','audit','grant','fee']"
_DESCRIPTION = f"'Invoice INV-' || lpad(n::text, 8, '0') || ' ' || ({_WORDS})[mod(n, 10) + 1]"
# The values that all rows of copy n share, computed once. The oldest copy comes first, as in production.
_COPIES = f"""
CREATE TEMPORARY TABLE copies AS
SELECT n, age, to_char(%(created)s - age, 'YYYYMMDDHH24MISS') || lpad(n::text, 18, '0') AS request,
    encode(sha256(('digest ' || n || %(like)s)::bytea), 'hex') AS digest,
    encode(sha256(('session ' || n || %(like)s)::bytea), 'hex') AS session
FROM generate_series(%(requests)s::integer, 1, -1) AS n,
    make_interval(secs => n::float8 * {_YEAR_S} / %(requests)s) AS age
"""  # noqa: S608
# The statements that drop and recreate each key. Foreign keys come first, because they depend on the others.
# They are recreated as NOT VALID, which skips the check of the copies but applies to all later rows.
_KEYS = """
SELECT format('ALTER TABLE %%s DROP CONSTRAINT %%I', conrelid::regclass, conname),
    format('ALTER TABLE %%s ADD CONSTRAINT %%I %%s', conrelid::regclass, conname, pg_get_constraintdef(oid))
    || CASE WHEN contype = 'f' AND convalidated THEN ' NOT VALID' ELSE '' END
FROM pg_constraint
WHERE contype IN ('f', 'p', 'u') AND ARRAY[conrelid, confrelid]::regclass[] && %(tables)s::regclass[]
ORDER BY contype
"""
_INDEXES = """
SELECT 'DROP INDEX ' || indexrelid::regclass, pg_get_indexdef(indexrelid) FROM pg_index
WHERE indrelid = ANY(%(tables)s::regclass[]) AND indexrelid NOT IN (SELECT conindid FROM pg_constraint)
"""


def seed_signs(*, like: TssRequest, requests: int, **changes: str) -> None:
    """Add copies of the Sign `like`, which succeeded at its first attempt, as history of the same group.

    Each copy has voters, approvals, a timeline, a ceremony and signatures. There are no messages, outbox
    rows or audit events. `changes` maps columns of the request to SQL in terms of n, the copy's number.
    Raises ValueError if the database is not Postgres.
    """
    ceremony = like.ceremonies.get()
    models = (TssRequest, Voter, Approval, RequestEvent, SigningResult, Ceremony, Participant)
    with _bulk_load(like, requests, models):
        described = f"CASE WHEN mod(n, 11) = 0 THEN {_DESCRIPTION} ELSE '' END"
        _copy([like], id="request", digest="copies.digest", description=described, **changes)
        for rows in (like.voters.all(), like.approvals.all(), like.events.all(), [like.signing_result]):
            _copy(list(rows), request_id="request")
        _copy([ceremony], session_id="session", request_id="request")
        _copy(list(ceremony.members.all()), ceremony_id="session")


def _copy(rows: Sequence[Model], **changes: str) -> None:
    """Insert one copy of each of `rows` for every row of the table `copies`, with times moved back by `age`.

    All `rows` are of one model. `changes` maps column names to SQL expressions over `copies`.
    """
    if not rows:
        return
    table, key = rows[0]._meta.db_table, rows[0]._meta.pk.column
    values = {
        each.column: f"original.{each.column}" + (" - age" if isinstance(each, DateTimeField) else "")
        for each in rows[0]._meta.concrete_fields
        if not each.primary_key
    } | changes
    # The SQL contains only the models' names and this module's expressions, and no outside input. OFFSET 0
    # keeps the rows of one copy adjacent, as they are in production.
    _run(
        f"WITH originals AS MATERIALIZED (SELECT * FROM {table} WHERE {key} = ANY(%s)) "  # noqa: S608
        f"INSERT INTO {table} ({', '.join(values)}) SELECT {', '.join(values.values())} "
        "FROM copies, LATERAL (SELECT * FROM originals WHERE n > 0 OFFSET 0) AS original",
        [[row.pk for row in rows]],
    )


@contextmanager
def _bulk_load(like: TssRequest, requests: int, large: Sequence[type[Model]]) -> Iterator[None]:
    """Create the table `copies`, and drop the indexes and keys of the `large` tables during the block.

    Rebuilding them once at the end is faster than updating them for each row.
    """
    if connection.vendor != "postgresql":
        raise ValueError("only Postgres can be seeded")
    tables = {"tables": [model._meta.db_table for model in large]}
    _run("SET statement_timeout = 0")
    with transaction.atomic():
        _run("SET CONSTRAINTS ALL IMMEDIATE; SET LOCAL maintenance_work_mem = '512MB'")
        _run(_COPIES, {"like": like.pk, "created": like.created_at, "requests": requests})
        undoing = _run(_KEYS, tables) + _run(_INDEXES, tables)
        for drop, _ in undoing:
            _run(drop)
        yield
        for _, make in reversed(undoing):
            _run(make)
        _run("DROP TABLE copies")
        # Otherwise a worker would compact the copies during the measurement.
        CompactionProgress.objects.update_or_create(pk=1, defaults={"last_request_id": like.pk})
    # Bring the visibility map and statistics to the state of a long-running database.
    _run(f"VACUUM ANALYZE {', '.join(tables['tables'])}")
    _run("RESET statement_timeout")


def _run(sql: str, parameters: Any = None) -> list[Any]:
    with connection.cursor() as cursor:
        cursor.execute(sql, parameters)
        return cursor.fetchall() if cursor.description else []

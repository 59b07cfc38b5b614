"""Helpers that fill a Postgres database with copies of a request, to measure the coordinator at scale.

Never use them on a live coordinator: other users of the database wait or fail while it is filled.

The copies look like real history. Their times are spread over a year, and each description has common words
and a unique one. They share the documents of the original request, so they are good only for listing,
filtering, searching and reading.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from django.db import connection, transaction
from django.db.models import DateTimeField, Model

from foundation.events.models import OutboxEvent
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
from vaults.models import Group, GroupStatus, Vault

GROUPS_PER_VAULT = 20
_YEAR_S = 365 * 86400
_WORDS = "ARRAY['payroll','supplier','rent','refund','treasury','exchange','custody','audit','grant','fee']"
# The newest request of each group is open. The others get final states in these percentages.
_STATE = """CASE WHEN n <= {groups} THEN 'AwaitingApproval' ELSE CASE
    WHEN mod(n, 100) < 80 THEN 'Succeeded' WHEN mod(n, 100) < 88 THEN 'Failed'
    WHEN mod(n, 100) < 93 THEN 'Rejected' WHEN mod(n, 100) < 97 THEN 'Expired'
    WHEN mod(n, 100) < 99 THEN 'Cancelled' ELSE 'Unsatisfiable' END END"""
_TYPE = "CASE WHEN mod(n, 10) < 7 THEN 'Refresh' WHEN mod(n, 10) < 9 THEN 'KeyGen' ELSE 'Recovery' END"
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


@dataclass(frozen=True)
class SeedCounts:
    """The numbers of rows that `seed` created."""

    vaults: int
    groups: int
    requests: int
    events: int
    outbox: int


def seed(*, like: TssRequest, requests: int, per_group: int, events: int) -> SeedCounts:
    """Add copies of the request `like`, with its voters and decisions, in new vaults of its organisation.

    Each group has at most one open request, and the states have realistic proportions. `events` is the number
    of outbox rows. Each request also gets two timeline events. Raises ValueError if the database is not
    Postgres.
    """
    groups = -(-requests // per_group)
    vaults = -(-groups // GROUPS_PER_VAULT)
    group_id = f"md5('group ' || mod(n, {groups}) || ' of {like.pk}')::uuid"
    vault_of_group = f"md5('vault ' || mod(n, {groups}) / {GROUPS_PER_VAULT} || ' of {like.pk}')::uuid"
    lines = like.events.order_by("version")[:2]
    outbox = OutboxEvent.objects.filter(organisation_id=like.organisation_id, data__tss_request_id=like.pk)[
        :1
    ]
    with _bulk_load(like, requests, (TssRequest, Voter, Approval, RequestEvent, OutboxEvent), (Group, Vault)):
        _copy(
            [like.vault],
            _numbers(vaults),
            id=f"md5('vault ' || n - 1 || ' of {like.pk}')::uuid",
            name="'Seed ' || lpad(n::text, 8, '0')",
        )
        # The copied groups are New, because they lack the original's share set, and a vault can have only one
        # valid Main group.
        new = f"'{GroupStatus.NEW}'"
        _copy([like.target_group], _numbers(groups), id=group_id, vault_id=vault_of_group, status=new)
        _copy_request(
            like,
            target_group_id=group_id,
            vault_id=vault_of_group,
            type=_TYPE,
            description=_DESCRIPTION,
            state=_STATE.format(groups=groups),
            updated_at="created_at - age + mod(n::bigint * 7919, 86400) * interval '1 second'",
            expires_at="created_at - age + (86400 + mod(n::bigint * 104729, 604800)) * interval '1 second'",
        )
        for rows in (like.voters.all(), like.approvals.all(), lines):
            _copy(list(rows), request_id="request")
        _copy(list(outbox), _numbers(events), event_id="gen_random_uuid()")
    return SeedCounts(vaults, groups, requests, requests * len(lines), events * len(outbox))


def seed_signs(*, like: TssRequest, requests: int) -> None:
    """Add copies of the Sign `like`, which succeeded at its first attempt, as history of the same group.

    Each copy has voters, approvals, a timeline, a ceremony and signatures. There are no messages, outbox
    rows or audit events. Raises ValueError like `seed`.
    """
    ceremony = like.ceremonies.get()
    models = (TssRequest, Voter, Approval, RequestEvent, SigningResult, Ceremony, Participant)
    with _bulk_load(like, requests, models):
        described = f"CASE WHEN mod(n, 11) = 0 THEN {_DESCRIPTION} ELSE '' END"
        _copy_request(like, description=described)
        for rows in (like.voters.all(), like.approvals.all(), like.events.all(), [like.signing_result]):
            _copy(list(rows), request_id="request")
        _copy([ceremony], session_id="session", request_id="request")
        _copy(list(ceremony.members.all()), ceremony_id="session")


def _copy_request(like: TssRequest, **changes: str) -> None:
    _copy([like], id="request", digest="copies.digest", **changes)


def _numbers(count: int) -> str:
    return f"(SELECT n, interval '0' AS age FROM generate_series(1, {count}) AS n) AS copies"  # noqa: S608


def _copy(rows: Sequence[Model], copies: str = "copies", **changes: str) -> None:
    """Insert one copy of each of `rows` for every row of `copies`, with times moved back by its `age`.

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
        f"FROM {copies}, LATERAL (SELECT * FROM originals WHERE n > 0 OFFSET 0) AS original",
        [[row.pk for row in rows]],
    )


@contextmanager
def _bulk_load(
    like: TssRequest, requests: int, large: Sequence[type[Model]], small: Sequence[type[Model]] = ()
) -> Iterator[None]:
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
    _run(f"VACUUM ANALYZE {', '.join(model._meta.db_table for model in (*large, *small))}")
    _run("RESET statement_timeout")


def _run(sql: str, parameters: Any = None) -> list[Any]:
    with connection.cursor() as cursor:
        cursor.execute(sql, parameters)
        return cursor.fetchall() if cursor.description else []

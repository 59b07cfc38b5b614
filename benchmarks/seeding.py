"""Many copies of a request, to measure how the site does with many. Postgres only, never for a site in use.

The copies look like history: times spread over a year, and descriptions have common words and one of their
own. They share the documents of the request that they are copies of: good to list, filter, search and read,
and for nothing else. Whoever else uses the database waits, or fails, while it is filled.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from django.conf import settings
from django.db import connection, transaction
from django.db.models import DateTimeField, Model

from tss.models import (
    Approval,
    Ceremony,
    Message,
    Participant,
    RequestEvent,
    SigningResult,
    TssRequest,
    Voter,
)
from vaults.models import Group, GroupStatus, Vault
from webhooks.models import OutboxEvent

GROUPS_PER_VAULT = 20
_YEAR_S = 365 * 86400
_WORDS = "ARRAY['payroll','supplier','rent','refund','treasury','exchange','custody','audit','grant','fee']"
# Of a hundred that are not the newest of their group.
_STATE = """CASE WHEN n <= {groups} THEN 'AwaitingApproval' ELSE CASE
    WHEN mod(n, 100) < 80 THEN 'Succeeded' WHEN mod(n, 100) < 88 THEN 'Failed'
    WHEN mod(n, 100) < 93 THEN 'Rejected' WHEN mod(n, 100) < 97 THEN 'Expired'
    WHEN mod(n, 100) < 99 THEN 'Cancelled' ELSE 'Unsatisfiable' END END"""
_TYPE = "CASE WHEN mod(n, 10) < 7 THEN 'Refresh' WHEN mod(n, 10) < 9 THEN 'KeyGen' ELSE 'Recovery' END"
_DESCRIPTION = f"'Invoice INV-' || lpad(n::text, 8, '0') || ' ' || ({_WORDS})[mod(n, 10) + 1]"
# What the rows of copy n have in common, worked out once. The oldest comes first, as on a site.
_COPIES = f"""
CREATE TEMPORARY TABLE copies AS
SELECT n, age, to_char(%(created)s - age, 'YYYYMMDDHH24MISS') || lpad(n::text, 18, '0') AS request,
    encode(sha256(('digest ' || n || %(like)s)::bytea), 'hex') AS digest,
    encode(sha256(('session ' || n || %(like)s)::bytea), 'hex') AS session
FROM generate_series(%(requests)s::integer, 1, -1) AS n,
    make_interval(secs => n::float8 * {_YEAR_S} / %(requests)s) AS age
"""  # noqa: S608
# How to drop each, and how to make it again; foreign keys first, as they stand on the others. Those are not
# checked for the copies, which fit, and hold for all that comes later.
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
class Seeded:
    """What was made."""

    vaults: int
    groups: int
    requests: int
    events: int
    outbox: int


def seed(*, like: TssRequest, requests: int, per_group: int, events: int) -> Seeded:
    """Add copies of a request, with its voters and decisions, in new vaults of the same organisation.

    Each group has at most one open request, and states come in everyday shares. events: rows of the outbox;
    each request has two lines in its timeline beside. Raises ValueError for a database that is not Postgres.
    """
    groups = -(-requests // per_group)
    vaults = -(-groups // GROUPS_PER_VAULT)
    group_id = f"md5('group ' || mod(n, {groups}) || ' of {like.pk}')::uuid"
    vault_of_group = f"md5('vault ' || mod(n, {groups}) / {GROUPS_PER_VAULT} || ' of {like.pk}')::uuid"
    lines = like.events.order_by("version")[:2]
    outbox = OutboxEvent.objects.filter(organisation_id=like.organisation_id, data__tss_request_id=like.pk)[
        :1
    ]
    with _filling(like, requests, (TssRequest, Voter, Approval, RequestEvent, OutboxEvent), (Group, Vault)):
        _copy(
            [like.vault],
            _numbers(vaults),
            id=f"md5('vault ' || n - 1 || ' of {like.pk}')::uuid",
            name="'Seed ' || lpad(n::text, 8, '0')",
        )
        # Without a share set, as whose copy they are may have; a vault has one Main group that is valid.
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
    return Seeded(vaults, groups, requests, requests * len(lines), events * len(outbox))


def seed_signs(*, like: TssRequest, requests: int) -> None:
    """Add copies of a Sign that has succeeded at once, as the past of its own group and nodes.

    Each has its voters, approvals, timeline, ceremony and signatures, and its messages as long as the site
    keeps them. None has rows in the outbox or the audit log, nor its rosters: Postgres would keep those 6 kB
    in another table, and to copy them takes longest. Raises as `seed`.
    """
    ceremony = like.ceremonies.get()
    kept = requests * settings.QUORATE["MAILBOX_RETENTION_S"] // _YEAR_S
    models = (TssRequest, Voter, Approval, RequestEvent, SigningResult, Ceremony, Participant, Message)
    with _filling(like, requests, models):
        described = f"CASE WHEN mod(n, 11) = 0 THEN {_DESCRIPTION} ELSE '' END"
        _copy_request(like, description=described, manifest="''", source_manifest="''")
        for rows in (like.voters.all(), like.approvals.all(), like.events.all(), [like.signing_result]):
            _copy(list(rows), request_id="request")
        _copy([ceremony], session_id="session", request_id="request")
        _copy(list(ceremony.members.all()), ceremony_id="session")
        lately = f"(SELECT * FROM copies WHERE n < {kept}) AS copies"  # noqa: S608
        _copy(list(ceremony.messages.all()), lately, ceremony_id="session")


def _copy_request(like: TssRequest, **changes: str) -> None:
    _copy([like], id="request", digest="copies.digest", **changes)


def _numbers(count: int) -> str:
    return f"(SELECT n, interval '0' AS age FROM generate_series(1, {count}) AS n) AS copies"  # noqa: S608


def _copy(rows: Sequence[Model], copies: str = "copies", **changes: str) -> None:
    """Insert copies of rows of one model, older by their `age`; changes: column -> SQL over `copies`."""
    if not rows:
        return
    table, key = rows[0]._meta.db_table, rows[0]._meta.pk.column
    values = {
        each.column: f"original.{each.column}" + (" - age" if isinstance(each, DateTimeField) else "")
        for each in rows[0]._meta.concrete_fields
        if not each.primary_key
    } | changes
    # Names are the models' own and `changes` are the constants above: nothing here is a caller's text.
    # OFFSET: so that the rows of one copy lie side by side, as on a site.
    _run(
        f"WITH originals AS MATERIALIZED (SELECT * FROM {table} WHERE {key} = ANY(%s)) "  # noqa: S608
        f"INSERT INTO {table} ({', '.join(values)}) SELECT {', '.join(values.values())} "
        f"FROM {copies}, LATERAL (SELECT * FROM originals WHERE n > 0 OFFSET 0) AS original",
        [[row.pk for row in rows]],
    )


@contextmanager
def _filling(
    like: TssRequest, requests: int, large: Sequence[type[Model]], small: Sequence[type[Model]] = ()
) -> Iterator[None]:
    """Make indexes and keys of the large tables once at the end instead of row by row."""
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
    # Visibility and statistics as they are on a site that has run for a while.
    _run(f"VACUUM ANALYZE {', '.join(model._meta.db_table for model in (*large, *small))}")
    _run("RESET statement_timeout")


def _run(sql: str, parameters: Any = None) -> list[Any]:
    with connection.cursor() as cursor:
        cursor.execute(sql, parameters)
        return cursor.fetchall() if cursor.description else []

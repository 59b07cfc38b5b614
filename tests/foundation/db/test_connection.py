"""Batches of statements: their transactions, prepared statements, and PgBouncer."""

import os
import uuid

import psycopg
import pytest
from django.db import DataError, IntegrityError, connection
from django.db.transaction import atomic

from foundation.db import BinarySql, RawSql, execute_batch, execute_deferred, insert_sql
from foundation.db.connection import BatchingConnection
from tests.services import provide_pgbouncer
from vaults.models import Organisation

pytestmark = [pytest.mark.embedded, pytest.mark.django_db(transaction=True)]
postgres = pytest.mark.skipif(connection.vendor != "postgresql", reason="SQLite has no prepared statements")


def add(name: str, key: uuid.UUID | None = None) -> None:
    execute_deferred(insert_sql([Organisation(pk=key or uuid.uuid4(), name=name)]))


def names() -> list[str]:
    return list(Organisation.objects.order_by("name").values_list("name", flat=True))


def undone(name: str) -> None:
    with atomic():
        add(name)
        raise KeyError


def twice(name: str) -> None:
    """One that the database refuses."""
    key = uuid.uuid4()
    with atomic():
        Organisation.objects.create(name=f"before {name}")
        add(name, key)
        add(name, key)


def test_statements_are_committed_or_rolled_back_with_their_transaction() -> None:
    add("alone")
    assert names() == ["alone"]
    with atomic():
        add("first")
        assert names() == ["alone", "first"]
        with pytest.raises(KeyError):
            undone("inside")
        with atomic():
            add("second")
    with pytest.raises(KeyError):
        undone("by itself")
    connection.close()
    assert names() == ["alone", "first", "second"]


def known_to_the_server(function: str) -> int:
    """How many statements with it have a name on this connection."""
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT count(*) FROM pg_prepared_statements WHERE statement LIKE %s", [f"%{function}(%"]
        )
        return int(cursor.fetchone()[0])


@postgres
def test_a_statement_is_prepared_once_at_its_second_use() -> None:
    connection.connect()

    def ask(*words: object) -> list[object]:
        asked = (
            RawSql("SELECT char_length(%s), 7 %% 4", [words[0]]),
            RawSql("SELECT %s::text", [words[1]]),
        )
        return [rows[0] for rows in execute_batch(*asked)]

    for uses, words in enumerate((("one", 1), ("it's", None), ("three", "%s;\n"), ("", "x")), 1):
        assert ask(*words) == [(len(words[0]), 3), (None if words[1] is None else str(words[1]),)]
        assert known_to_the_server("char_length") == (uses > 1)


@postgres
def test_a_statement_is_prepared_again_after_its_batch_failed() -> None:
    connection.connect()
    good, bad = RawSql("SELECT length(%s)", ["four"]), RawSql("SELECT 1 / %s", [0])
    assert execute_batch(good) == [[(4,)]]
    for _ in range(3):
        with pytest.raises(DataError):
            execute_batch(bad, good)
        assert execute_batch(good) == [[(4,)]]


@postgres
def test_nothing_is_prepared_behind_pgbouncer() -> None:
    """In transaction mode the next statement may run in another server session."""
    batch = RawSql("SELECT upper(%s)", ["four"]), RawSql("RESET jit"), BinarySql("SELECT 7 %% %s", [5])
    with provide_pgbouncer(os.environ["DATABASE_URL"]) as pooler:
        url = os.environ["DATABASE_URL"]
        with BatchingConnection.connect(url, port=pooler.port, autocommit=True) as pooled:
            for _ in range(3):
                assert pooled.run_batch(batch) == [[("FOUR",)], [], [(2,)]]
            assert pooled.run_batch([RawSql("TABLE pg_prepared_statements")]) == [[]]


@postgres
def test_transactions_and_batches_work_on_a_connection_without_a_pool(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """As commands have."""
    connection.close()
    with monkeypatch.context() as patch:
        patch.delitem(connection.settings_dict["OPTIONS"], "pool")
        try:
            with atomic():
                add("first")
                asked = RawSql("SELECT 7 %% %s", [4]), RawSql("RESET jit"), RawSql("SELECT 7 %% 5")
                assert execute_batch(*asked) == [[(3,)], [], [(2,)]]
                assert type(connection.connection) is psycopg.Connection
        finally:
            connection.close()
    assert names() == ["first"]


def test_a_statement_that_fails_undoes_its_transaction() -> None:
    with pytest.raises(IntegrityError):
        twice("by itself")
    assert names() == []
    with atomic():
        Organisation.objects.create(name="kept")
        with pytest.raises(IntegrityError):
            twice("inside")
        add("too")
    assert names() == ["kept", "too"]


def test_a_batch_is_atomic_outside_a_transaction() -> None:
    key = uuid.uuid4()
    first, duplicate = (insert_sql([Organisation(pk=key, name=name)]) for name in ("first", "duplicate"))
    with pytest.raises(IntegrityError):
        execute_batch(first, duplicate)
    assert names() == []


@postgres
def test_the_bytes_of_a_binary_statement_are_not_in_its_text() -> None:
    data = bytes(range(256)) * 4
    query = "SELECT %s, current_query() LIKE '%%fdfe' || 'ff%%'"
    for value in (data, psycopg.Binary(data)):
        assert execute_batch(RawSql(query, [value])) == [[(data, True)]]
        assert execute_batch(BinarySql(query, [value])) == [[(data, False)]]


def test_a_binary_statement_runs_in_its_place_and_after_deferred_writes() -> None:
    count = RawSql("SELECT COUNT(*) FROM vaults_organisation")
    first, second = (BinarySql(*insert_sql([Organisation(name=name)])) for name in ("first", "second"))
    with atomic():
        add("deferred")
        batch = BinarySql(*count), count, first, second, count
        assert execute_batch(*batch) == [[(1,)], [(1,)], [], [], [(3,)]]
    assert names() == ["deferred", "first", "second"]


@pytest.mark.parametrize("kinds", [(RawSql, BinarySql), (BinarySql, RawSql), (BinarySql, BinarySql)])
def test_a_batch_with_a_binary_statement_is_atomic(kinds: tuple[type[RawSql], ...]) -> None:
    insert = insert_sql([Organisation(name="twice")])
    with pytest.raises(IntegrityError):
        execute_batch(*(kind(*insert) for kind in kinds))
    assert names() == []


def test_a_statement_that_is_repeated_in_a_batch_returns_its_own_rows() -> None:
    for values in (("a", "b"), ("c", "d")):
        batch = [RawSql("SELECT upper(%s)", [value]) for value in values]
        assert execute_batch(*batch) == [[(value.upper(),)] for value in values]

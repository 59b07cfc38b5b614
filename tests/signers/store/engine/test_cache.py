"""Tests of the node store's cache: a value is computed again only after the store has changed."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from signers.store.engine.cache import RevisionCache
from signers.store.engine.database import NodeDatabase, PerThreadDatabase
from signers.store.engine.opening import open_database


@pytest.fixture
def database(tmp_path: Path) -> Iterator[NodeDatabase]:
    opened = open_database(tmp_path / "node")
    opened.execute("CREATE TABLE words (word TEXT)")
    yield opened
    opened.close()


@pytest.fixture
def other_connection(database: NodeDatabase) -> Iterator[NodeDatabase]:
    """Yield a second connection to the database, as another process would have."""
    opened = open_database(database.folder)
    yield opened
    opened.close()


def count_rows(database: NodeDatabase) -> int:
    return len(database.rows("SELECT word FROM words"))


def insert_row(database: NodeDatabase) -> None:
    database.execute("INSERT INTO words VALUES ('news')")


def fail() -> int:
    raise AssertionError("this was concluded before")


def test_a_value_stays_cached_until_the_next_write(database: NodeDatabase) -> None:
    kept = RevisionCache[int](database)
    assert kept.get("words", lambda: count_rows(database)) == 0
    assert kept.get("words", fail) == 0
    insert_row(database)
    assert kept.get("words", lambda: count_rows(database)) == 1


def test_nothing_is_cached_with_per_thread_connections(database: NodeDatabase) -> None:
    several = PerThreadDatabase(lambda: database)
    kept = RevisionCache[int](several)
    assert kept.get("words", lambda: count_rows(several)) == 0
    insert_row(database)
    assert kept.get("words", lambda: count_rows(several)) == 1


def test_a_value_computed_before_a_write_is_not_cached_after_it(database: NodeDatabase) -> None:
    kept = RevisionCache[int](database)

    def reads_then_writes() -> int:
        found = count_rows(database)
        insert_row(database)
        assert kept.get("others", lambda: count_rows(database)) == 1
        return found

    assert kept.get("words", reads_then_writes) == 0
    assert kept.get("words", lambda: count_rows(database)) == 1


def test_the_cache_evicts_entries_beyond_its_limit(database: NodeDatabase) -> None:
    kept = RevisionCache[int](database, limit=2)
    for each in ("first", "second"):
        kept.get(each, lambda: 0)
    assert kept.get("first", fail) == kept.get("second", fail) == 0
    kept.get("third", lambda: 0)
    assert kept.get("third", fail) == 0
    assert kept.get("first", lambda: 1) == 1


def test_a_write_that_changes_no_row_keeps_the_cache(database: NodeDatabase) -> None:
    kept = RevisionCache[int](database)
    assert kept.get("words", lambda: count_rows(database)) == 0
    database.execute("DELETE FROM words")
    assert kept.get("words", fail) == 0


def test_cached_reads_see_every_write_of_their_own_connection(database: NodeDatabase) -> None:
    database.execute("CREATE TABLE others (word TEXT)")
    with database.cached_reads():
        assert count_rows(database) == count_rows(database) == 0
        insert_row(database)
        assert count_rows(database) == 1
        database.execute("INSERT INTO others SELECT word FROM words")
        assert count_rows(database) == len(database.rows("SELECT o.word FROM words JOIN others o")) == 1
        database.execute("DELETE FROM others")
        assert database.rows("SELECT o.word FROM words JOIN others o") == []
        database.rows("SELECT word FROM words").clear()
        assert count_rows(database) == 1


def test_another_connections_write_is_seen_only_after_the_cached_reads_block(
    database: NodeDatabase, other_connection: NodeDatabase
) -> None:
    with database.cached_reads():
        assert count_rows(database) == 0
        insert_row(other_connection)
        assert count_rows(database) == 0
    assert count_rows(database) == 1
    with database.cached_reads():
        assert count_rows(database) == 1


def test_another_connections_write_is_seen_in_the_next_transaction(
    database: NodeDatabase, other_connection: NodeDatabase
) -> None:
    kept = RevisionCache[int](database)
    with database.cached_reads():
        assert kept.get("words", lambda: count_rows(database)) == 0
        insert_row(other_connection)
        with database.transaction():
            assert count_rows(database) == 1
            assert kept.get("words", lambda: count_rows(database)) == 1
        assert count_rows(database) == 1


def test_a_rollback_discards_cached_reads_of_its_writes(database: NodeDatabase) -> None:

    def write_in_vain() -> None:
        with database.transaction():
            insert_row(database)
            assert count_rows(database) in (1, 2)
            raise ZeroDivisionError

    with database.cached_reads():
        with pytest.raises(ZeroDivisionError):
            write_in_vain()
        assert count_rows(database) == 0
        with database.transaction():
            insert_row(database)
            with pytest.raises(ZeroDivisionError):
                write_in_vain()
            assert count_rows(database) == 1
    assert count_rows(database) == 1

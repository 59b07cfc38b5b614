"""Tests of the node store's cache: a value is computed again only after the store has changed."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from signers.store.cache import Kept
from signers.store.database import Database, PerThread, open_database


@pytest.fixture
def database(tmp_path: Path) -> Iterator[Database]:
    opened = open_database(tmp_path / "node")
    opened.execute("CREATE TABLE words (word TEXT)")
    yield opened
    opened.close()


@pytest.fixture
def other(database: Database) -> Iterator[Database]:
    """Yield a second connection to the database, as another process would have."""
    opened = open_database(database.folder)
    yield opened
    opened.close()


def words(database: Database) -> int:
    return len(database.rows("SELECT word FROM words"))


def write(database: Database) -> None:
    database.execute("INSERT INTO words VALUES ('news')")


def fail() -> int:
    raise AssertionError("this was concluded before")


def test_a_conclusion_holds_until_something_is_written(database: Database) -> None:
    kept = Kept[int](database)
    assert kept.get("words", lambda: words(database)) == 0
    assert kept.get("words", fail) == 0
    write(database)
    assert kept.get("words", lambda: words(database)) == 1


def test_nothing_is_kept_where_no_connection_sees_what_others_write(database: Database) -> None:
    several = PerThread(lambda: database)
    kept = Kept[int](several)
    assert kept.get("words", lambda: words(several)) == 0
    write(database)
    assert kept.get("words", lambda: words(several)) == 1


def test_what_was_read_before_a_write_is_not_kept_after_it(database: Database) -> None:
    kept = Kept[int](database)

    def reads_then_writes() -> int:
        found = words(database)
        write(database)
        assert kept.get("others", lambda: words(database)) == 1
        return found

    assert kept.get("words", reads_then_writes) == 0
    assert kept.get("words", lambda: words(database)) == 1


def test_no_more_is_kept_than_the_limit(database: Database) -> None:
    kept = Kept[int](database, limit=2)
    for each in ("first", "second"):
        kept.get(each, lambda: 0)
    assert kept.get("first", fail) == kept.get("second", fail) == 0
    kept.get("third", lambda: 0)
    assert kept.get("third", fail) == 0
    assert kept.get("first", lambda: 1) == 1


def test_a_write_that_changes_no_row_ends_no_conclusion(database: Database) -> None:
    kept = Kept[int](database)
    assert kept.get("words", lambda: words(database)) == 0
    database.execute("DELETE FROM words")
    assert kept.get("words", fail) == 0


def test_what_is_read_in_a_steady_while_follows_every_write_of_its_own(database: Database) -> None:
    database.execute("CREATE TABLE others (word TEXT)")
    with database.steady():
        assert words(database) == words(database) == 0
        write(database)
        assert words(database) == 1
        database.execute("INSERT INTO others SELECT word FROM words")
        assert words(database) == len(database.rows("SELECT o.word FROM words JOIN others o")) == 1
        database.execute("DELETE FROM others")
        assert database.rows("SELECT o.word FROM words JOIN others o") == []
        database.rows("SELECT word FROM words").clear()
        assert words(database) == 1


def test_what_others_write_is_seen_after_a_steady_while(database: Database, other: Database) -> None:
    with database.steady():
        assert words(database) == 0
        write(other)
        assert words(database) == 0
    assert words(database) == 1
    with database.steady():
        assert words(database) == 1


def test_what_others_write_is_seen_in_the_next_transaction(database: Database, other: Database) -> None:
    kept = Kept[int](database)
    with database.steady():
        assert kept.get("words", lambda: words(database)) == 0
        write(other)
        with database.transaction():
            assert words(database) == 1
            assert kept.get("words", lambda: words(database)) == 1
        assert words(database) == 1


def test_what_was_read_of_writes_that_are_taken_back_is_forgotten(database: Database) -> None:

    def write_in_vain() -> None:
        with database.transaction():
            write(database)
            assert words(database) in (1, 2)
            raise ZeroDivisionError

    with database.steady():
        with pytest.raises(ZeroDivisionError):
            write_in_vain()
        assert words(database) == 0
        with database.transaction():
            write(database)
            with pytest.raises(ZeroDivisionError):
                write_in_vain()
            assert words(database) == 1
    assert words(database) == 1

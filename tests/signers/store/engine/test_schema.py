"""Tests of the node's database schema: migration steps upgrade it, and older software leaves a newer schema
alone.
"""

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, nullcontext
from dataclasses import replace
from pathlib import Path
from threading import Barrier

import pytest

from chains.decoders.effects import Asset
from signers.errors import NodeError
from signers.store.engine.database import NodeDatabase
from signers.store.engine.opening import open_database
from signers.store.engine.schema import STEPS, SchemaStep, migrate
from signers.store.tables.introductions import IntroductionStore
from signers.store.tables.signed_requests import ExternalIdBinding, SignedRequestRecord, SignedRequestStore
from signers.store.tables.spending import DAY_MS, SignedPayment, SpendingLog
from signers.store.tables.undelivered import (
    AUDIT_STATEMENT,
    CODE_FEEDBACK,
    DECISION,
    EVIDENCE,
    INTRODUCTION,
    MESSAGE,
    REFUSAL,
    STATEMENT,
    UndeliveredItems,
)
from tests.services.databases import temporary_database
from tests.signers.cli.running import run
from tests.wire.builders import card, introduction
from wire.holders.introduction import SignedIntroduction

FIRST = SchemaStep("0.1.0", ("CREATE TABLE things (name TEXT)", "INSERT INTO things VALUES ('kept')"), True)
ADDING = SchemaStep("0.8.0", ("CREATE TABLE more (name TEXT)",), True)
CHANGING = SchemaStep("0.9.0", ("ALTER TABLE things RENAME COLUMN name TO title",), False)


@pytest.fixture(params=["sqlite", "postgres"])
def connect(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Callable[[], NodeDatabase]]:
    with temporary_database() if request.param == "postgres" else nullcontext("") as url:
        yield lambda: open_database(tmp_path, url)


@pytest.fixture
def database(connect: Callable[[], NodeDatabase]) -> Iterator[NodeDatabase]:
    with closing(connect()) as database:
        yield database


def applied_steps(database: NodeDatabase) -> list[int]:
    return [number for (number,) in database.rows("SELECT number FROM schema_steps ORDER BY number")]


@pytest.mark.released
def test_migrating_a_store_without_recorded_steps_keeps_its_data(database: NodeDatabase) -> None:
    """0.1.0 wrote none down, and made the tables of each program when that first ran."""
    for statement in STEPS[0].statements[:5]:
        database.execute(statement)
    database.execute("INSERT INTO settings VALUES ('coordinator', 'https://quorate.example.com')")
    migrate(database)
    assert applied_steps(database) == [number for number, _ in enumerate(STEPS, start=1)]
    assert database.rows("SELECT value FROM settings") == [("https://quorate.example.com",)]
    assert database.rows("SELECT * FROM api_uses") == []


@pytest.mark.released
def test_r35_amounts_beyond_the_databases_integer_range_are_stored_exactly(database: NodeDatabase) -> None:
    migrate(database)
    payments, now = SpendingLog(database), 10 * DAY_MS
    huge = SignedPayment(now, frozenset("ab"), ((Asset("chain 1", decimals=18), 2**255),))
    for _ in range(2):
        payments.add("d", "v", [huge, replace(huge, slots=frozenset())])
    assert payments.last_24_hours("v", now, "") == [huge, replace(huge, slots=frozenset())]
    assert payments.last_24_hours("v", now, "d") == payments.last_24_hours("v", now + DAY_MS, "") == []
    # The next one clears away what no limit counts any more.
    payments.add("e", "v", [replace(huge, time=now + DAY_MS)])
    assert database.rows("SELECT digest FROM payments") == [("e",)]


@pytest.mark.released
def test_r35_signed_requests_expire_and_the_first_binding_stays(database: NodeDatabase) -> None:
    migrate(database)
    kept, first = SignedRequestStore(database), SignedRequestRecord("d", "m", 10, "", "key", "inv-17", "paid")
    assert kept.add(SignedRequestRecord("d", "d", 10, "a bad signature"), now=0)
    assert (kept.add(first, now=0), kept.add(replace(first, digest="e"), now=10)) == (True, False)
    assert kept.get("d") == first
    kept.bind(first, "1")
    kept.bind(replace(first, payments_hash="other"), "2")
    assert kept.add(replace(first, digest="f", message_hash="n", keep_until=20), now=11)
    assert (kept.get("d"), kept.binding(first)) == (None, ExternalIdBinding("paid", "1"))


@pytest.mark.released
def test_r5_introductions_are_kept_only_while_their_request_is_stored(
    database: NodeDatabase,
) -> None:
    migrate(database)
    kept, word = IntroductionStore(database), introduction("alice", card("dave"), bytes(32))
    digest = word.digest.hex()
    assert (kept.add(word, delivered=False), kept.add(word)) == (True, False)
    assert kept.for_request(digest) == [word]
    unsent = UndeliveredItems(database)

    def waiting() -> list[SignedIntroduction]:
        return [SignedIntroduction.parse(each.body[0].encode()) for each in unsent.of_kind(INTRODUCTION)]

    # No such request is open.
    assert waiting() == []
    texts = ("request", "vault", "group", *[""] * 6, "ask", "", "")
    marks = ", ".join("?" * 20)
    database.execute(f"INSERT INTO requests VALUES ({marks})", (digest, *texts, 0, "open", 0, "", 1, 0, ""))  # noqa: S608
    assert waiting() == [word]
    unsent.mark_delivered(unsent.of_kind(INTRODUCTION))
    assert waiting() == []
    kept.deliver_again(word.introducer)
    assert waiting() == [word]
    kept.forget(digest)
    assert kept.introducers_by_node() == {word.node_id: [word.introducer]}
    database.execute("DELETE FROM requests")
    kept.forget(digest)
    assert kept.introducers_by_node() == {}


@pytest.mark.released
def test_delivery_is_recorded_in_the_columns_that_the_released_version_reads(database: NodeDatabase) -> None:
    """So it is delivered by whichever of the two runs next."""
    migrate(database, STEPS[:1])
    for row in (
        "requests VALUES ('d', " + "'', " * 9 + "'refused', 'code', 'why', 0, 'open', 0, '', 1)",
        "decisions VALUES ('d', 'n', 'reject', '{}', 'operator', 0)",
        "sessions VALUES ('s', 'd', 'v', 1, '', 'running', 0, NULL, 1, '', '', 0)",
        "outgoing VALUES ('s', 1, 0, 0, 'envelope', 0)",
        "statements VALUES ('s', 'n', 'abandoned', 'g', '{}', 0)",
        "evidence VALUES ('s', 'seen', 0, 2, 'first', 'second', 0)",
        "audit_words VALUES ('seen', 7, '{}', 0)",
    ):
        database.execute(f"INSERT INTO {row}")
    migrate(database)
    unsent, kinds = (
        UndeliveredItems(database),
        (REFUSAL, DECISION, MESSAGE, STATEMENT, EVIDENCE, AUDIT_STATEMENT),
    )
    waiting = unsent.of_kinds((*kinds, CODE_FEEDBACK))
    assert tuple(each.kind for each in waiting) == kinds
    unsent.mark_delivered(waiting)
    assert UndeliveredItems(database).of_kinds(kinds) == []
    assert database.rows("SELECT refusal_sent FROM requests") == [(1,)]
    for table in ("decisions", "outgoing", "statements", "evidence", "audit_words"):
        assert database.rows(f"SELECT delivered FROM {table}") == [(1,)]  # noqa: S608
    unsent.resend_open()
    assert [each.kind for each in unsent.of_kinds(kinds)] == [REFUSAL, DECISION]


@pytest.mark.released
def test_a_failed_migration_step_is_rolled_back_and_can_be_repeated(database: NodeDatabase) -> None:
    broken = SchemaStep("0.9.0", (*CHANGING.statements, "INSERT INTO missing VALUES (1)"), False)
    with pytest.raises(Exception, match="missing"):
        migrate(database, (FIRST, ADDING, broken))
    assert applied_steps(database) == [1, 2]
    assert database.rows("SELECT name FROM things") == [("kept",)]
    migrate(database, (FIRST, ADDING, CHANGING))
    assert applied_steps(database) == [1, 2, 3]
    assert database.rows("SELECT title FROM things") == [("kept",)]


@pytest.mark.released
def test_concurrent_migrations_apply_each_step_once(
    connect: Callable[[], NodeDatabase], database: NodeDatabase
) -> None:
    together = Barrier(4)

    def start(_: int) -> None:
        with closing(connect()) as own:
            together.wait()
            migrate(own, (FIRST, ADDING, CHANGING))

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(start, range(4)))
    assert database.rows("SELECT title FROM things") == [("kept",)]


@pytest.mark.released
def test_older_software_refuses_a_store_with_an_incompatible_migration(database: NodeDatabase) -> None:
    migrate(database, (FIRST, ADDING, CHANGING))
    with pytest.raises(NodeError, match=r"by Quorate 0\.9\.0, .*: install 0\.9\.0 or later") as refused:
        migrate(database, (FIRST,))
    assert refused.value.code == "store_too_new"
    assert applied_steps(database) == [1, 2, 3]


@pytest.mark.released
def test_older_software_accepts_a_store_with_only_additive_migrations(database: NodeDatabase) -> None:
    migrate(database, (FIRST, ADDING))
    migrate(database, (FIRST,))
    migrate(database, (FIRST, ADDING, CHANGING))
    assert applied_steps(database) == [1, 2, 3]


@pytest.mark.released
def test_the_error_for_a_too_new_store_names_the_version_that_upgraded_it(tmp_path: Path) -> None:
    folder = tmp_path / "n1"
    assert run(folder, "init").exit_code == 0
    database = open_database(folder)
    database.execute("INSERT INTO schema_steps VALUES (99, '7.0.0', 0)")
    database.close()
    result = run(folder, "info")
    assert result.exit_code == 1
    assert result.output.startswith(
        "error: store_too_new: this node's database was upgraded by Quorate 7.0.0"
    )

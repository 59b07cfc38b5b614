"""The event feed skips and repeats no event of the outbox, in whatever order transactions commit."""

import itertools
import random
import threading
import uuid

import pytest
from django.db import connection, transaction

from foundation.events import event_feed
from foundation.events.models import OutboxEvent
from tests.foundation.db.other_sessions import ORGANISATION, PATIENCE, emit_event, in_thread, open_transaction

# The numbers begin at 1 in each test: a read passes a window of them, and a process that ran many tests is
# far beyond it.
pytestmark = pytest.mark.django_db(transaction=True, reset_sequences=True)


@pytest.fixture
def postgres() -> None:
    if connection.vendor != "postgresql":
        pytest.skip("SQLite has one writer at a time")


@pytest.mark.usefixtures("postgres")
def test_an_event_with_a_lower_sequence_that_commits_later_is_not_skipped() -> None:
    first = emit_event().sequence
    horizon = event_feed.CommitHorizon()
    with open_transaction() as slow:
        later = emit_event().sequence
        assert first < slow < later
        assert horizon.advance() == 0
        held = event_feed.read_events(organisation_id=ORGANISATION, after=0, until=0, types=(), limit=10)
        assert held == event_feed.EventBatch([], 0, held=True)
    assert horizon.advance() == later
    seen = event_feed.read_events(organisation_id=ORGANISATION, after=0, until=later, types=(), limit=10)
    assert [each.sequence for each in seen.events] == [first, slow, later]


@pytest.mark.usefixtures("postgres")
def test_a_rolled_back_event_does_not_block_the_feed() -> None:
    horizon = event_feed.CommitHorizon()
    with open_transaction(commit=False) as slow:
        later = emit_event().sequence
        assert horizon.advance() == 0
    assert horizon.advance() == later
    seen = event_feed.read_events(organisation_id=ORGANISATION, after=0, until=later, types=(), limit=10)
    assert slow not in [each.sequence for each in seen.events]


@pytest.mark.usefixtures("postgres")
def test_the_feed_advances_past_finished_transactions_while_newer_ones_are_open() -> None:
    """The horizon advances even on a busy coordinator, where some transaction is always open."""
    horizon = event_feed.CommitHorizon()
    with open_transaction() as first:
        done = emit_event().sequence
        assert horizon.advance() == 0
        with open_transaction() as second:
            pass
        assert first < done < second
    with open_transaction():
        assert horizon.advance() == done


@pytest.mark.usefixtures("postgres")
def test_a_read_only_transaction_does_not_block_the_feed() -> None:
    number = emit_event().sequence
    read, end = threading.Event(), threading.Event()

    def act() -> None:
        with transaction.atomic():
            assert event_feed.newest_sequence() == number
            read.set()
            assert end.wait(PATIENCE)

    thread = in_thread(act)
    assert read.wait(PATIENCE)
    assert event_feed.CommitHorizon().advance() == number
    end.set()
    thread.join(PATIENCE)


def test_events_of_concurrent_writers_are_each_read_once_and_in_order() -> None:
    """Eight writers with transactions of random length, of which some roll back; one reader beside them."""
    writers, each = 8, 20
    committed: list[int] = []
    running = threading.Barrier(writers + 1)
    done = threading.Event()

    def write(seed: int) -> None:
        chance = random.Random(seed)
        running.wait(PATIENCE)
        for _ in range(each):
            try:
                with transaction.atomic():
                    numbers = [emit_event().sequence for _ in range(chance.randint(1, 3))]
                    # Lets others draw and commit in between; a pause only makes that likelier.
                    threading.Event().wait(chance.random() / 200)
                    if chance.random() < 0.2:
                        raise ZeroDivisionError
                committed.extend(numbers)
            except ZeroDivisionError:
                continue

    threads = [in_thread(lambda seed=seed: write(seed)) for seed in range(writers)]  # type: ignore[misc]
    horizon, position = event_feed.CommitHorizon(), 0
    seen: list[int] = []

    def read() -> int:
        until = horizon.advance()
        if position >= until:
            return position
        batch = event_feed.read_events(
            organisation_id=ORGANISATION, after=position, until=until, types=(), limit=7
        )
        seen.extend(row.sequence for row in batch.events)
        return batch.reached

    running.wait(PATIENCE)
    while not done.is_set():
        position = read()
        if not any(thread.is_alive() for thread in threads):
            done.set()
    for _ in itertools.repeat(None):
        position, before = read(), position
        if position == before and horizon.final >= event_feed.newest_sequence():
            break
    assert seen == sorted(committed)
    assert len(committed) > writers * each // 2


def test_each_read_scans_a_bounded_window_of_events(monkeypatch: pytest.MonkeyPatch) -> None:
    """Another organisation's many events cost a few cheap steps, and what is behind them is found."""
    monkeypatch.setattr(event_feed, "_WINDOW", 10)
    other = str(uuid.uuid4())
    OutboxEvent.objects.bulk_create(
        OutboxEvent(organisation_id=other, type="quorate.test", data={}) for _ in range(25)
    )
    mine = emit_event().sequence
    until, position, steps = event_feed.CommitHorizon().advance(), mine - 26, 0
    found: list[OutboxEvent] = []
    while position < until:
        batch = event_feed.read_events(
            organisation_id=ORGANISATION, after=position, until=until, types=(), limit=5
        )
        found += batch.events
        position, steps = batch.reached, steps + 1
    assert ([each.sequence for each in found], steps) == ([mine], 3)


@pytest.mark.embedded
@pytest.mark.parametrize(
    ("types", "found"),
    [
        ((), ["quorate.group.created", "quorate.node.online", "mpc_vaults.created"]),
        (("mpc_vaults.created",), ["mpc_vaults.created"]),
        (("quorate.group.*", "mpc_vaults.created"), ["quorate.group.created", "mpc_vaults.created"]),
        (("quorate.*",), ["quorate.group.created", "quorate.node.online"]),
        (("quorate.group", "quorate.nod.*"), []),
    ],
)
def test_the_feed_is_filtered_by_event_type_and_organisation(
    types: tuple[str, ...], found: list[str]
) -> None:
    for type in ("quorate.group.created", "quorate.node.online", "mpc_vaults.created"):
        emit_event(type)
    emit_event("quorate.group.created", str(uuid.uuid4()))
    until = event_feed.CommitHorizon().advance()
    batch = event_feed.read_events(organisation_id=ORGANISATION, after=0, until=until, types=types, limit=10)
    assert [each.type for each in batch.events] == found
    assert batch.reached == until

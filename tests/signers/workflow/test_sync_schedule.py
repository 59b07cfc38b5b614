"""Tests of the times at which a node with an event stream sends its routine sync requests."""

import pytest

from signers.workflow.sync.sync_schedule import (
    OUTCOME_PATIENCE_S,
    QUIET_S,
    ROUND_PATIENCE_S,
    AwaitedEvents,
    SyncSchedule,
)


@pytest.fixture
def schedule():
    made = SyncSchedule()
    made.note_sync(0, progressed=False, routine=True)
    return made


def test_a_new_round_of_another_ceremony_does_not_hide_an_overdue_round(schedule):
    schedule.note_awaited(AwaitedEvents({("stuck", 1)}), 1)
    schedule.note_awaited(AwaitedEvents({("stuck", 1), ("other", 1)}), 2)
    assert schedule.next_sync_at == 1 + ROUND_PATIENCE_S


@pytest.mark.parametrize("awaited", [AwaitedEvents(rounds={("session", 1)}), AwaitedEvents(outcomes={"new"})])
def test_a_wanted_sync_waits_for_a_moment_after_a_new_round_or_request(schedule, awaited):
    schedule.note_awaited(awaited, 10)
    schedule.note_awaited(AwaitedEvents(), 10.5)
    schedule.sync_soon(10.5)
    assert schedule.next_sync_at == 10 + QUIET_S


def test_an_earlier_sync_does_not_cancel_the_scheduled_sync_for_an_outcome(schedule):
    schedule.note_awaited(AwaitedEvents(outcomes={"digest"}), 1)
    schedule.note_sync(2, progressed=False, routine=False)
    assert schedule.next_sync_at == 1 + OUTCOME_PATIENCE_S

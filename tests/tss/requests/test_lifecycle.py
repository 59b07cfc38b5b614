"""The request state machine: one table decides every transition, and each transition is atomic."""

from itertools import product

import pytest
from django.db import connection
from django.db.transaction import atomic
from django.test.utils import CaptureQueriesContext

from foundation.audit.sequencer import current_rows
from foundation.db import batched_writes
from foundation.events.models import OutboxEvent
from tests.tss.simulation import SYSTEM, SimulatedCoordinator, reload_request
from tss import job_queue
from tss.approval_cache import get_approvals
from tss.errors import StaleRowError
from tss.job_queue import JobKind
from tss.models import RequestEvent, State, TssRequest
from tss.representation import compatible_status, serialize_request
from tss.requests.lifecycle import TRANSITIONS, record_event, transition
from tss.requests.locking import lock_and_retry, retry_on_conflict
from vaults.errors import ErrorCode, ServiceError

# The lifecycle of a request, written out by hand: the code's table must say the same.
ALLOWED = {
    ("AwaitingApproval", "Approved"),
    ("AwaitingApproval", "Rejected"),
    ("AwaitingApproval", "Expired"),
    ("AwaitingApproval", "Cancelled"),
    ("AwaitingApproval", "Unsatisfiable"),
    ("Approved", "AwaitingApproval"),
    ("Approved", "Running"),
    ("Approved", "Rejected"),
    ("Approved", "Expired"),
    ("Approved", "Cancelled"),
    ("Approved", "Unsatisfiable"),
    ("Running", "Succeeded"),
    ("Running", "Failed"),
    ("Failed", "Approved"),
    ("Failed", "Succeeded"),
}
STATUS = {
    "AwaitingApproval": "PendingKeyHolderConfirmation",
    "Approved": "MPCProcessing",
    "Running": "KeyGenerating",
    "Succeeded": "Success",
    "Failed": "KeyGeneratingFailed",
    "Rejected": "KeyHolderConfirmationFailed",
    "Expired": "KeyHolderConfirmationFailed",
    "Cancelled": "KeyHolderConfirmationFailed",
    "Unsatisfiable": "KeyHolderConfirmationFailed",
}
PAIRS = sorted(product(State.values, State.values))


def in_state(coordinator: SimulatedCoordinator, state: str) -> TssRequest:
    request = coordinator.request()
    TssRequest.objects.filter(pk=request.pk).update(state=state)
    return reload_request(request)


def counts() -> tuple[int, ...]:
    return *(rows.count() for rows in (RequestEvent.objects, OutboxEvent.objects, current_rows())), len(
        job_queue.list_due_jobs()
    )


def test_transition_table_has_exactly_the_expected_transitions() -> None:
    assert {(str(a), str(b)) for a, targets in TRANSITIONS.items() for b in targets} == ALLOWED


@pytest.mark.parametrize(("before", "after"), PAIRS)
def test_allowed_transitions_are_recorded_and_all_others_are_refused(
    coordinator: SimulatedCoordinator, before: str, after: str
) -> None:
    request = in_state(coordinator, before)
    events, outbox, audit, due = counts()
    if (before, after) not in ALLOWED:
        with pytest.raises(ServiceError) as caught:
            transition(request=request, to=State(after), actor=SYSTEM)
        assert caught.value.code is ErrorCode.WRONG_STATE
        assert counts() == (events, outbox, audit, due)
        assert reload_request(request).state == before
        return
    transition(request=request, to=State(after), actor=SYSTEM, reason="because", failed_node_ids=["quo1"])
    stored = reload_request(request)
    assert (stored.state, stored.version, stored.state_reason) == (after, 1, "because")
    assert stored.failed_node_ids == ["quo1"]
    assert stored.attempt == (2 if (before, after) == ("Failed", "Approved") else 1)
    # Exactly one of each row; a job where the transition makes work due.
    assert counts() == (events + 1, outbox + 1, audit + 1, int(after == "Approved"))
    event = RequestEvent.objects.get(request=request, version=1)
    assert (event.state, event.actor, event.detail["from"]) == (after, "system:test", before)


@pytest.mark.core
def test_r20_a_sixth_attempt_is_refused(coordinator: SimulatedCoordinator) -> None:
    request = in_state(coordinator, "Failed")
    TssRequest.objects.filter(pk=request.pk).update(attempt=5)
    with pytest.raises(ServiceError, match="used all of its 5 attempts"):
        transition(request=reload_request(request), to=State.APPROVED, actor=SYSTEM)


def test_r26_resuming_the_same_ceremony_does_not_count_as_a_new_attempt(
    coordinator: SimulatedCoordinator,
) -> None:
    request = in_state(coordinator, "Failed")
    TssRequest.objects.filter(pk=request.pk).update(attempt=5)
    transition(request=reload_request(request), to=State.APPROVED, actor=SYSTEM, same_attempt=True)
    assert (reload_request(request).state, reload_request(request).attempt) == ("Approved", 5)


@pytest.mark.core
def test_a_proven_success_overrides_a_cancellation(coordinator: SimulatedCoordinator) -> None:
    """A restored coordinator may have cancelled the request before the proof arrives."""
    request = in_state(coordinator, "Cancelled")
    transition(request=request, to=State.SUCCEEDED, actor=SYSTEM, proven=True)
    assert reload_request(request).state == "Succeeded"


def test_a_failure_says_whether_a_retry_can_help(coordinator: SimulatedCoordinator) -> None:
    request = in_state(coordinator, "Running")
    transition(request=request, to=State.FAILED, actor=SYSTEM, retryable=True)
    assert serialize_request(reload_request(request))["retryable"] is True
    transition(request=request, to=State.APPROVED, actor=SYSTEM)
    assert serialize_request(reload_request(request))["retryable"] is False


def test_a_request_that_leaves_the_approved_state_has_no_open_job(coordinator: SimulatedCoordinator) -> None:
    for state in ("AwaitingApproval", "Cancelled", "Unsatisfiable"):
        request = coordinator.request(coordinator.new_group())
        transition(request=request, to=State.APPROVED, actor=SYSTEM)
        assert job_queue.list_due_jobs() == [(JobKind.START_CEREMONY, request.id)]
        transition(request=request, to=State(state), actor=SYSTEM)
        assert job_queue.count_open_jobs() == 0


def test_a_batched_transition_is_visible_to_later_reads_in_its_transaction(
    coordinator: SimulatedCoordinator,
) -> None:
    request = coordinator.request()
    with atomic(), batched_writes():
        transition(request=request, to=State.APPROVED, actor=SYSTEM)
        assert (reload_request(request).state, request.events.last().state) == ("Approved", "Approved")
        assert job_queue.list_due_jobs() == [(JobKind.START_CEREMONY, request.id)]


def test_a_transition_after_a_locked_step_is_visible_immediately(coordinator: SimulatedCoordinator) -> None:
    """What a step changes may wait for its end; what comes after it is read at once."""
    request = coordinator.request()
    lock_and_retry([request], list)
    with atomic(), batched_writes():
        transition(request=reload_request(request), to=State.CANCELLED, actor=SYSTEM)
        assert reload_request(request).state == "Cancelled"


def test_batched_audit_events_are_written_in_order_when_the_outermost_block_ends(
    coordinator: SimulatedCoordinator,
) -> None:
    first, second = coordinator.request(), coordinator.request(coordinator.new_group())
    audited = current_rows().count()
    with batched_writes():
        transition(request=first, to=State.CANCELLED, actor=SYSTEM)
        with batched_writes():
            transition(request=second, to=State.CANCELLED, actor=SYSTEM)
        assert current_rows().count() == audited
    subjects = list(current_rows().order_by("sequence").values_list("subject", flat=True))[audited:]
    assert subjects == [f"tss_request:{first.id}", f"tss_request:{second.id}"]


def test_audit_rows_of_a_block_that_failed_are_not_written(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    audited = current_rows().count()

    def fail() -> None:
        with batched_writes():
            transition(request=request, to=State.CANCELLED, actor=SYSTEM)
            raise StaleRowError

    with pytest.raises(StaleRowError):
        fail()
    assert current_rows().count() == audited


@pytest.mark.parametrize("state", sorted(State.values))
def test_each_state_maps_to_its_cobo_status(state: str) -> None:
    assert compatible_status(state) == STATUS[state]


def test_update_from_an_outdated_version_raises_stale_row_error(coordinator: SimulatedCoordinator) -> None:
    first = coordinator.request()
    second = reload_request(first)
    transition(request=first, to=State.CANCELLED, actor=SYSTEM)
    before = counts()
    with pytest.raises(StaleRowError), atomic():
        transition(request=second, to=State.APPROVED, actor=SYSTEM)
    with pytest.raises(StaleRowError), atomic():
        record_event(request=second, kind="approved", actor=SYSTEM, detail={})
    assert counts() == before


def test_recording_an_event_raises_the_version_and_keeps_the_state(coordinator: SimulatedCoordinator) -> None:
    request, other = coordinator.request(), coordinator.request(coordinator.new_group())
    stale, (events, outbox, audit, due) = reload_request(request), counts()
    record_event(request=request, kind="approved", actor=SYSTEM, detail={})
    assert counts() == (events + 1, outbox + 1, audit + 1, due)
    assert [(each.state, each.version) for each in (reload_request(request), reload_request(other))] == [
        ("AwaitingApproval", 1),
        ("AwaitingApproval", 0),
    ]
    with pytest.raises(StaleRowError), atomic():
        record_event(request=stale, kind="approved", actor=SYSTEM, detail={})
    kinds = RequestEvent.objects.filter(request=request).order_by("version").values_list("kind", flat=True)
    acts = current_rows().filter(subject=f"tss_request:{request.id}").order_by("sequence")
    assert list(kinds) == ["created", "approved"]
    assert [each.act for each in acts] == ["tss_request.created", "tss_request.approved"]


def test_a_step_is_retried_on_conflicts_up_to_a_limit(coordinator: SimulatedCoordinator) -> None:
    left = [StaleRowError(), StaleRowError()]

    def step(request: TssRequest) -> str:
        if left:
            raise left.pop()
        return request.id

    request = coordinator.request()
    assert retry_on_conflict(request.id, step) == request.id
    left = [StaleRowError() for _ in range(100)]
    with pytest.raises(ServiceError, match="changed by too many operations at once"):
        retry_on_conflict(request.id, step)


def test_a_locked_step_is_retried_if_its_row_changed_after_it_was_read(
    coordinator: SimulatedCoordinator,
) -> None:
    """Not every database can lock one."""
    request, tries = coordinator.request(), []

    def step() -> None:
        tries.append(request.version)
        if len(tries) == 1:
            TssRequest.objects.update(version=1)
        transition(request=request, to=State.CANCELLED, actor=SYSTEM)

    lock_and_retry([request], step)
    assert (len(tries), reload_request(request).state) == (2, "Cancelled")


def test_a_step_gets_each_request_with_its_own_decisions(coordinator: SimulatedCoordinator) -> None:
    first, second = coordinator.request(), coordinator.request(coordinator.new_group())
    coordinator.signers[0].decide(first)
    found = lock_and_retry([first, second], lambda: [len(get_approvals(each)) for each in (first, second)])
    assert found == [1, 0]
    with pytest.raises(TssRequest.DoesNotExist):
        lock_and_retry([first, TssRequest(id="none")], list)


def test_audit_failure_undoes_the_transition(
    coordinator: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    request = coordinator.request()
    before = counts()

    def fail(**_: object) -> None:
        raise RuntimeError("no space for audit rows")

    monkeypatch.setattr("foundation.audit.services.record", fail)
    with pytest.raises(RuntimeError), atomic():
        transition(request=reload_request(request), to=State.CANCELLED, actor=SYSTEM)
    assert reload_request(request).state == "AwaitingApproval"
    assert counts() == before


@pytest.mark.parametrize(
    ("path", "types"),
    [
        (["Approved", "Running", "Succeeded"], ["created", "updated", "updated", "succeeded"]),
        (["Approved", "Running", "Failed"], ["created", "updated", "updated", "failed"]),
        (["Rejected"], ["created", "failed"]),
        (["Expired"], ["created", "failed"]),
        (["Cancelled"], ["created", "failed"]),
        (["Unsatisfiable"], ["created", "failed"]),
    ],
)
def test_each_transition_emits_the_matching_outbox_event(
    coordinator: SimulatedCoordinator, path: list[str], types: list[str]
) -> None:
    request = coordinator.request()
    for state in path:
        transition(request=request, to=State(state), actor=SYSTEM)
    events = OutboxEvent.objects.filter(type__contains=".tss_request.").order_by("sequence")
    assert [event.type for event in events] == [f"wallets.mpc.tss_request.{name}" for name in types]
    last = events.last()
    assert last is not None
    assert last.data == {"data_type": "TSSRequest", **serialize_request(reload_request(request))}


def test_types_that_cobo_does_not_know_have_their_own_events(
    coordinator: SimulatedCoordinator,
) -> None:
    request = coordinator.request()
    TssRequest.objects.update(type="Refresh")
    for state in ("Approved", "Running", "Succeeded"):
        request = transition(request=reload_request(request), to=State(state), actor=SYSTEM)
    types = OutboxEvent.objects.filter(type__startswith="quorate.tss_request").order_by("sequence")
    assert [event.type for event in types] == [
        f"quorate.tss_request.{name}" for name in ("updated", "updated", "succeeded")
    ]
    assert types[0].data["type"] == "Refresh"


def test_transition_reads_the_decisions_once(coordinator: SimulatedCoordinator) -> None:
    request = reload_request(coordinator.request())
    with CaptureQueriesContext(connection) as queries:
        transition(request=request, to=State.APPROVED, actor=SYSTEM)
    assert sum('FROM "tss_approval"' in each["sql"] for each in queries) == 1

"""The request state machine: one table decides every transition, and each transition is atomic."""

from itertools import product

import pytest
from django.db import connection
from django.db.transaction import atomic
from django.test.utils import CaptureQueriesContext

from quorate.audit.models import AuditRow
from quorate.db import batched_writes
from quorate.webhooks.models import OutboxEvent
from tests.tss.simulation import SYSTEM, Site, fresh
from tss import jobs
from tss.approval_cache import approvals_of
from tss.errors import Stale
from tss.jobs import JobKind
from tss.models import RequestEvent, State, TssRequest
from tss.representation import compatible_status, serialize_request
from tss.requests.lifecycle import TRANSITIONS, note, transition, with_all, with_fresh
from vaults.errors import ErrorCode, ServiceError

pytestmark = [pytest.mark.embedded, pytest.mark.slow]

# docs/development.md, "Lifecycle", written out by hand: the code's table must say the same.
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


def in_state(site: Site, state: str) -> TssRequest:
    request = site.request()
    TssRequest.objects.filter(pk=request.pk).update(state=state)
    return fresh(request)


def counts() -> tuple[int, ...]:
    return *(model.objects.count() for model in (RequestEvent, OutboxEvent, AuditRow)), len(jobs.due())


def test_table_is_the_design() -> None:
    assert {(str(a), str(b)) for a, targets in TRANSITIONS.items() for b in targets} == ALLOWED


@pytest.mark.parametrize(("before", "after"), PAIRS)
def test_each_pair_of_states(site: Site, before: str, after: str) -> None:
    request = in_state(site, before)
    events, outbox, audit, due = counts()
    if (before, after) not in ALLOWED:
        with pytest.raises(ServiceError) as caught:
            transition(request=request, to=State(after), actor=SYSTEM)
        assert caught.value.code is ErrorCode.WRONG_STATE
        assert counts() == (events, outbox, audit, due)
        assert fresh(request).state == before
        return
    transition(request=request, to=State(after), actor=SYSTEM, reason="because", failed_node_ids=["quo1"])
    stored = fresh(request)
    assert (stored.state, stored.version, stored.state_reason) == (after, 1, "because")
    assert stored.failed_node_ids == ["quo1"]
    assert stored.attempt == (2 if (before, after) == ("Failed", "Approved") else 1)
    # Exactly one of each row; a job where the transition makes work due.
    assert counts() == (events + 1, outbox + 1, audit + 1, int(after == "Approved"))
    event = RequestEvent.objects.get(request=request, version=1)
    assert (event.state, event.actor, event.detail["from"]) == (after, "system:test", before)


def test_r20_a_sixth_attempt_is_refused(site: Site) -> None:
    request = in_state(site, "Failed")
    TssRequest.objects.filter(pk=request.pk).update(attempt=5)
    with pytest.raises(ServiceError, match="at most 5 attempts"):
        transition(request=fresh(request), to=State.APPROVED, actor=SYSTEM)


def test_r26_going_on_with_the_same_ceremony_is_no_new_attempt(site: Site) -> None:
    request = in_state(site, "Failed")
    TssRequest.objects.filter(pk=request.pk).update(attempt=5)
    transition(request=fresh(request), to=State.APPROVED, actor=SYSTEM, same_attempt=True)
    assert (fresh(request).state, fresh(request).attempt) == ("Approved", 5)


def test_what_its_holders_have_proved_happens_in_every_state(site: Site) -> None:
    """A site that was restored may have called it off before."""
    request = in_state(site, "Cancelled")
    transition(request=request, to=State.SUCCEEDED, actor=SYSTEM, proven=True)
    assert fresh(request).state == "Succeeded"


def test_a_failure_says_whether_a_retry_can_help(site: Site) -> None:
    request = in_state(site, "Running")
    transition(request=request, to=State.FAILED, actor=SYSTEM, retryable=True)
    assert serialize_request(fresh(request))["retryable"] is True
    transition(request=request, to=State.APPROVED, actor=SYSTEM)
    assert serialize_request(fresh(request))["retryable"] is False


def test_leaving_approved_ends_its_job(site: Site) -> None:
    for state in ("AwaitingApproval", "Cancelled", "Unsatisfiable"):
        request = site.request(site.new_group())
        transition(request=request, to=State.APPROVED, actor=SYSTEM)
        assert jobs.due() == [(JobKind.START_CEREMONY, request.id)]
        transition(request=request, to=State(state), actor=SYSTEM)
        assert jobs.count() == 0


def test_what_follows_in_a_transaction_reads_what_has_changed(site: Site) -> None:
    request = site.request()
    with atomic(), batched_writes():
        transition(request=request, to=State.APPROVED, actor=SYSTEM)
        assert (fresh(request).state, request.events.last().state) == ("Approved", "Approved")
        assert jobs.due() == [(JobKind.START_CEREMONY, request.id)]


def test_a_request_is_held_for_no_longer_than_its_step(site: Site) -> None:
    """What a step changes may wait for its end; what comes after it is read at once."""
    request = site.request()
    with_all([request], list)
    with atomic(), batched_writes():
        transition(request=fresh(request), to=State.CANCELLED, actor=SYSTEM)
        assert fresh(request).state == "Cancelled"


def test_audit_rows_of_several_requests_come_after_all_their_rows(site: Site) -> None:
    """Whoever waits for a place in the audit chain may hold one of the rows."""
    first, second = site.request(), site.request(site.new_group())
    audited = AuditRow.objects.count()
    with batched_writes():
        transition(request=first, to=State.CANCELLED, actor=SYSTEM)
        with batched_writes():
            transition(request=second, to=State.CANCELLED, actor=SYSTEM)
        assert AuditRow.objects.count() == audited
    subjects = list(AuditRow.objects.order_by("sequence").values_list("subject", flat=True))[audited:]
    assert subjects == [f"tss_request:{first.id}", f"tss_request:{second.id}"]


def test_audit_rows_of_a_block_that_failed_are_not_written(site: Site) -> None:
    request = site.request()
    audited = AuditRow.objects.count()

    def fail() -> None:
        with batched_writes():
            transition(request=request, to=State.CANCELLED, actor=SYSTEM)
            raise Stale

    with pytest.raises(Stale):
        fail()
    assert AuditRow.objects.count() == audited


@pytest.mark.parametrize("state", sorted(State.values))
def test_compatible_status(state: str) -> None:
    assert compatible_status(state) == STATUS[state]


def test_second_swap_of_one_version_is_stale(site: Site) -> None:
    first = site.request()
    second = fresh(first)
    transition(request=first, to=State.CANCELLED, actor=SYSTEM)
    before = counts()
    with pytest.raises(Stale), atomic():
        transition(request=second, to=State.APPROVED, actor=SYSTEM)
    with pytest.raises(Stale), atomic():
        note(request=second, kind="approved", actor=SYSTEM, detail={})
    assert counts() == before


def test_a_note_leaves_its_rows_and_the_state_alone(site: Site) -> None:
    request, other = site.request(), site.request(site.new_group())
    stale, (events, outbox, audit, due) = fresh(request), counts()
    note(request=request, kind="approved", actor=SYSTEM, detail={})
    assert counts() == (events + 1, outbox + 1, audit + 1, due)
    assert [(each.state, each.version) for each in (fresh(request), fresh(other))] == [
        ("AwaitingApproval", 1),
        ("AwaitingApproval", 0),
    ]
    with pytest.raises(Stale), atomic():
        note(request=stale, kind="approved", actor=SYSTEM, detail={})
    kinds = RequestEvent.objects.filter(request=request).order_by("version").values_list("kind", flat=True)
    acts = AuditRow.objects.filter(subject=f"tss_request:{request.id}").order_by("sequence")
    assert list(kinds) == ["created", "approved"]
    assert [each.act for each in acts] == ["tss_request.created", "tss_request.approved"]


def test_a_step_is_done_again_while_others_are_faster(site: Site) -> None:
    left = [Stale(), Stale()]

    def step(request: TssRequest) -> str:
        if left:
            raise left.pop()
        return request.id

    request = site.request()
    assert with_fresh(request.id, step) == request.id
    left = [Stale() for _ in range(100)]
    with pytest.raises(ServiceError, match="changes too fast"):
        with_fresh(request.id, step)


def test_a_step_is_done_again_where_a_row_is_another_than_it_read(site: Site) -> None:
    """Not every database can lock one."""
    request, tries = site.request(), []

    def step() -> None:
        tries.append(request.version)
        if len(tries) == 1:
            TssRequest.objects.update(version=1)
        transition(request=request, to=State.CANCELLED, actor=SYSTEM)

    with_all([request], step)
    assert (len(tries), fresh(request).state) == (2, "Cancelled")


def test_a_step_gets_each_request_with_its_own_decisions(site: Site) -> None:
    first, second = site.request(), site.request(site.new_group())
    site.signers[0].decide(first)
    found = with_all([first, second], lambda: [len(approvals_of(each)) for each in (first, second)])
    assert found == [1, 0]
    with pytest.raises(TssRequest.DoesNotExist):
        with_all([first, TssRequest(id="none")], list)


def test_audit_failure_undoes_the_transition(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    request = site.request()
    before = counts()

    def fail(**_: object) -> None:
        raise RuntimeError("no space for audit rows")

    monkeypatch.setattr("quorate.audit.services.record", fail)
    with pytest.raises(RuntimeError), atomic():
        transition(request=fresh(request), to=State.CANCELLED, actor=SYSTEM)
    assert fresh(request).state == "AwaitingApproval"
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
def test_events_for_consumers(site: Site, path: list[str], types: list[str]) -> None:
    request = site.request()
    for state in path:
        transition(request=request, to=State(state), actor=SYSTEM)
    events = OutboxEvent.objects.filter(type__contains=".tss_request.").order_by("sequence")
    assert [event.type for event in events] == [f"wallets.mpc.tss_request.{name}" for name in types]
    last = events.last()
    assert last is not None
    assert last.data == {"data_type": "TSSRequest", **serialize_request(fresh(request))}


def test_types_that_the_vendor_does_not_know_have_events_of_their_own(site: Site) -> None:
    request = site.request()
    TssRequest.objects.update(type="Refresh")
    for state in ("Approved", "Running", "Succeeded"):
        request = transition(request=fresh(request), to=State(state), actor=SYSTEM)
    types = OutboxEvent.objects.filter(type__startswith="quorate.tss_request").order_by("sequence")
    assert [event.type for event in types] == [
        f"quorate.tss_request.{name}" for name in ("updated", "updated", "succeeded")
    ]
    assert types[0].data["type"] == "Refresh"


def test_transition_reads_the_decisions_once(site: Site) -> None:
    request = fresh(site.request())
    with CaptureQueriesContext(connection) as queries:
        transition(request=request, to=State.APPROVED, actor=SYSTEM)
    assert sum('FROM "tss_approval"' in each["sql"] for each in queries) == 1

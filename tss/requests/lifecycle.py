"""The request state machine: the table of transitions, and the function that performs them.

These invariants hold:

* A transition is a compare-and-swap on (id, state, version). Its timeline event, webhook event and audit
  event are written in the same transaction. Exactly one of a concurrent last approval, rejection, withdrawal,
  cancellation and expiry therefore wins, and the others leave no trace.
* Only an outcome that the holders' signatures prove after a restore may skip the table (`proven`).
* A request can be rejected, cancelled or expire only while it is not running.
* A retry counts as a new attempt unless it resumes a stalled ceremony, and `MAX_ATTEMPTS` bounds the attempts
  (R20).
* `Approved` is only the coordinator's count. Each node counts the approvals again before it takes part.

`locking.py` locks and retries the transaction, `writes.py` batches its writes, and `stalled.py` decides which
requests wait for a stalled ceremony.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from django.db import transaction

from foundation.db import (
    RawSql,
    batched_writes,
)
from foundation.events import outbox
from foundation.runtime import pubsub
from tss import job_queue, signals
from tss.models import COMPATIBLE_TYPES, STOPPED_STATES, RequestEvent, RequestType, State, TssRequest
from tss.representation import serialize_request
from tss.requests.writes import (
    batch_writes_for,
    compare_and_swap,
    defer_insert,
    defer_sql,
)
from vaults.actors import Actor
from vaults.errors import wrong_state
from wire.ceremonies.ceremony_context import MAX_ATTEMPTS

# A state without an entry is final.
TRANSITIONS: dict[State, frozenset[State]] = {
    State.AWAITING_APPROVAL: frozenset({*STOPPED_STATES, State.APPROVED}),
    # A request returns to AwaitingApproval when a holder withdraws its approval.
    State.APPROVED: frozenset({*STOPPED_STATES, State.RUNNING, State.AWAITING_APPROVAL}),
    State.RUNNING: frozenset({State.SUCCEEDED, State.FAILED}),
    # A retry starts a new attempt with a new session id, or resumes a stalled ceremony. The missing messages
    # of a stalled ceremony may also arrive late and complete it without a retry (R26).
    State.FAILED: frozenset({State.APPROVED, State.SUCCEEDED}),
}
# A request in these states is open but not running, so it can still be cancelled.
CANCELLABLE_STATES = (State.AWAITING_APPROVAL, State.APPROVED)

REPEATED = "repeated"
_END_EVENTS = {State.SUCCEEDED: "succeeded"} | dict.fromkeys((State.FAILED, *STOPPED_STATES), "failed")
_MAX_REASON = 500
# Once a request starts or ends, its early messages are either in the mailbox or useless.
_CLEAR_EARLY_MESSAGES = "UPDATE tss_approval SET early = '' WHERE request_id = %s AND early <> ''"


def transition(
    *,
    request: TssRequest,
    to: State,
    actor: Actor,
    reason: str = "",
    failed_node_ids: Sequence[str] = (),
    retryable: bool = False,
    same_attempt: bool = False,
    proven: bool = False,
    rows: Callable[[], None] | None = None,
    vote: Mapping[str, str] | None = None,
) -> TssRequest:
    """Move `request` to the state `to`, by compare-and-swap on the state and version that the caller read.

    `retryable` says whether another attempt can help after a failure. `same_attempt` makes a retry resume the
    stalled ceremony (R26). `proven` skips the transition table, because the holders' signatures prove an
    outcome that a restored database has lost (`tss.restore`). `rows` writes related rows, after the swap
    and before the audit event. `vote` has further details for the timeline about the deciding vote.

    Raises `StaleRowError` if another transaction won, or ServiceError 2029 if the table forbids the
    transition. Any error rolls back the caller's whole transaction.
    """
    current = State(request.state)
    if not proven and to not in TRANSITIONS.get(current, frozenset()):
        raise wrong_state(f"A request cannot change from the state {current} to the state {to}.")
    attempt = request.attempt + (current is State.FAILED and to is State.APPROVED and not same_attempt)
    if attempt > MAX_ATTEMPTS:  # R20
        raise wrong_state(f"The request has used all of its {MAX_ATTEMPTS} attempts. Create a new request.")
    with transaction.atomic(savepoint=False), batch_writes_for(request):
        compare_and_swap(
            request,
            state=to,
            state_reason=reason[:_MAX_REASON],
            failed_node_ids=list(failed_node_ids),
            retryable=retryable,
            attempt=attempt,
            look_at=None,
        )
        detail = {"from": current, "reason": reason[:_MAX_REASON], **(vote or {})}
        _add_timeline_event(request, kind="transition", actor=actor, detail=detail)
        _emit_webhook(request, _END_EVENTS.get(to, "updated"))
        if to in _END_EVENTS:
            pubsub.notify([end_wakeup_key(request.pk)])
            signals.send_on_commit_if_sign(request)
        if to is State.APPROVED:
            transaction.on_commit(lambda: _enqueue_start(request), robust=True)
        if rows is not None:
            rows()
        if (
            request.type == RequestType.SIGN
            and current in CANCELLABLE_STATES
            and to not in CANCELLABLE_STATES
        ):
            defer_sql(RawSql(_CLEAR_EARLY_MESSAGES, [request.pk]))
        _record_audit_event(request, actor, to.lower(), {"version": request.version, "reason": reason})
    return request


def end_wakeup_key(request_id: str) -> str:
    """Return the wake-up key (`foundation.runtime.pubsub`) that is notified when the request ends."""
    return f"end:{request_id}"


def record_creation(request: TssRequest, actor: Actor) -> None:
    """Write the timeline, webhook and audit events of a new request, in the transaction that creates it."""
    with batched_writes():
        _add_timeline_event(request, kind="created", actor=actor, detail={})
        _emit_webhook(request, "created")
        _record_audit_event(request, actor, "created", {"type": request.type, "digest": request.digest})


def record_event(*, request: TssRequest, kind: str, actor: Actor, detail: dict[str, Any]) -> TssRequest:
    """Record an event that does not change the request's state, with its webhook and audit events.

    It increments the version by compare-and-swap, which serializes concurrent decisions. Raises
    `StaleRowError` if another transaction changed the request first.
    """
    with transaction.atomic(savepoint=False), batch_writes_for(request):
        compare_and_swap(request)
        _add_timeline_event(request, kind=kind, actor=actor, detail=detail)
        _emit_webhook(request, "updated")
        _record_audit_event(request, actor, kind, {"version": request.version, **detail})
    return request


def record_repetition(request: TssRequest, repetition: TssRequest, actor: Actor) -> None:
    """Record that an ended request was requested again. Raises `StaleRowError` like `record_event`.

    There is no webhook, because a consumer may take any event of an ended request for another failure.
    """
    with transaction.atomic(savepoint=False), batch_writes_for(request):
        compare_and_swap(request)
        _add_timeline_event(request, kind=REPEATED, actor=actor, detail={"request": repetition.pk})
        _record_audit_event(
            request, actor, "repeated", {"version": request.version, "request": repetition.pk}
        )


def _add_timeline_event(request: TssRequest, *, kind: str, actor: Actor, detail: dict[str, Any]) -> None:
    defer_insert(
        RequestEvent(
            request_id=request.pk,
            version=request.version,
            kind=kind,
            state=request.state,
            actor=actor.label,
            detail=detail,
            time=request.updated_at,
        )
    )


def _emit_webhook(request: TssRequest, action: str) -> None:
    # Webhook consumers written for Cobo know only its three request types.
    family = "wallets.mpc" if request.type in COMPATIBLE_TYPES else "quorate"
    outbox.emit(
        organisation_id=str(request.organisation_id),
        type=f"{family}.tss_request.{action}",
        data={"data_type": "TSSRequest", **serialize_request(request)},
        resource_version=request.version,
    )


def _record_audit_event(request: TssRequest, actor: Actor, action: str, detail: dict[str, Any]) -> None:
    actor.record_change(f"tss_request.{action}", request, detail)


def _enqueue_start(request: TssRequest) -> None:
    """Enqueue the job that starts the request, if it is still approved after the commit."""
    # A request that has started in the same transaction needs no worker.
    if request.state == State.APPROVED:
        job_queue.enqueue_job(job_queue.JobKind.START_CEREMONY, request.id)

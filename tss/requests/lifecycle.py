"""The request state machine: the table of transitions, and the function that performs them.

A transition is a compare-and-swap on (id, state, version). Its timeline event, webhook event and audit event
are written in the same transaction. Exactly one of a concurrent last approval, rejection, withdrawal,
cancellation and expiry therefore wins, and the others leave no trace.
"""

import uuid
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any, TypeVar

from django.db import transaction
from django.db.models import Model
from django.utils import timezone

from foundation.db import (
    Batched,
    CompiledQuery,
    RawSql,
    WriteQueue,
    batched_writes,
    execute_batch,
    gather,
    insert_sql,
    run_batched,
    update_sql,
)
from foundation.events import outbox
from foundation.runtime import pubsub
from tss import approval_cache, job_queue, signals
from tss.errors import StaleRowError
from tss.models import COMPATIBLE_TYPES, RequestEvent, RequestType, State, TssRequest
from tss.representation import compatible_status, serialize_request
from vaults import services as vaults
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, wrong_state
from wire.ceremonies.ceremony_context import MAX_ATTEMPTS

__all__ = [
    "CANCELLABLE_STATES",
    "TRANSITIONS",
    "batched_request_writes",
    "compatible_status",
    "defer_insert",
    "defer_sql",
    "defer_update",
    "end_wakeup_key",
    "lock_and_retry",
    "record_creation",
    "record_event",
    "retry_on_conflict",
    "transition",
]

T = TypeVar("T")

_BEFORE_RUNNING = frozenset({State.REJECTED, State.EXPIRED, State.CANCELLED, State.UNSATISFIABLE})

# docs/development/architecture.md has a diagram of this table. A state without an entry is final.
TRANSITIONS: dict[State, frozenset[State]] = {
    State.AWAITING_APPROVAL: _BEFORE_RUNNING | {State.APPROVED},
    # A request returns to AwaitingApproval when a holder withdraws its approval.
    State.APPROVED: _BEFORE_RUNNING | {State.RUNNING, State.AWAITING_APPROVAL},
    State.RUNNING: frozenset({State.SUCCEEDED, State.FAILED}),
    # A retry starts a new attempt with a new session id, or resumes a stalled ceremony. The missing messages
    # of a stalled ceremony may also arrive late and complete it without a retry (R26).
    State.FAILED: frozenset({State.APPROVED, State.SUCCEEDED}),
}
# A request in these states is open but not running, so it can still be cancelled.
CANCELLABLE_STATES = (State.AWAITING_APPROVAL, State.APPROVED)

_END_EVENTS = {State.SUCCEEDED: "succeeded"} | dict.fromkeys((State.FAILED, *_BEFORE_RUNNING), "failed")
_MAX_REASON = 500
# Once a request starts or ends, its early messages are either in the mailbox or useless.
_CLEAR_EARLY_MESSAGES = "UPDATE tss_approval SET early = '' WHERE request_id = %s AND early <> ''"
# One of k concurrent decisions wins each try, so the last needs k tries. No process runs more than this at
# once.
_MAX_TRIES = 64
_FRESH_REQUESTS = CompiledQuery(
    lambda requests: TssRequest.objects.select_related("target_group").filter(pk__in=requests)
)
_LOCK_REQUESTS = CompiledQuery(
    lambda requests: (
        TssRequest.objects.select_for_update(no_key=True)
        .filter(pk__in=requests)
        .order_by("pk")
        .values_list("pk")
    )
)
# This holds the ids of the requests whose rows the current transaction has locked.
_locked_request_ids: ContextVar[frozenset[str]] = ContextVar("requests held", default=frozenset())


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
) -> TssRequest:
    """Move `request` to the state `to`, by compare-and-swap on the state and version that the caller read.

    `retryable` says whether another attempt can help after a failure. `same_attempt` makes a retry resume the
    stalled ceremony (R26). `proven` skips the transition table, because the holders' signatures prove an
    outcome that a restored database has lost (`tss.restore`). `rows` writes related rows, after the swap
    and before the audit event.

    Raises `StaleRowError` if another transaction won, or ServiceError 2029 if the table forbids the
    transition. Any error rolls back the caller's whole transaction.
    """
    current = State(request.state)
    if not proven and to not in TRANSITIONS.get(current, frozenset()):
        raise wrong_state(f"A request cannot change from the state {current} to the state {to}.")
    attempt = request.attempt + (current is State.FAILED and to is State.APPROVED and not same_attempt)
    if attempt > MAX_ATTEMPTS:  # R20
        raise wrong_state(f"The request has used all of its {MAX_ATTEMPTS} attempts. Create a new request.")
    with transaction.atomic(savepoint=False), _batch_writes_for(request):
        _compare_and_swap(
            request,
            state=to,
            state_reason=reason[:_MAX_REASON],
            failed_node_ids=list(failed_node_ids),
            retryable=retryable,
            attempt=attempt,
            look_at=None,
        )
        detail = {"from": current, "reason": reason[:_MAX_REASON]}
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


def defer_insert(row: Model) -> None:
    """Queue the INSERT of a row, to be written in one batch with the pending changes of requests."""
    _CHANGES.add(row)


def defer_update(model: type[Model], as_read: Mapping[str, Any], changes: Mapping[str, Any]) -> None:
    """Queue a compare-and-swap UPDATE of a row that belongs to a request.

    If the row no longer matches `as_read` when the batch is written, `StaleRowError` is raised and the
    transaction is retried.
    """
    _CHANGES.add(_RequiredUpdate(update_sql(model, as_read, changes, "RETURNING 1")))


def defer_sql(statement: RawSql) -> None:
    """Queue an SQL statement, to be run in one batch with the pending changes of requests."""
    _CHANGES.add(statement)


def record_event(*, request: TssRequest, kind: str, actor: Actor, detail: dict[str, Any]) -> TssRequest:
    """Record an event that does not change the request's state, with its webhook and audit events.

    It increments the version by compare-and-swap, which serializes concurrent decisions. Raises
    `StaleRowError` if another transaction changed the request first.
    """
    with transaction.atomic(savepoint=False), _batch_writes_for(request):
        _compare_and_swap(request)
        _add_timeline_event(request, kind=kind, actor=actor, detail=detail)
        _emit_webhook(request, "updated")
        _record_audit_event(request, actor, kind, {"version": request.version, **detail})
    return request


def retry_on_conflict(
    request_id: str,
    step: Callable[[TssRequest], T],
    *,
    locks: Sequence[RawSql] = (),
) -> T:
    """Load the request and run `step` on it in a transaction, retrying whenever `StaleRowError` is raised.

    The `locks` are taken before the request is read. The approvals are loaded with the request; adding an
    approval changes the version, so they are equally fresh. Raises TssRequest.DoesNotExist, or ServiceError
    2000 if every try conflicts.
    """

    def read_and_step() -> T:
        _, fresh = run_batched(gather(_take_locks(locks), _read_fresh([request_id])))
        return step(fresh[request_id])

    return _retry_transaction(read_and_step)


def lock_and_retry(
    requests: Collection[TssRequest],
    step: Callable[..., T],
    *reads: Callable[[], Batched[Any]],
    shared_vaults: Collection[uuid.UUID] = (),
) -> T:
    """Lock already loaded requests and run `step` in a transaction, retrying like `retry_on_conflict`.

    The requests are reloaded in place, with their approvals and voters. On a database with row locks,
    concurrent steps on one request wait for each other instead of conflicting. The vaults in `shared_vaults`
    get a shared lock. The `reads` run under these locks, and their results are the step's arguments.

    The step must not lock a vault exclusively, because other transactions lock the vault before the request.
    """
    locks = [statement for each in sorted(shared_vaults) for statement in vaults.lock_vault_shared_sql(each)]
    ids = sorted({each.pk for each in requests})

    def lock_and_step() -> T:
        _, _, *loaded = run_batched(
            gather(_take_locks(locks, ids), _reload_in_place(requests), *(read() for read in reads))
        )
        return step(*loaded)

    def clear_cached_approvals() -> None:
        for each in requests:
            approval_cache.cache_approvals(each, None)

    return _retry_transaction(lock_and_step, locked_ids=ids, on_rollback=clear_cached_approvals)


def _retry_transaction(
    step: Callable[[], T], *, locked_ids: Collection[str] = (), on_rollback: Callable[[], None] = lambda: None
) -> T:
    """Run `step` in a transaction, and retry it whenever it raises `StaleRowError`.

    `locked_ids` are the requests that the step locks first. `on_rollback` runs after each failed transaction.
    """
    for _ in range(_MAX_TRIES):
        token = _locked_request_ids.set(_locked_request_ids.get().union(locked_ids))
        try:
            with transaction.atomic(), batched_request_writes():
                return step()
        except BaseException as error:
            on_rollback()
            if not isinstance(error, StaleRowError):
                raise
        finally:
            _locked_request_ids.reset(token)
    raise ServiceError(
        ErrorCode.INTERNAL, "The request is being changed by too many operations at once. Try again."
    )


def _take_locks(vault_locks: Sequence[RawSql], request_ids: Sequence[str] = ()) -> Batched[None]:
    """Lock the vaults and then the requests. Only later statements see all that the last holder committed."""
    yield [*vault_locks, _LOCK_REQUESTS.bind(requests=list(request_ids))]


def _read_fresh(ids: Collection[str]) -> Batched[dict[str, TssRequest]]:
    """Read requests by id, with their target groups and approvals. Raises TssRequest.DoesNotExist."""
    requests = yield from approval_cache.read_with_approvals(_FRESH_REQUESTS, sorted(ids))
    if len(requests) < len(ids):
        raise TssRequest.DoesNotExist
    return {each.pk: each for each in requests}


def _reload_in_place(requests: Collection[TssRequest]) -> Batched[None]:
    """Reload the requests in place, so that all references see them. Raises TssRequest.DoesNotExist."""
    voters = map(approval_cache.read_voters, requests)
    fresh, *_ = yield from gather(_read_fresh({each.pk for each in requests}), *voters)
    for request in requests:
        vars(request).update(vars(fresh[request.pk]))
        for approval in approval_cache.get_approvals(request):
            approval.request = request


@dataclass
class _RequestUpdate:
    """A pending update of a request, which applies only if the row still has this state and version."""

    request: str
    state: str
    version: int
    changes: dict[str, Any]


@dataclass
class _RequiredUpdate:
    """A pending statement that must match a row; otherwise `StaleRowError` is raised."""

    statement: RawSql


def _compare_and_swap(request: TssRequest, **changes: Any) -> None:
    """Apply the changes and increment the version. The UPDATE is deferred if the request's row is locked."""
    changes |= {"version": request.version + 1, "updated_at": timezone.now()}
    swap = _RequestUpdate(request.pk, request.state, request.version, changes)
    if request.pk in _locked_request_ids.get():
        _CHANGES.add(swap)
    elif not execute_batch(_build_swap_sql(swap))[0]:
        raise StaleRowError
    for name, value in changes.items():
        setattr(request, name, value)


@contextmanager
def batched_request_writes() -> Iterator[None]:
    """Batch writes, and flush the changes of requests on exit so that later queries see them."""
    with batched_writes() as outermost:
        yield
        if not outermost:
            _CHANGES.flush()


def _batch_writes_for(request: TssRequest) -> AbstractContextManager[object]:
    """Return the write batch for changing the request. A locked request's writes wait for the outer batch."""
    return batched_writes() if request.pk in _locked_request_ids.get() else batched_request_writes()


def _write_changes(changes: "list[_Change]") -> Batched[None]:
    """Write the queued changes: one UPDATE per request, one INSERT per model, and other statements."""
    swaps: dict[str, _RequestUpdate] = {}
    rows: dict[type[Model], list[Model]] = {}
    conditions: list[RawSql] = []
    others: list[RawSql] = []
    for change in changes:
        match change:
            case _RequestUpdate():
                swaps.setdefault(change.request, change).changes |= change.changes
            case _RequiredUpdate():
                conditions.append(change.statement)
            case RawSql():
                others.append(change)
            case _:
                rows.setdefault(type(change), []).append(change)
    required = [*map(_build_swap_sql, swaps.values()), *conditions]
    results = yield [*required, *map(insert_sql, rows.values()), *others]
    if not all(results[: len(required)]):
        raise StaleRowError


def _build_swap_sql(swap: _RequestUpdate) -> RawSql:
    where = {"id": swap.request, "state": swap.state, "version": swap.version}
    return update_sql(TssRequest, where, swap.changes, "RETURNING id")


def _add_timeline_event(request: TssRequest, *, kind: str, actor: Actor, detail: dict[str, Any]) -> None:
    _CHANGES.add(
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
    actor.record_audit_event(
        f"tss_request.{action}", f"tss_request:{request.id}", detail, request.organisation_id
    )


def _enqueue_start(request: TssRequest) -> None:
    """Enqueue the job that starts the request, if it is still approved after the commit."""
    # A request that has started in the same transaction needs no worker.
    if request.state == State.APPROVED:
        job_queue.enqueue_job(job_queue.JobKind.START_CEREMONY, request.id)


_Change = _RequestUpdate | _RequiredUpdate | RawSql | Model
_CHANGES = WriteQueue[_Change](_write_changes, order=0)

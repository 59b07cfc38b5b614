"""The life of a request: one table of transitions and one function that performs them.

A transition is a compare-and-swap on (id, state, version). Its event row, outbox row and audit row are
written in the same transaction, so exactly one of {last approval, reject, withdraw, cancel, expiry} wins and
the others leave no trace.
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

from quorate.db import (
    BoundQuery,
    CompiledQuery,
    RawSql,
    WriteQueue,
    WriteSteps,
    batched_writes,
    execute_batch,
    insert_sql,
    preload,
    update_sql,
)
from runtime import wakeups
from tss import jobs
from tss.errors import Stale
from tss.models import COMPATIBLE_TYPES, RequestEvent, RequestType, State, TssRequest
from tss.representation import compatible_status, serialize_request
from tss.requests import approvals
from vaults import services as vaults
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, wrong_state
from webhooks import outbox
from wire.session import MAX_ATTEMPTS

__all__ = [
    "STOPPABLE",
    "TRANSITIONS",
    "add",
    "also",
    "alter",
    "changes",
    "compatible_status",
    "end_key",
    "note",
    "opened",
    "transition",
    "with_all",
    "with_fresh",
]

T = TypeVar("T")

_BEFORE_RUNNING = frozenset({State.REJECTED, State.EXPIRED, State.CANCELLED, State.UNSATISFIABLE})

# docs/development.md draws it. A state without an entry is final.
TRANSITIONS: dict[State, frozenset[State]] = {
    State.AWAITING_APPROVAL: _BEFORE_RUNNING | {State.APPROVED},
    # Back to AwaitingApproval: a holder withdrew its approval.
    State.APPROVED: _BEFORE_RUNNING | {State.RUNNING, State.AWAITING_APPROVAL},
    State.RUNNING: frozenset({State.SUCCEEDED, State.FAILED}),
    # A retry is a new attempt with a new session id, or goes on with a ceremony that all have prepared; what
    # was missing of that one may also come late, and completes it without a retry (R26).
    State.FAILED: frozenset({State.APPROVED, State.SUCCEEDED}),
}
# Open and not running: what can still be called off.
STOPPABLE = (State.AWAITING_APPROVAL, State.APPROVED)

_ENDS = {State.SUCCEEDED: "succeeded"} | dict.fromkeys((State.FAILED, *_BEFORE_RUNNING), "failed")
_MAX_REASON = 500
# What came with the approvals is in the mailbox by then, or of no use.
_NO_LONGER_EARLY = "UPDATE tss_approval SET early = '' WHERE request_id = %s AND early <> ''"
# Of k decisions at once one wins each time, so the last needs k tries; no process runs more at once.
_MAX_TRIES = 64
_FRESH = CompiledQuery(
    lambda requests: TssRequest.objects.select_related("target_group").filter(pk__in=requests)
)
# What tells whether a request is still as it was read. The time too: a database that went back to an older
# dump gives versions anew.
_STAMP = ("id", "version", "updated_at")
_GROUP_STAMP = ("status", "type", "manifest_hash", "retired_at")
_STAMPS = CompiledQuery(
    lambda requests: (
        TssRequest.objects.select_for_update(of=["self"], no_key=True)
        .filter(pk__in=requests)
        .order_by("pk")
        .values_list(*_STAMP, *(f"target_group__{name}" for name in _GROUP_STAMP))
    )
)
# Requests whose rows this transaction has locked: nobody else changes them until it ends.
_held: ContextVar[frozenset[str]] = ContextVar("requests held", default=frozenset())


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
    """Move `request` from the state and version in which the caller read it to `to`.

    retryable: of a failure, whether another attempt can help; same_attempt: of a retry, that it goes on with
    the ceremony that failed (R26); proven: its holders have signed that it came to this, whatever state these
    rows went back to (tss.restoring); rows: writes what belongs to the transition, after the swap and before
    the audit row. Raises Stale when somebody else won, ServiceError 2029 when the table does not allow it; an
    error undoes the caller's transaction as a whole.
    """
    current = State(request.state)
    if not proven and to not in TRANSITIONS.get(current, frozenset()):
        raise wrong_state(f"a request that is {current} cannot become {to}")
    attempt = request.attempt + (current is State.FAILED and to is State.APPROVED and not same_attempt)
    if attempt > MAX_ATTEMPTS:  # R20
        raise wrong_state(f"a request has at most {MAX_ATTEMPTS} attempts")
    with transaction.atomic(savepoint=False), _changing(request):
        _swap(
            request,
            state=to,
            state_reason=reason[:_MAX_REASON],
            failed_node_ids=list(failed_node_ids),
            retryable=retryable,
            attempt=attempt,
            look_at=None,
        )
        detail = {"from": current, "reason": reason[:_MAX_REASON]}
        _event(request, kind="transition", actor=actor, detail=detail)
        _emit(request, _ENDS.get(to, "updated"))
        if to in _ENDS:
            wakeups.notify([end_key(request.pk)])
        if to is State.APPROVED:
            transaction.on_commit(lambda: _call_worker(request), robust=True)
        if rows is not None:
            rows()
        if request.type == RequestType.SIGN and current in STOPPABLE and to not in STOPPABLE:
            also(RawSql(_NO_LONGER_EARLY, [request.pk]))
        _audit(request, actor, to.lower(), {"version": request.version, "reason": reason})
    return request


def end_key(request_id: str) -> str:
    """What rings when the request ends (runtime.wakeups)."""
    return f"end:{request_id}"


def opened(request: TssRequest, actor: Actor) -> None:
    """Record that the request was made; call inside the transaction that made it."""
    with batched_writes():
        _event(request, kind="created", actor=actor, detail={})
        _emit(request, "created")
        _audit(request, actor, "created", {"type": request.type, "digest": request.digest})


def add(row: Model) -> None:
    """Write a new row that belongs to a change of a request, with that."""
    _CHANGES.add(row)


def alter(model: type[Model], as_read: Mapping[str, Any], changes: Mapping[str, Any]) -> None:
    """Change a row that belongs to one, with that; where the row is another by then all is done again."""
    _CHANGES.add(_Condition(update_sql(model, as_read, changes, "RETURNING 1")))


def also(statement: RawSql) -> None:
    """Run it with the changes of requests."""
    _CHANGES.add(statement)


def note(*, request: TssRequest, kind: str, actor: Actor, detail: dict[str, Any]) -> TssRequest:
    """Record something that leaves the state alone, by the same swap: concurrent decisions serialise here.

    Raises Stale when somebody else changed the request first.
    """
    with transaction.atomic(savepoint=False), _changing(request):
        _swap(request)
        _event(request, kind=kind, actor=actor, detail=detail)
        _emit(request, "updated")
        _audit(request, actor, kind, {"version": request.version, **detail})
    return request


def with_fresh(
    request_id: str,
    step: Callable[[TssRequest], T],
    *,
    locks: Sequence[RawSql] = (),
) -> T:
    """Run `step` on the fresh request in one transaction, again and again while it is Stale.

    The request comes with its approvals: whoever adds one changes the version, so they are as fresh as it is.
    locks: taken before it is read. Raises TssRequest.DoesNotExist; ServiceError 2000 when the request never
    comes to rest.
    """

    def read_and_step() -> T:
        rows = _FRESH.bind(requests=[request_id])
        *_, found, decided = execute_batch(*locks, rows, approvals.query([request_id]))
        if not found:
            raise TssRequest.DoesNotExist
        approvals.know_approvals(found[0], decided)
        return step(found[0])

    return _tried(read_and_step)


def with_all(
    requests: Collection[TssRequest],
    step: Callable[[], T],
    *,
    sharing: Collection[uuid.UUID] = (),
    asking: Sequence[BoundQuery] = (),
) -> T:
    """As `with_fresh`, for several requests that the caller has: for the step each is as its row is.

    They are read anew only where they have changed. Such steps of one request wait for each other, where the
    database can lock a row, rather than do their work in vain. Not for a step that holds a vault, which
    others hold before the request.
    sharing: vaults that have to stay as they are meanwhile; asking: what else the step is going to ask.
    """
    locks = [statement for each in sorted(sharing) for statement in vaults.sharing_vault(each)]
    ids = sorted({each.pk for each in requests})

    def compare_and_step() -> T:
        # A request without its approvals will be read again in any case.
        incomplete = [each for each in requests if not approvals.knows_approvals(each)]
        expected = (*asking, *_fresh_queries(incomplete))
        with preload(*expected, first=(*locks, _STAMPS.bind(requests=ids))) as (*_, stamps):
            _read_anew([each for each in requests if _stamp(each) not in stamps])
            return step()

    def forget() -> None:
        for each in requests:
            approvals.know_approvals(each, None)

    return _tried(compare_and_step, held=ids, undone=forget)


def _tried(
    step: Callable[[], T], *, held: Collection[str] = (), undone: Callable[[], None] = lambda: None
) -> T:
    """held: the requests that the step locks first; undone: after each transaction that has failed."""
    for _ in range(_MAX_TRIES):
        token = _held.set(_held.get().union(held))
        try:
            with transaction.atomic(), changes():
                return step()
        except BaseException as error:
            undone()
            if not isinstance(error, Stale):
                raise
        finally:
            _held.reset(token)
    raise ServiceError(ErrorCode.INTERNAL, "the request changes too fast, try again")


def _stamp(request: TssRequest) -> tuple[Any, ...] | None:
    """None where not all of it is known."""
    if not approvals.knows_approvals(request):
        return None
    group = request.target_group
    return *(getattr(request, name) for name in _STAMP), *(getattr(group, name) for name in _GROUP_STAMP)


def _fresh_queries(requests: Sequence[TssRequest]) -> list[BoundQuery]:
    """Return the queries that `_read_anew` runs for these requests."""
    ids = sorted({each.pk for each in requests})
    return [_FRESH.bind(requests=ids), approvals.query(ids)] if ids else []


def _read_anew(requests: Sequence[TssRequest]) -> None:
    """In their place, for whoever else has them. Raises TssRequest.DoesNotExist."""
    if not requests:
        return
    queries = _fresh_queries(requests)
    with preload(*queries):
        found, decided = (query() for query in queries)
    rows = {each.pk: each for each in found}
    for request in requests:
        if request.pk not in rows:
            raise TssRequest.DoesNotExist
        vars(request).update(vars(rows[request.pk]))
        approvals.know_approvals(request, [each for each in decided if each.request_id == request.pk])


@dataclass
class _Swap:
    """What becomes of a request that is in this state and version."""

    request: str
    state: str
    version: int
    changes: dict[str, Any]


@dataclass
class _Condition:
    """What has to find its row."""

    statement: RawSql


def _swap(request: TssRequest, **changes: Any) -> None:
    changes |= {"version": request.version + 1, "updated_at": timezone.now()}
    swap = _Swap(request.pk, request.state, request.version, changes)
    if request.pk in _held.get():
        _CHANGES.add(swap)
    elif not execute_batch(_swapped(swap))[0]:
        raise Stale
    for name, value in changes.items():
        setattr(request, name, value)


@contextmanager
def changes() -> Iterator[None]:
    """Batch writes, and flush the changes of requests on exit so that later queries see them."""
    with batched_writes() as outermost:
        yield
        if not outermost:
            _CHANGES.flush()


def _changing(request: TssRequest) -> AbstractContextManager[object]:
    """The rows of a request that is held wait until it is not."""
    return batched_writes() if request.pk in _held.get() else changes()


def _write(changes: "list[_Change]") -> WriteSteps:
    """One UPDATE for each request, one INSERT for each model, and what else goes with them."""
    swaps: dict[str, _Swap] = {}
    rows: dict[type[Model], list[Model]] = {}
    conditions: list[RawSql] = []
    others: list[RawSql] = []
    for each in changes:
        match each:
            case _Swap():
                swaps.setdefault(each.request, each).changes |= each.changes
            case _Condition():
                conditions.append(each.statement)
            case RawSql():
                others.append(each)
            case _:
                rows.setdefault(type(each), []).append(each)
    certain = [*map(_swapped, swaps.values()), *conditions]
    won = yield [*certain, *map(insert_sql, rows.values()), *others]
    if not all(won[: len(certain)]):
        raise Stale


def _swapped(swap: _Swap) -> RawSql:
    where = {"id": swap.request, "state": swap.state, "version": swap.version}
    return update_sql(TssRequest, where, swap.changes, "RETURNING id")


def _event(request: TssRequest, *, kind: str, actor: Actor, detail: dict[str, Any]) -> None:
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


def _emit(request: TssRequest, what: str) -> None:
    # The vendor's consumers know its own three types only.
    family = "wallets.mpc" if request.type in COMPATIBLE_TYPES else "quorate"
    outbox.emit(
        organisation_id=str(request.organisation_id),
        type=f"{family}.tss_request.{what}",
        data={"data_type": "TSSRequest", **serialize_request(request)},
        resource_version=request.version,
    )


def _audit(request: TssRequest, actor: Actor, what: str, detail: dict[str, Any]) -> None:
    actor.did(f"tss_request.{what}", f"tss_request:{request.id}", detail, request.organisation_id)


def _call_worker(request: TssRequest) -> None:
    # What has begun in the same transaction needs none.
    if request.state == State.APPROVED:
        jobs.deliver(jobs.JobKind.START_CEREMONY, request.id)


_Change = _Swap | _Condition | RawSql | Model
_CHANGES = WriteQueue[_Change](_write, order=0)

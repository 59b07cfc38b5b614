"""Transactions that lock and reload requests, and that are retried if a compare-and-swap fails."""

import uuid
from collections.abc import Callable, Collection, Sequence
from typing import Any

from django.db import transaction

from foundation.db import (
    Batched,
    CompiledQuery,
    RawSql,
    gather,
    run_batched,
)
from tss import approval_cache
from tss.errors import StaleRowError
from tss.models import TssRequest
from tss.requests.writes import (
    batched_request_writes,
    locked_request_ids,
)
from vaults import services as vaults
from vaults.errors import ErrorCode, ServiceError

# One of k concurrent decisions wins each try, so the last needs k tries. No process runs more than this at
# once.
_MAX_TRIES = 64
_FRESH_REQUESTS = CompiledQuery(
    lambda requests: TssRequest.objects.select_related("target_group", "vault").filter(pk__in=requests)
)
_LOCK_REQUESTS = CompiledQuery(
    lambda requests: (
        TssRequest.objects.select_for_update(no_key=True)
        .filter(pk__in=requests)
        .order_by("pk")
        .values_list("pk")
    )
)


def retry_on_conflict[T](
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

    return retry_transaction(read_and_step)


def lock_and_retry[T](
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

    return retry_transaction(lock_and_step, locked_ids=ids, on_rollback=clear_cached_approvals)


def retry_transaction[T](
    step: Callable[[], T], *, locked_ids: Collection[str] = (), on_rollback: Callable[[], None] = lambda: None
) -> T:
    """Run `step` in a transaction, and retry it whenever it raises `StaleRowError`.

    `locked_ids` are the requests that the step locks first. `on_rollback` runs after each failed transaction.
    """
    for _ in range(_MAX_TRIES):
        token = locked_request_ids.set(locked_request_ids.get().union(locked_ids))
        try:
            with transaction.atomic(), batched_request_writes():
                return step()
        except BaseException as error:
            on_rollback()
            if not isinstance(error, StaleRowError):
                raise
        finally:
            locked_request_ids.reset(token)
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

"""The job that advances sweeps, on another thread than that which tracks transfers."""

from datetime import timedelta

from django.db import transaction
from django.db.models import Q
from django.utils import timezone

from foundation.runtime import pubsub
from foundation.runtime.jobs import Job
from foundation.runtime.leases import Lease
from foundation.runtime.task_queue import Queue
from quorate.evm.provider import has_provider
from quorate.evm.sweeps.batches import Batch
from quorate.evm.transfers.preparation import MAX_ROWS
from quorate.payments.errors import NoProvider, ProviderUnavailable
from quorate.payments.models import OPEN_STATES, Attempt, Sweep, SweepSender
from quorate.restore import access
from quorate.restore.state import is_restored
from tss.models import OPEN_STATES as OPEN_REQUEST_STATES
from tss.models import STOPPED_STATES, TssRequest

_PAUSE, _PAUSE_AFTER_FAILURE = timedelta(seconds=1), timedelta(seconds=30)
_MAX_IDLE_HOURS = 24


def _take_step(lease: Lease[Sweep]) -> timedelta | None:
    try:
        reason = _advance(lease)
    except (NoProvider, ProviderUnavailable) as error:
        lease.fenced_row().update(state_reason=error.message[:500])
        return _PAUSE_AFTER_FAILURE
    if reason:
        lease.fenced_row().update(state_reason=reason)
        return _PAUSE
    lease.fenced_row().update(look_at=None, state_reason="")
    pubsub.notify([lease.row.wakeup_key])
    return None


JOB = Job("evm_sweeps", Queue.CHAINS, Sweep.objects.all, _take_step, lane="chain_id")


def _advance(lease: Lease[Sweep]) -> str:
    """Take one step, and return what the sweep waits for, or "" if it has finished."""
    sweep = lease.row
    if is_restored(sweep.vault_id):
        return "The database was restored, and the vault waits for its nodes."
    # The sweep's requester may have lost access after the backup.
    if obstacle := access.find_obstacle():
        return obstacle
    _stop_if_refused_or_stuck(lease)
    pending = list(sweep.senders.filter(SweepSender.IS_PENDING).select_related("top_up")[:MAX_ROWS])
    if not pending:
        is_open = Q(transfer__state__in=OPEN_STATES) | Q(top_up__state__in=OPEN_STATES)
        return "The transfers are not final yet." if sweep.senders.filter(is_open).exists() else ""
    if not has_provider(sweep.chain_id):
        raise NoProvider(sweep.chain_id)
    # One batch is funded at a time, so that a rejected request leaves no gap before later top-ups.
    funded = [row for row in pending if row.is_gas_decided or not sweep.gas_from]
    if not funded:
        Batch(lease, pending).fund()
    elif any(row.top_up and row.top_up.is_open and not row.top_up.outcome for row in funded):
        return "The gas is not approved and mined yet."
    else:
        Batch(lease, funded).empty()
    return "The transfers are being requested."


@transaction.atomic
def _stop_if_refused_or_stuck(lease: Lease[Sweep]) -> None:
    """Skip the senders that the sweep should no longer wait for, so that another sweep can take them."""
    sweep = lease.row
    pending = sweep.senders.filter(SweepSender.IS_PENDING)
    if not pending.exists():
        return
    lease.renew()
    transfers = sweep.senders.order_by().values("top_up").union(sweep.senders.order_by().values("transfer"))
    ids = Attempt.objects.filter(transfer__in=transfers).values("request")
    requests = list(TssRequest.objects.filter(pk__in=ids).only("state", "replaces", "updated_at"))
    for request in requests:
        if request.state in STOPPED_STATES and request.replaces_id is None:
            reason = f"The sweep stopped, because request {request.pk} ended unsigned ({request.state})."
            # A batch that has begun continues, because its gas may be paid already.
            pending.filter(is_gas_decided=False).update(skip_reason=reason)
    if all(each.state not in OPEN_REQUEST_STATES for each in requests):
        last_change = max((each.updated_at for each in requests), default=sweep.created_at)
        if timezone.now() - last_change > timedelta(hours=_MAX_IDLE_HOURS):
            reason = f"The sweep stopped after {_MAX_IDLE_HOURS} hours without progress. {sweep.state_reason}"
            pending.update(skip_reason=reason.strip())

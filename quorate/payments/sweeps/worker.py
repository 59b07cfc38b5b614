"""The worker that advances the sweeps of one chain, on another thread than that which tracks transfers."""

from contextlib import suppress
from datetime import timedelta

from django.db.models import Q, QuerySet

from foundation.runtime import db_clock, pubsub
from foundation.runtime.keyed_pool import KeyedPool
from foundation.runtime.leases import Lease, LeaseLost, unleased
from quorate.payments.errors import NoProvider, ProviderUnavailable
from quorate.payments.models import OPEN_STATES, Sweep, SweepSender
from quorate.payments.preparation import MAX_ROWS
from quorate.payments.provider import has_provider
from quorate.payments.sweeps.batches import Batch

_PAUSE, _PAUSE_AFTER_FAILURE = timedelta(seconds=1), timedelta(seconds=30)
# The lease cannot be renewed while the provider simulates up to 64 top-ups.
_LEASE_S = 60


def due_sweeps() -> "QuerySet[Sweep]":
    return Sweep.objects.filter(unleased(), look_at__lte=db_clock.now_for_write()).order_by("look_at")


def advance_next_sweep(chain_id: int) -> bool:
    """Take the next step of the chain's next due sweep, and return whether there was such a sweep."""
    due, retry_at = due_sweeps().filter(chain_id=chain_id), db_clock.now_for_write() + _PAUSE_AFTER_FAILURE
    lease = Lease.claim(due, seconds=_LEASE_S, look_at=retry_at)
    if lease is None:
        return False
    try:
        with suppress(LeaseLost):
            reason = _advance(lease)
            look_at = db_clock.now_for_write() + _PAUSE if reason else None
            lease.fenced_row().update(look_at=look_at, state_reason=reason)
            if not reason:
                pubsub.notify([lease.row.wakeup_key])
    except (NoProvider, ProviderUnavailable) as error:
        lease.fenced_row().update(state_reason=error.message[:500])
    finally:
        lease.release()
    return True


pool = KeyedPool("sweeps", advance_next_sweep)


def _advance(lease: Lease[Sweep]) -> str:
    """Take one step, and return what the sweep waits for, or "" if it has finished."""
    sweep = lease.row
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

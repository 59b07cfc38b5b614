"""The job that follows a network: it scans blocks, and tracks transfers."""

from contextlib import suppress
from datetime import timedelta

from django.db.models import Q, QuerySet

from foundation.runtime import db_clock
from foundation.runtime.jobs import NOW, Job
from foundation.runtime.leases import Lease
from foundation.runtime.task_queue import Queue
from quorate.bitcoin import addresses, statement
from quorate.bitcoin.models import BitcoinAccount, NetworkCursor
from quorate.bitcoin.provider import MIN_RATE, REGTEST, BitcoinProvider, configured_networks
from quorate.bitcoin.scanning import rescans, scanner
from quorate.bitcoin.transfers import tracking
from quorate.payments.errors import ProviderUnavailable, VaultRestored
from quorate.payments.models import OPEN_STATES
from quorate.restore import state
from tss.errors import StaleRowError

# On regtest, a person has just mined the block and waits for it.
_PAUSE, _REGTEST_PAUSE = timedelta(seconds=15), timedelta(seconds=1)


def _select_cursors() -> QuerySet[NetworkCursor]:
    return NetworkCursor.objects.filter(pk__in=configured_networks())


def _create_cursors() -> None:
    known = NetworkCursor.objects.filter(pk__in=configured_networks()).values_list("pk", flat=True)
    if missing := set(configured_networks()) - set(known):
        rows = [NetworkCursor(pk=network, look_at=db_clock.now()) for network in missing]
        NetworkCursor.objects.bulk_create(rows, ignore_conflicts=True)


def _follow(lease: Lease[NetworkCursor]) -> timedelta:
    return NOW if _run_steps(lease) else _REGTEST_PAUSE if lease.row.network == REGTEST else _PAUSE


JOB = Job("bitcoin", Queue.CHAINS, _select_cursors, _follow, prepare=_create_cursors)


def _run_steps(lease: Lease[NetworkCursor]) -> bool:
    """Scan, track and rescan, and return whether work is left. An outage stops only its own step."""
    cursor, error, has_more = lease.row, "", False
    rows = BitcoinAccount.objects.filter(network=cursor.network).select_related("vault")
    state.notice_evidence()
    earlier_tip = cursor.tip_number
    try:
        has_more = scanner.scan_new_blocks(lease)
    except ProviderUnavailable as outage:
        error = outage.message
    cursor.refresh_from_db()
    has_all_blocks = not (has_more or error)
    rows = rows.none() if cursor.is_stopped else rows
    for account in rows.filter(pk__in=rows.filter(transfers__state__in=OPEN_STATES)):
        try:
            tracking.track_transfers(lease, account, has_all_blocks=has_all_blocks)
        except StaleRowError, VaultRestored:
            has_more = True
        except ProviderUnavailable as outage:
            error = error or outage.message
    lease.fenced_row().update(error=error)
    if has_all_blocks and (cursor.tip_number != earlier_tip or cursor.fee_rate is None):
        # Balances use the estimate, and must be readable while the provider is down.
        with suppress(ProviderUnavailable):
            rate = BitcoinProvider(cursor.network).estimate_rate()
            lease.fenced_row().update(fee_rate=rate or MIN_RATE)
    for account in rows.filter(
        Q(unwatched__isnull=False) | Q(rescan_next__isnull=False), first_block__isnull=False
    ):
        if account.unwatched:
            addresses.watch_skipped_addresses(account)
        has_more |= bool(account.unwatched) or rescans.continue_rescan(lease, account)
    statement.extend_totals(lease)
    return has_more

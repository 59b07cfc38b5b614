"""The worker that follows one network. Each network has its own thread in a worker process."""

from datetime import timedelta

from django.db.models import Q, QuerySet

from foundation.app_settings import app_settings
from foundation.runtime import db_clock
from foundation.runtime.keyed_pool import KeyedPool
from foundation.runtime.leases import Lease, LeaseLost, unleased
from quorate.bitcoin import addresses, statement
from quorate.bitcoin.models import BitcoinAccount, NetworkCursor
from quorate.bitcoin.provider import REGTEST, configured_networks
from quorate.bitcoin.scanning import rescans, scanner
from quorate.bitcoin.transfers import tracking
from quorate.payments.errors import ProviderUnavailable, VaultRestored
from quorate.payments.models import OPEN_STATES
from quorate.payments.restore import state
from tss.errors import StaleRowError

# On regtest, a person has just mined the block and waits for it.
_PAUSE_S, _REGTEST_PAUSE_S = 15, 1


def due_cursors() -> "QuerySet[NetworkCursor]":
    return NetworkCursor.objects.filter(
        unleased(), pk__in=configured_networks(), look_at__lte=db_clock.now_for_write()
    )


def follow_network(network: str) -> bool:
    """Make one pass over the network if it is due, and return whether it was."""
    # A wake-up during the pass overwrites this time, and thereby causes another pass.
    marker = db_clock.now() + timedelta(seconds=app_settings.JOB_LEASE_S)
    lease = Lease.claim(due_cursors().filter(pk=network), seconds=app_settings.JOB_LEASE_S, look_at=marker)
    if lease is None:
        return False
    try:
        pause_s = 0 if _run_steps(lease) else _REGTEST_PAUSE_S if network == REGTEST else _PAUSE_S
        lease.fenced_row().filter(look_at=marker).update(
            look_at=db_clock.now_for_write() + timedelta(seconds=pause_s)
        )
    except LeaseLost:
        return False
    finally:
        lease.release()
    return True


pool = KeyedPool("bitcoin", follow_network)


def _run_steps(lease: Lease[NetworkCursor]) -> bool:
    """Scan, track and rescan, and return whether work is left. An outage stops only its own step."""
    cursor, error, has_more = lease.row, "", False
    rows = BitcoinAccount.objects.filter(network=cursor.network).select_related("vault")
    state.notice_evidence()
    try:
        has_more = scanner.scan_new_blocks(lease)
    except ProviderUnavailable as outage:
        error = outage.message
    cursor.refresh_from_db()
    has_all_blocks = not (has_more or error)
    rows = rows.none() if cursor.is_halted else rows
    for account in rows.filter(pk__in=rows.filter(transfers__state__in=OPEN_STATES)):
        try:
            tracking.track_transfers(lease, account, has_all_blocks=has_all_blocks)
        except (StaleRowError, VaultRestored):
            has_more = True
        except ProviderUnavailable as outage:
            error = error or outage.message
    lease.fenced_row().update(error=error)
    for account in rows.filter(
        Q(unwatched__isnull=False) | Q(rescan_next__isnull=False), first_block__isnull=False
    ):
        if account.unwatched:
            addresses.watch_skipped_addresses(account)
        has_more |= bool(account.unwatched) or rescans.continue_rescan(lease, account)
    statement.extend_totals(lease)
    return has_more

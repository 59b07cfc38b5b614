"""The job that follows a chain for deposits."""

from collections.abc import Callable
from datetime import datetime, timedelta

from django.db.models import Exists, Min, OuterRef, QuerySet

from foundation.app_settings import app_settings
from foundation.runtime import db_clock
from foundation.runtime.jobs import Job
from foundation.runtime.leases import Lease
from foundation.runtime.task_queue import Queue
from quorate.deposits.models import ChainCursor, VaultScan
from quorate.evm import addresses
from quorate.evm.scanning import balance_check, retries, upkeep, usage
from quorate.evm.scanning.leased_chain import LeasedChain
from quorate.evm.scanning.reading.traces import may_trace
from quorate.evm.scanning.rescans import note_extension
from quorate.evm.scanning.scanner import Scanner
from quorate.evm.scanning.search import search_differences
from quorate.evm.scanning.selectors import followed_chains
from quorate.payments.errors import ProviderUnavailable
from quorate.payments.models import WatchedAddress
from quorate.restore.state import notice_evidence
from vaults.models import Curve, RootKey

_PAUSE, _MAX_PAUSE = timedelta(seconds=1), timedelta(seconds=10)
_MAX_LATE_START = timedelta(days=1)


def create_cursors() -> None:
    """Give each followed chain a cursor. This needs no provider, so an outage cannot delay the start."""
    if not followed_chains():
        return
    known = dict(ChainCursor.objects.values_list("chain_id", "is_selective"))
    if missing := set(followed_chains()) - known.keys():
        start = now = db_clock.now()
        if not known:
            # The API may have allocated addresses before the first worker ran.
            first = WatchedAddress.objects.aggregate(time=Min("created_at", default=now))["time"]
            start = max(first, now - _MAX_LATE_START)
        # An installation that has scanned with release 0.4.0 keeps the full reading, also on a new chain.
        rows = [
            ChainCursor(chain_id=chain_id, look_at=now, starts_at=start, is_selective=all(known.values()))
            for chain_id in sorted(missing)
        ]
        ChainCursor.objects.bulk_create(rows, ignore_conflicts=True)


def _select_cursors() -> QuerySet[ChainCursor]:
    return ChainCursor.objects.filter(chain_id__in=followed_chains())


def _follow(lease: Lease[ChainCursor]) -> datetime:
    notice_evidence()
    return _Pass(LeasedChain(lease)).run()


JOB = Job("evm_deposits", Queue.CHAINS, _select_cursors, _follow, prepare=create_cursors)


class _Pass:
    """The steps of one pass. A provider may fail only one method, so a failed step does not stop the next."""

    def __init__(self, chain: LeasedChain) -> None:
        self._chain = chain
        self._errors: list[ProviderUnavailable] = []

    def run(self) -> datetime:
        """Make the pass, and return the time of the next."""
        chain, began = self._chain, db_clock.now()
        has_more = self._try(self._run_steps)
        has_more |= upkeep.run_step(chain)
        failures, now = chain.cursor.failures + 1 if self._errors else 0, db_clock.now()
        due_at = now if has_more else now + min(_PAUSE * max(1, failures), _MAX_PAUSE)
        if (
            not (has_more or failures)
            and chain.is_selective
            and not (may_trace(chain.provider) and retries.has_urgent_retries(chain.chain_id))
        ):
            due_at = max(due_at, began + timedelta(seconds=app_settings.DEPOSIT_SCAN_INTERVAL_S))
        chain.update_cursor(
            failures=failures,
            error=self._errors[0].message if self._errors else "",
            **usage.add_requests(chain.cursor, chain.pacer.take_counts(), now),
        )
        return due_at

    def _try(self, step: Callable[[], bool | None]) -> bool:
        try:
            return bool(step())
        except ProviderUnavailable as error:
            self._errors.append(error)
            return False

    def _run_steps(self) -> bool:
        chain = self._chain
        head = chain.provider.latest_block()
        # This follows the reading of the head, so it covers every address that can occur up to that block.
        self._extend_watch_list()
        chain.update_cursor(head_number=head.number)
        scanner = Scanner(chain, head)
        has_more = self._try(scanner.scan_final_blocks)
        # After downtime, blocks that are final already are read only once.
        if chain.cursor.recent or not has_more:
            has_more |= self._try(scanner.scan_new_blocks)
        # Providers soon prune the state of older blocks.
        is_current = chain.cursor.tip[0] == head.number
        if is_current:
            self._try(lambda: balance_check.compare_coins(chain))
        if is_current or not has_more:
            search_differences(chain, scanner.reread)
        if has_more:
            return True
        if not self._errors:
            chain.update_cursor(caught_up_at=head.time)
        has_more = scanner.rescan()
        if is_current:
            has_more |= self._try(lambda: balance_check.check_changed_balances(chain))
        scanner.retry()
        if is_current:
            balance_check.check_next_addresses(chain)
        return has_more

    def _extend_watch_list(self) -> None:
        chain_id, now = self._chain.chain_id, db_clock.now_for_write()
        is_known = Exists(VaultScan.objects.filter(vault=OuterRef("vault"), chain_id=chain_id))
        keys = RootKey.objects.filter(~is_known, curve=Curve.SECP256K1).order_by("vault")
        if new := list(keys.values_list("vault", flat=True)):
            addresses.create_counters(new)
            rows = [VaultScan(vault_id=vault_id, chain_id=chain_id, check_at=now) for vault_id in new]
            VaultScan.objects.bulk_create(rows, batch_size=500, ignore_conflicts=True)
        while vault_id := addresses.watch_next_addresses():
            # Only a rescan may report what these addresses have received before.
            note_extension(vault_id, is_skipped=True)
            VaultScan.objects.filter(vault=vault_id).update(
                check_at=now, check_index=0, checked_at=None, compared={}
            )

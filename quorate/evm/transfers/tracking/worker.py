"""The job that tracks the transfers of an account.

A lease on the account only avoids duplicate work. If two workers overlap, the transfers' compare-and-swap
lets only one of them record each change.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta

from django.db.models import Q

from foundation.runtime import db_clock
from foundation.runtime.jobs import NOW, Job
from foundation.runtime.task_queue import Queue
from quorate.evm.provider import RpcProvider, has_provider
from quorate.evm.transfers import queue
from quorate.evm.transfers.driver import DRIVER
from quorate.evm.transfers.tracking import broadcast, gaps, outcomes, signing
from quorate.evm.transfers.tracking.inclusion import STEP_SIZE, BlockTracker
from quorate.payments import attempts
from quorate.payments.errors import ProviderUnavailable, VaultRestored
from quorate.payments.models import Account, AttemptState, TransferState
from quorate.restore import state
from tss.errors import StaleRowError

# These are the pauses between passes: while a transaction is expected in the next blocks, while it only waits
# for finality or for people, and while the coordinator merely watches transactions that it does not send.
_SHORT, _MEDIUM, _LONG = timedelta(seconds=1), timedelta(seconds=10), timedelta(minutes=5)
_RECENT = timedelta(minutes=2)

JOB = Job(
    "evm_transfers", Queue.CHAINS, Account.objects.all, lambda lease: _track(lease.row), lane="chain_id"
)


def _track(account: Account) -> timedelta | None:
    """Run all steps for an account, and return the pause before the next pass, or None if none is needed."""
    errors: list[ProviderUnavailable] = []
    has_more = False
    state.notice_evidence()
    is_restored = state.is_restored(account.vault_id)
    try:
        with _collect_outage(errors):
            if not is_restored:
                signing.adopt_replacements(account)
                attempts.follow_requests(DRIVER, "account", account)
            has_more = has_provider(account.chain_id) and _follow_chain(
                account, errors, is_restored=is_restored
            )
    except VaultRestored:
        return _SHORT
    except StaleRowError:
        return NOW
    row = Account.objects.filter(pk=account.pk)
    if errors:
        row.update(failures=account.failures + 1, provider_error=errors[0].message)
    elif account.failures:
        row.update(failures=0, provider_error="")
    if has_more:
        return NOW
    # The backoff ends at the usual pause, because the steps that do not fail must go on.
    return min(_SHORT * (1 << min(account.failures, 8)) / 2, _MEDIUM) if errors else _choose_pause(account)


@contextmanager
def _collect_outage(errors: list[ProviderUnavailable]) -> Iterator[None]:
    try:
        yield
    except VaultRestored:
        raise
    except ProviderUnavailable as error:
        errors.append(error)


def _follow_chain(account: Account, errors: list[ProviderUnavailable], *, is_restored: bool) -> bool:
    """Run the steps that need the RPC provider, and return whether work is left over.

    A provider may fail only one method, so a step that fails adds to `errors` and the next one runs.
    """
    if not queue.open_transfers(account).exists():
        _record_blockage(account, None, "")
        return False
    provider = RpcProvider(account.chain_id)
    head = provider.latest_block()
    mined_count = provider.transaction_count(account.address, head.number)
    blocks, has_more = BlockTracker(account, provider, head, is_restored=is_restored), False
    with _collect_outage(errors):
        blocks.detect_reorgs()
    with _collect_outage(errors):
        has_more |= blocks.find_included(queue.first_unused_nonce(account, mined_count))
    with _collect_outage(errors):
        has_more |= blocks.confirm_final()
    if is_restored:
        return has_more
    if not has_more:
        outcomes.explain_overdue(account, head, STEP_SIZE)
    with _collect_outage(errors):
        _advance_queue(account, provider, mined_count)
    return has_more


def _advance_queue(account: Account, provider: RpcProvider, mined_count: int) -> None:
    """Broadcast what is due, and record what holds up the rest."""
    first_unused = queue.first_unused_nonce(account, mined_count)
    blockage = broadcast.send_due(account, provider, first_unused)
    if mined_count < first_unused and blockage is None:
        reason = (
            f"The RPC provider's next nonce is {mined_count}, but nonce {first_unused - 1} was mined before."
            " The provider lags behind, or the chain was reset."
        )
        _record_blockage(account, mined_count, reason)
    elif blockage is None:
        _record_blockage(account, None, "")
        gaps.close_failed_transfer(account, first_unused)
    else:
        _record_blockage(
            account, blockage.nonce, gaps.fill_gap(account, blockage) if blockage.is_gap else blockage.reason
        )


def _record_blockage(account: Account, nonce: int | None, reason: str) -> None:
    if (account.blocked_nonce, account.blocked_reason) != (nonce, reason[:500]):
        account.blocked_nonce, account.blocked_reason = nonce, reason[:500]
        account.save(update_fields=["blocked_nonce", "blocked_reason"])


def _choose_pause(account: Account) -> timedelta | None:
    transfers = queue.open_transfers(account)
    if not has_provider(account.chain_id):
        # The provider may have been removed only for a while.
        unfinished = Q(state=TransferState.AWAITING_APPROVAL) | Q(attempts__withheld=False)
        return _LONG if transfers.filter(unfinished).exists() else None
    in_flight = transfers.filter(outcome="", attempts__withheld=False, attempts__state=AttemptState.SIGNED)
    if in_flight.filter(updated_at__gt=db_clock.now() - _RECENT).exists():
        return _SHORT
    if transfers.filter(attempts__withheld=False).exists() or transfers.exclude(outcome="").exists():
        return _MEDIUM
    return _LONG if transfers.exists() else None

"""Wake-ups for the workers that track accounts. The sweeper makes up for any wake-up that is lost."""

from typing import Any

from chains.schemes import ECDSA
from foundation.runtime import db_clock, task_queue
from quorate.payments.models import Account
from tss.documents import parse_intent
from tss.models import TssRequest

TRACK = "payments.tasks.track"


def wake_account(account: Account) -> None:
    """Make the account due now, and notify a worker after the commit."""
    row, now = Account.objects.filter(pk=account.pk), db_clock.now_for_write()
    # A worker that has leased the account looks for due accounts again after its pass, so it needs no task.
    if not row.filter(leased_until__gt=now).update(look_at=now):
        row.update(look_at=now)
        task_queue.enqueue_on_commit(TRACK, account.chain_id)


def may_sign_transfers(request: TssRequest) -> bool:
    """Return False for most requests that sign no transfer, without a query."""
    batch = parse_intent(request.intent).sign
    return batch is not None and (batch.scheme, batch.hash) == (ECDSA, "keccak256")


def wake_accounts_of_request(request: TssRequest, **_: Any) -> None:
    """Wake the accounts whose transfers a Sign request signs or replaces. This receives a Django signal."""
    if not may_sign_transfers(request):
        return
    request_ids = {request.pk, request.replaces_id or request.pk}
    for account in set(Account.objects.filter(transfers__attempts__request__in=request_ids)):
        wake_account(account)

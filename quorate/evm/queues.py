"""The queues of a vault's accounts, as far as a page can read them."""

from collections.abc import Sequence
from typing import Any
from uuid import UUID

from django.db.models import OuterRef, QuerySet

from quorate.evm.transfers import queue
from quorate.evm.transfers.selectors import has_attempt
from quorate.payments.models import OPEN_STATES, Account, Attempt, Transfer, TransferState
from tss.models import OPEN_STATES as OPEN_REQUEST_STATES
from tss.models import TssRequest
from vaults.models import Vault

# A page reads at most this many queued transfers, which is enough for the largest sweep.
MAX_IN_FLIGHT = 2000


def select_queued(vault: Vault) -> QuerySet[Transfer]:
    """Select the vault's transfers that are in no block yet, and that the coordinator will send."""
    is_sent = has_attempt(transfer=OuterRef("pk"), withheld=False)
    return Transfer.objects.filter(is_sent, vault=vault, state__in=OPEN_STATES, outcome="")


def is_crowded(vault: Vault) -> bool:
    """Return whether the vault has more queued transfers than a page reads."""
    return bool(select_queued(vault).order_by("created_at").values("pk")[MAX_IN_FLIGHT:][:1])


def list_oldest(vault: Vault, column: str) -> list[Any]:
    rows = select_queued(vault).order_by("created_at", "account")
    return list(rows.values_list(column, flat=True)[:MAX_IN_FLIGHT])


def list_queued_ids(vault: Vault, account_ids: list[int]) -> dict[int, list[UUID]]:
    """Return the ids of each account's first queued transfers in their order, with one query."""
    queued = select_queued(vault).order_by("nonce", "created_at").values("pk")
    rows = Transfer.objects.order_by().values_list("nonce", "created_at", "pk", "account")
    parts = (rows.filter(pk__in=queued.filter(account=each)[:MAX_IN_FLIGHT]) for each in account_ids)
    ids: dict[int, list[UUID]] = {each: [] for each in account_ids}
    for _, _, pk, account in sorted(rows.none().union(*parts, all=True)):
        ids[account].append(pk)
    return ids


def find_gap(account: Account) -> int | None:
    """Return the nonce that holds up the account's queue if no transfer will use it, and None otherwise."""
    nonce = account.blocked_nonce
    if nonce is None or queue.live_attempts(account, nonce).filter(transfer__nonce=nonce).exists():
        return None
    return nonce


def count_around(request: TssRequest, attempts: Sequence[Attempt]) -> tuple[int, int, int]:
    """Count the transfers ahead of a request's, the unsigned ones among them, and those behind."""
    waiting = [x.transfer for x in attempts if x.is_live and x.transfer.is_open and not x.transfer.outcome]
    # A sweep's transfers are in many queues, which only their own pages describe.
    if len({each.account_id for each in waiting}) != 1:
        return 0, 0, 0
    live = queue.live_attempts(waiting[0].account, 0).values("transfer")
    others = Transfer.objects.filter(pk__in=live, outcome="").exclude(
        pk__in=[x.transfer_id for x in attempts]
    )
    earlier = others.filter(nonce__lt=max(each.nonce for each in waiting))
    unsigned = [each.nonce for each in waiting if each.state == TransferState.AWAITING_APPROVAL]
    is_blocking = unsigned and request.state in OPEN_REQUEST_STATES
    behind = others.filter(nonce__gt=min(unsigned)).count() if is_blocking else 0
    return earlier.count(), earlier.filter(state=TransferState.AWAITING_APPROVAL).count(), behind

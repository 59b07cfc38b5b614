"""The cache of vaults' balances, which lets pages show them without waiting for an RPC provider.

A worker reads a vault's balances when a page finds them old, when one of its transfers is mined, and once an
hour. A vault whose page nobody has opened has no snapshot, and costs no requests to a provider.
"""

from collections.abc import Sequence
from datetime import timedelta
from typing import Any, TypedDict

from django.db.models import Q, QuerySet
from django.utils import timezone

from foundation.runtime import db_clock, task_queue
from foundation.runtime.jobs import Job
from foundation.runtime.leases import Lease, unleased
from foundation.runtime.task_queue import Queue
from quorate.evm import accounts
from quorate.evm.balances import list_balance_assets, try_read_balance
from quorate.evm.provider import RpcProvider, configured_chains
from quorate.payments.errors import ProviderUnavailable
from quorate.payments.models import Account, BalanceSnapshot
from vaults import policies
from vaults.models import Vault
from wire.address_list import MAX_COUNT

REFRESH = "payments.tasks.refresh_balances"
# Pages cannot cause refreshes more often than this, however many people reload them.
MIN_AGE = timedelta(seconds=15)
_BACKGROUND_INTERVAL = timedelta(hours=1)


class Holding(TypedDict):
    """An address's balance of one asset.

    `balance` is in base units, as text because databases round large JSON numbers. It is None if the token's
    contract did not report the balance. `contract` is "" for the chain's coin.
    """

    address: str
    contract: str
    symbol: str
    decimals: int
    balance: str | None


def select_snapshots() -> QuerySet[BalanceSnapshot]:
    """Select the snapshots of the chains that still have an RPC provider."""
    return BalanceSnapshot.objects.filter(chain_id__in=configured_chains()).order_by("chain_id")


def select_cached_accounts(vault: Vault) -> QuerySet[Account]:
    """Select the accounts among the first 100 addresses. Sweeps create too many others to read them all."""
    return vault.evm_accounts.filter(path__4__gte=0, path__4__lt=MAX_COUNT)


def request_refresh(vault: Vault, snapshots: Sequence[BalanceSnapshot], max_age: timedelta) -> None:
    """Wake a worker if one of the vault's snapshots is missing or older than `max_age`."""
    limit = timezone.now() - max_age
    fresh = {each.chain_id for each in snapshots if each.checked_at and each.checked_at > limit}
    if not fresh.issuperset(configured_chains()):
        task_queue.enqueue(REFRESH, str(vault.pk))


def schedule_refresh(vault_id: str) -> None:
    """Create the vault's missing snapshots, and make its old ones due."""
    now = db_clock.now()
    BalanceSnapshot.objects.bulk_create(
        [
            BalanceSnapshot(vault_id=vault_id, chain_id=chain_id, look_at=now)
            for chain_id in configured_chains()
        ],
        ignore_conflicts=True,
    )
    old = Q(checked_at=None) | Q(checked_at__lte=now - MIN_AGE)
    BalanceSnapshot.objects.filter(unleased(), old, vault_id=vault_id).update(look_at=now)


def invalidate(account: Account) -> None:
    """Make the snapshot that includes this account due, because a block has changed its balances."""
    snapshot = BalanceSnapshot.objects.filter(vault=account.vault_id, chain_id=account.chain_id)
    snapshot.update(look_at=db_clock.now_for_write())


def _refresh(lease: Lease[BalanceSnapshot]) -> timedelta:
    """Read the balances. A failure records only its error, so the old amounts stay."""
    try:
        changes = _read(lease.row)
    except ProviderUnavailable as error:
        changes = {"error": error.message}
    lease.fenced_row().update(checked_at=db_clock.now_for_write(), **changes)
    return _BACKGROUND_INTERVAL


JOB = Job("evm_balances", Queue.CHAINS, select_snapshots, _refresh, lane="chain_id")


def _read(snapshot: BalanceSnapshot) -> dict[str, Any]:
    """Read, at one block, the balances of the vault's first addresses and of its cached accounts."""
    vault, chain_id = snapshot.vault, snapshot.chain_id
    assets = list_balance_assets(policies.current_policy(vault).book, chain_id)
    used = [each.address for each in select_cached_accounts(vault).filter(chain_id=chain_id).order_by("pk")]
    first = [sender.address for sender in accounts.list_senders(vault, accounts.FIRST_SENDER_COUNT)]
    provider = RpcProvider(chain_id)
    block = provider.latest_block().number
    holdings, mined_counts = list[Holding](), {}
    for address in dict.fromkeys((*first, *used)):
        holdings += [
            Holding(
                address=address,
                contract=asset.contract,
                symbol=asset.symbol,
                decimals=asset.decimals,
                balance=_read_holding(provider, address, asset.contract, block),
            )
            for asset in assets
        ]
        if address in used:
            mined_counts[address] = provider.transaction_count(address, block)
    return {
        "holdings": holdings,
        "mined_counts": mined_counts,
        "block_number": block,
        "provider": ", ".join(provider.used_hosts())[:500],
        "read_at": db_clock.now_for_write(),
        "error": "",
    }


def _read_holding(provider: RpcProvider, address: str, contract: str, block: int) -> str | None:
    """Return `Holding.balance`. One wrong token in the address book must not hide the other balances."""
    balance = try_read_balance(provider, address, contract, block)
    return str(balance) if isinstance(balance, int) else None

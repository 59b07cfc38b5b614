"""Requests to look again for a vault's money: in past blocks, or at another address."""

from uuid import UUID

from django.db import transaction
from django.db.models.functions import Least

from foundation.runtime import db_clock
from quorate.deposits.evm.selectors import followed_chains
from quorate.deposits.models import ChainCursor, VaultScan
from quorate.payments.evm import accounts, addresses
from quorate.payments.models import WatchedAddress
from vaults.actors import Actor
from vaults.errors import invalid, wrong_state
from vaults.models import Vault

# Each block costs the operator three requests to the provider.
MAX_RESCAN_BLOCKS = 1_000_000


def require_followed(chain_id: int) -> None:
    if chain_id not in followed_chains():
        raise wrong_state(
            f"Chain {chain_id} is not scanned for deposits. It must be in ETHEREUM_NODES, and not in"
            " CHAINS_WITHOUT_DEPOSITS.",
            "chain_id",
        )


@transaction.atomic
def start_rescan(
    *, actor: Actor, vault: Vault, chain_id: int, from_block: int, to_block: int | None = None
) -> VaultScan:
    """Start a rescan in place of the vault's unfinished one, and compare all its balances with the chain.

    It ends at the cursor, because later blocks are still to be scanned. Raises ServiceError 2006 or 2029.
    """
    require_followed(chain_id)
    addresses.require_evm_key(vault)
    cursor = ChainCursor.objects.filter(chain_id=chain_id).first()
    scan = VaultScan.objects.filter(vault=vault, chain_id=chain_id).first()
    if cursor is None or cursor.final_number is None or scan is None:
        raise wrong_state(f"The first scan of chain {chain_id} has not begun. Try again later.", "chain_id")
    if from_block > cursor.head_number:
        raise invalid("from_block", f"must be at most {cursor.head_number}, the newest known block")
    if to_block is not None and to_block < from_block:
        raise invalid("to_block", f"must be at least the first block, {from_block}")
    last = cursor.head_number if to_block is None else min(to_block, cursor.head_number)
    if last - from_block >= MAX_RESCAN_BLOCKS:
        raise invalid(
            "to_block", f"must be below {from_block + MAX_RESCAN_BLOCKS}; rescan the rest afterwards"
        )
    now = db_clock.now_for_write()
    VaultScan.objects.filter(pk=scan.pk).update(
        rescan_next=from_block,
        rescan_last=last,
        rescan_at=now,
        rescan_error="",
        extended_at=None,
        check_at=now,
        check_index=0,
    )
    detail = {"chain_id": chain_id, "block": from_block, "last_block": last}
    actor.record_audit_event("vault.rescan_started", f"vault:{vault.pk}", detail, vault.organisation_id)
    scan.refresh_from_db()
    return scan


@transaction.atomic
def watch_address(*, actor: Actor, vault: Vault, index: int) -> None:
    """Watch an address that was given out without allocation, and read its balances soon."""
    addresses.require_evm_key(vault)
    row = accounts.as_watched(vault, accounts.sender_at(vault, index))
    WatchedAddress.objects.bulk_create([row], ignore_conflicts=True)
    actor.record_audit_event(
        "vault.address_watched", f"vault:{vault.pk}", {"index": index}, vault.organisation_id
    )
    note_extension(vault.pk)
    VaultScan.objects.filter(vault=vault).update(
        check_at=db_clock.now_for_write(), check_index=Least("check_index", index), checked_at=None
    )


def note_extension(vault_id: UUID) -> None:
    """Record that the vault's scans now cover addresses whose past they lack, unless a rescan reads it."""
    scans = VaultScan.objects.filter(vault=vault_id, rescan_at=None).exclude(tokens=[])
    scans.update(extended_at=db_clock.now_for_write())

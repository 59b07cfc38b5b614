"""The watched addresses of an account, and their allocation. No index is given out twice."""

from collections.abc import Iterable
from itertools import count
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet
from django.utils import timezone

from chains.bitcoin.change_outputs import MAX_INDEX
from chains.bitcoin.key_finder import P2PKH, P2SH_P2WPKH, P2TR, P2WPKH, ScriptType
from chains.bitcoin.psbt_updater import ADDRESS_SEARCH_LIMIT
from chains.bitcoin.transfers import CHANGE, LAST_INDEX, NETWORKS, RECEIVING
from quorate.bitcoin import accounts
from quorate.bitcoin.models import BitcoinAccount, BitcoinAddress
from quorate.bitcoin.provider import configured_networks
from quorate.bitcoin.scanning import rescans
from quorate.payments.allocation import (
    MAX_LABEL,
    AllocationState,
    check_can_be_spent,
    choose_first_identity,
    judge_counter,
)
from quorate.payments.models import MAX_SKIPPED
from quorate.restore import detection, guard, state
from vaults.actors import Actor
from vaults.errors import invalid, wrong_state
from vaults.models import Curve, Vault
from vaults.text_validation import validate_name

# This many addresses of each type and branch are always watched, and never allocated.
OWN_ADDRESSES = {P2WPKH: MAX_INDEX} | dict.fromkeys((P2TR, P2SH_P2WPKH, P2PKH), ADDRESS_SEARCH_LIMIT)
_WATCH_STEP = 2000


def start_allocation(vault_id: UUID, **_: Any) -> None:
    """Open the accounts of a vault whose keys are new. This receives a Django signal."""
    for network in configured_networks():
        accounts.open_account(vault_id, network, choose_first_identity(vault_id))


def derive_addresses(
    account: BitcoinAccount, indexes: Iterable[int], branch: int = RECEIVING, kind: ScriptType = P2WPKH
) -> list[BitcoinAddress]:
    """Return the unsaved rows that make the coordinator watch these addresses."""
    parent = accounts.load_root(account.vault).derive(
        (kind.purpose, NETWORKS[account.network].coin, 0, branch)
    )
    return [
        BitcoinAddress(
            account=account,
            purpose=kind.purpose,
            branch=branch,
            index=index,
            script=kind.script(parent.child(index).key).hex(),
        )
        for index in indexes
    ]


def watch_own_addresses(account: BitcoinAccount) -> None:
    for kind, number in OWN_ADDRESSES.items():
        for branch in (RECEIVING, CHANGE):
            BitcoinAddress.objects.bulk_create(
                derive_addresses(account, range(number), branch, kind), ignore_conflicts=True
            )


def watch_skipped_addresses(account: BitcoinAccount) -> None:
    """Add some of the addresses that wait to be watched."""
    with accounts.locked(account):
        if account.unwatched:
            (start, end), *rest = account.unwatched
            stop = min(end, start + _WATCH_STEP)
            BitcoinAddress.objects.bulk_create(
                derive_addresses(account, range(start, stop)), ignore_conflicts=True
            )
            account.unwatched = [*([[stop, end]] if stop < end else []), *rest] or None
            account.save(update_fields=["unwatched"])


def select_receiving(account: BitcoinAccount) -> QuerySet[BitcoinAddress]:
    return account.addresses.filter(purpose=P2WPKH.purpose, branch=RECEIVING)


def select_allocated(account: BitcoinAccount) -> QuerySet[BitcoinAddress]:
    return account.addresses.exclude(external_id="")


def read_state(account: BitcoinAccount) -> AllocationState:
    # The mark is read first, so that an allocation in between does not look like a restore.
    mark = guard.read_mark(account.pk)
    return judge_counter(BitcoinAccount.objects.get(pk=account.pk), mark)


def allocate_address(
    *, actor: Actor, vault: Vault, network: str, external_id: str, label: str = "", pool: str = ""
) -> BitcoinAddress:
    """Return the address of `external_id`, and allocate the next unused one if it has none.

    Raises ServiceError 2006 for an invalid label, 2029 while allocation is stopped, and
    `ProviderUnavailable`.
    """
    label = label and validate_name(label, field="label", max_length=MAX_LABEL)
    with accounts.locked(account := accounts.get_account(vault, network)):
        address = select_allocated(account).filter(external_id=external_id).first()
        if address is None:
            (address,) = derive_addresses(account, [_find_free_index(account)])
            address.external_id, address.label, address.pool = external_id, label, pool
            address.save()
            account.next_index, account.counted_at = address.index + 1, timezone.now()
            account.save()
            detection.count_on_commit()
            detail = {"index": address.index, "address": address.address, "external_id": external_id}
            actor.record_change("vault.address_allocated", vault, detail)
        # A repeated request raises the mark too, because the first one may have crashed after its commit.
        transaction.on_commit(lambda: guard.raise_mark(account.pk, account.next_index), robust=True)
    return address


def _find_free_index(account: BitcoinAccount) -> int:
    if problem := read_state(account).problem:
        raise wrong_state(
            f"{problem} An administrator must state the first free index for {account.network} on the"
            " vault's Receive tab."
        )
    state.require_not_restored(account.vault_id, to_allocate=True)
    # The first scan begins at the newest blocks, so it would miss a deposit that came before it.
    accounts.get_cursor(account.network)
    check_can_be_spent(account.vault)
    # A transfer that came back after a restore may have shown that a later address is in use.
    index = next(
        each
        for each in count(account.next_index)
        if not select_receiving(account).filter(index=each).exists()
    )
    if index > LAST_INDEX:
        raise wrong_state("The vault has no unused address left. Create another vault.")
    return index


def state_first_free_index(*, actor: Actor, vault: Vault, network: str, index: int) -> None:
    """Continue allocation at `index`, and watch the addresses before it. Raises ServiceError 2006 or 2029.

    The caller must have checked that the actor is an administrator.
    """
    # A worker that noticed the restore only afterwards would stop the allocation again.
    state.notice_evidence()
    with accounts.locked(account := accounts.get_account(vault, network)):
        xpub = vault.root_keys.get(curve=Curve.SECP256K1).root_extended_public_key
        same_key = BitcoinAccount.objects.filter(
            network=network,
            vault__organisation=vault.organisation_id,
            vault__root_keys__root_extended_public_key=xpub,
        )
        same_key.update(database_identity="")
        lowest = max(read_state(each).lowest_free for each in same_key)
        if not lowest <= index <= LAST_INDEX:
            raise invalid("index", f"must be from {lowest} to {LAST_INDEX}, because lower indexes are in use")
        if index > account.next_index or accounts.find_unrepaired_restore(account):
            rescans.rescan_lost_addresses(account)
        # No balance reveals the coins of an unwatched address, so none may be left out.
        while account.next_index < index:
            account.watch_until(index)
            account.next_index = min(index, account.next_index + MAX_SKIPPED)
        account.database_identity, account.counted_at = guard.database_identity(), timezone.now()
        account.save()
        transaction.on_commit(lambda: guard.raise_mark(account.pk, index), robust=True)
        actor.record_change("vault.first_free_index_stated", vault, {"index": index, "network": network})


def resume_allocation(actor: Actor) -> None:
    """Resume the accounts that a move has stopped. Raises ServiceError 2006 if one has lost addresses."""
    started = BitcoinAccount.objects.filter(
        network__in=configured_networks(), vault__root_keys__curve=Curve.SECP256K1
    )
    for each in started.exclude(database_identity__in=("", guard.database_identity())):
        state_first_free_index(actor=actor, vault=each.vault, network=each.network, index=each.next_index)

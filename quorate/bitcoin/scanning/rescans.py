"""Rescans of past blocks for one account. They end at the cursor, because any block may have spent a coin.

A rescan that is cancelled, or moved past its next block, drops the unspent coins that it has found, and the
statement's start returns to its earlier value. An outside payment to a change address could be the change of
a coin that is not known yet. It is therefore reported only when a running rescan has reached its block, and
after a restore only when the first free index is stated.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime

from django.db import transaction
from django.db.models import Exists, Max, Min, OuterRef

from chains.bitcoin.transfers import CHANGE
from foundation.runtime.leases import Lease
from quorate.bitcoin import accounts
from quorate.bitcoin.blocks import Block, Header
from quorate.bitcoin.models import BitcoinAccount, BitcoinDeposit, NetworkCursor, ScannedBlock
from quorate.bitcoin.provider import BitcoinProvider
from quorate.bitcoin.scanning.deep_reorgs import store_parent
from quorate.bitcoin.scanning.recording import BlockRecorder, drop_unverified_coins
from quorate.payments.errors import ProviderUnavailable
from tss.models import State
from vaults.actors import Actor
from vaults.errors import invalid, wrong_state
from vaults.models import Vault

_BLOCKS_PER_PASS, _HEADERS_PER_PASS = 10, 200


def start_rescan(*, actor: Actor, vault: Vault, network: str, from_block: int) -> BitcoinAccount:
    """Start a rescan, or move the unfinished one. Raises ServiceError, or `ProviderUnavailable`."""
    with _lock_scan(vault, network) as account:
        last, first = accounts.get_cursor(network).tip_number, from_block
        if not 0 <= from_block <= last:
            raise invalid("from_block", f"must be from 0 to {last}, the newest scanned block")
        if account.rescan_next is not None and from_block > account.rescan_next:
            if (needed := find_needed_block(account)) is not None and from_block > needed:
                raise invalid("from_block", f"must be at most {needed}, because a restore needs the rescan")
            postponed = _give_up(account)
            first = from_block if postponed is None else min(from_block, postponed)
        _move_rescan(account, first)
        detail = {"network": network, "block": first, "last_block": last}
        actor.record_change("vault.rescan_started", vault, detail)
    return account


def cancel_rescan(*, actor: Actor, vault: Vault, network: str) -> None:
    """End the unfinished rescan, and drop the coins that it has not verified. Raises ServiceError 2029."""
    with _lock_scan(vault, network) as account:
        if account.rescan_next is None:
            raise wrong_state(f"The vault has no unfinished rescan of {network}.")
        if (needed := find_needed_block(account)) is not None:
            raise wrong_state(
                f"The rescan cannot be cancelled, because a restore needs the blocks from {needed} on. If the"
                " RPC provider has pruned them, ask the operator to add an archive node."
            )
        detail = {"network": network, "block": account.rescan_next}
        _move_rescan(account, _give_up(account))
        actor.record_change("vault.rescan_cancelled", vault, detail)


@contextmanager
def _lock_scan(vault: Vault, network: str) -> Iterator[BitcoinAccount]:
    """Lock the account after the cursor, so that no worker records a block in the meantime."""
    account = accounts.get_account(vault, network)
    with transaction.atomic():
        NetworkCursor.objects.select_for_update(no_key=True).filter(pk=network).first()
        with accounts.locked(account):
            yield account


def find_needed_block(account: BitcoinAccount) -> int | None:
    """Return the first block that a restore still needs from the unfinished rescan, or None."""
    if account.rescan_needed_from is not None:
        return max(account.rescan_needed_from, account.rescan_next or 0)
    # Release 0.6.0 has not recorded why it started a rescan.
    is_unknown = account.earlier_first_block is None and account.vault.restores.exists()
    return account.rescan_next if is_unknown else None


def _give_up(account: BitcoinAccount) -> int | None:
    """Take back what depends on the blocks that the rescan has yet to read.

    Returns the first block with a deposit that waits for the rescan (`BlockRecorder._may_lack_coins`).
    """
    if account.unwatched or account.first_block is None:
        raise wrong_state("The coordinator is still adding addresses to the scan. Try again in a minute.")
    if account.earlier_first_block is None:
        added_at = account.addresses.filter(external_id="").aggregate(last=Max("created_at"))["last"]
        number = find_last_scanned(account.network, added_at)
        if number >= account.first_block and (header := load_header(account.network, number)):
            account.first_block, account.complete_from = number + 1, header.time
    else:
        account.first_block = account.earlier_first_block
        account.complete_from = account.earlier_complete_from
    drop_unverified_coins(account)
    unreported = account.coins.filter(
        ~Exists(BitcoinDeposit.objects.filter(pk=OuterRef("pk"))), address__branch=CHANGE, is_change=False
    )
    first: int | None = unreported.aggregate(first=Min("block_number"))["first"]
    return first


def rescan_lost_addresses(account: BitcoinAccount) -> None:
    """Read the blocks again that may have paid addresses which the locked account did not know."""
    restores = account.vault.restores.order_by("complete_until")
    restore = accounts.find_unrepaired_restore(account) or restores.last()
    rescan_since(account, restore.complete_until if restore else None)


def rescan_lost_key(account: BitcoinAccount) -> None:
    """Read the blocks that the scan has passed before the nodes handed back a key that the backup lacked."""
    creation = account.vault.tss_requests.filter(state=State.SUCCEEDED).order_by("created_at").first()
    if creation and account.vault.restores.filter(entered_at__gte=creation.created_at).exists():
        _rescan_at_least(account, find_last_scanned(account.network, creation.created_at))


def rescan_since(account: BitcoinAccount, time: datetime | None) -> None:
    """Read the blocks again that were scanned since this time, or else all that the account has."""
    # A worker may be recording the block after the last one now, so there is always a rescan.
    cursor = NetworkCursor.objects.filter(pk=account.network, tip_number__gte=0).first()
    if cursor and account.first_block is not None:
        first = max(
            min(account.first_block, cursor.tip_number),
            find_last_scanned(account.network, time) if time else 0,
        )
        _rescan_at_least(account, first)


def _rescan_at_least(account: BitcoinAccount, first: int) -> None:
    """Read at least the blocks from `first` on, for addresses that the scan has not watched in them."""
    needed = None if account.rescan_next is None else find_needed_block(account)
    _move_rescan(account, first if account.rescan_next is None else min(first, account.rescan_next))
    if account.vault.restores.exists():
        account.rescan_needed_from = first if needed is None else min(first, needed)
    else:
        account.earlier_first_block = account.earlier_complete_from = None
    account.save()


def find_last_scanned(network: str, time: datetime) -> int:
    """Return the last block that was scanned before this time, or else the first one of all."""
    blocks = ScannedBlock.objects.filter(network=network, scanned_at__isnull=False).order_by("number")
    block = blocks.filter(scanned_at__lt=time).last() or blocks.first()
    return block.number if block else 0


def _move_rescan(account: BitcoinAccount, number: int | None) -> None:
    if account.rescan_next is None:
        account.earlier_first_block = account.first_block
        account.earlier_complete_from, account.rescan_needed_from = account.complete_from, None
    account.rescan_next, account.rescan_error = number, ""
    account.save()
    accounts.wake_network(account.network)


def load_header(network: str, number: int) -> Header | None:
    block = ScannedBlock.objects.filter(network=network, number=number).first()
    return Header(bytes.fromhex(block.header)) if block else None


def continue_rescan(lease: Lease[NetworkCursor], account: BitcoinAccount) -> bool:
    """Read the next blocks of a rescan, one at a time, and return whether more can be read at once."""
    provider = BitcoinProvider(account.network, "rescans")
    try:
        for _ in range(_BLOCKS_PER_PASS):
            account.refresh_from_db()
            if (number := account.rescan_next) is None or number > lease.row.tip_number:
                return False
            if not (
                header := load_header(account.network, number) or _extend_headers(lease, provider, number)
            ):
                break
            _record(lease, account, provider.block(number, None, header.hash))
    except ProviderUnavailable as error:
        unchanged = BitcoinAccount.objects.filter(pk=account.pk, rescan_next=account.rescan_next)
        unchanged.update(rescan_error=error.message)
        return False
    return True


def _extend_headers(lease: Lease[NetworkCursor], provider: BitcoinProvider, number: int) -> Header | None:
    """Follow the links back towards a block, which nobody can then invent. Return its header if reached."""
    block = ScannedBlock.objects.filter(network=provider.network).earliest("number")
    header = Header(bytes.fromhex(block.header))
    for each in range(block.number, number, -1)[:_HEADERS_PER_PASS]:
        header = store_parent(lease, provider, each, header)
    return load_header(provider.network, number)


@transaction.atomic
def _record(lease: Lease[NetworkCursor], account: BitcoinAccount, block: Block) -> None:
    lease.renew()
    row, is_last = BitcoinAccount.objects.filter(pk=account.pk), block.number == lease.row.tip_number
    # Somebody may have moved the rescan, or added addresses, in the meantime.
    unchanged = row.filter(rescan_next=block.number, unwatched__isnull=True)
    if unchanged.update(rescan_next=None if is_last else block.number + 1, rescan_error=""):
        row.filter(first_block__gt=block.number).update(
            first_block=block.number, complete_from=block.header.time
        )
        BlockRecorder(lease.row, block, account).record()
        if is_last:
            account.coins.filter(awaits_rescan=True).update(awaits_rescan=False)
            row.update(rescan_needed_from=None, earlier_first_block=None, earlier_complete_from=None)

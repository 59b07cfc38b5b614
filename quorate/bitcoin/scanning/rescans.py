"""Rescans of past blocks for one account. They end at the cursor, because any block may have spent a coin."""

from datetime import datetime

from django.db import transaction
from django.db.models import Min

from foundation.runtime.leases import Lease
from quorate.bitcoin import accounts
from quorate.bitcoin.blocks import Header
from quorate.bitcoin.models import BitcoinAccount, NetworkCursor, ScannedBlock
from quorate.bitcoin.provider import BitcoinProvider
from quorate.bitcoin.scanning.recording import BlockRecorder
from quorate.payments.errors import ProviderUnavailable
from vaults.actors import Actor
from vaults.errors import invalid
from vaults.models import Vault

_BLOCKS_PER_PASS = 10


def start_rescan(*, actor: Actor, vault: Vault, network: str, from_block: int) -> BitcoinAccount:
    """Start a rescan, or move the unfinished one. Raises ServiceError, or `ProviderUnavailable`."""
    with accounts.locked(account := accounts.get_account(vault, network)):
        last = accounts.get_cursor(network).tip_number
        if not 0 <= from_block <= last:
            raise invalid("from_block", f"must be from 0 to {last}, the newest scanned block")
        if account.rescan_next is not None and from_block > account.rescan_next:
            _check_jump(account, account.rescan_next, from_block)
        _move_rescan(account, from_block)
        detail = {"network": network, "block": from_block, "last_block": last}
        actor.record_audit_event("vault.rescan_started", f"vault:{vault.pk}", detail, vault.organisation_id)
    return account


def _check_jump(account: BitcoinAccount, next_block: int, number: int) -> None:
    """Let a rescan skip blocks, such as pruned ones, unless that could hide a spend or a recent deposit."""
    has_coins = account.coins.filter(awaits_rescan=True, spent_by=None).exists()
    scanned = ScannedBlock.objects.filter(network=account.network, number__range=(next_block, number - 1))
    if has_coins or scanned.exists():
        raise invalid(
            "from_block", f"would skip blocks that the unfinished rescan at block {next_block} needs"
        )
    if (account.first_block or 0) < number:
        # The rescan lowers this again, with the block's time, when it reads the block.
        account.first_block = number + 1


def rescan_lost_addresses(account: BitcoinAccount) -> None:
    """Read the blocks again that may have paid addresses which the locked account did not know."""
    restores = account.vault.restores.filter(entered_at__gte=account.counted_at)
    rescan_since(account, restores.aggregate(time=Min("complete_until"))["time"] or account.counted_at)


def rescan_since(account: BitcoinAccount, time: datetime) -> None:
    # A worker may be recording the block after the last one now, so there is always a rescan.
    if (first := find_last_scanned(account.network, time)) is not None:
        _move_rescan(account, first if account.rescan_next is None else min(first, account.rescan_next))


def find_last_scanned(network: str, time: datetime) -> int | None:
    """Return the last block that was scanned before this time, or else the first one of all."""
    blocks = ScannedBlock.objects.filter(network=network).order_by("number")
    block = blocks.filter(scanned_at__lt=time).last() or blocks.first()
    return block.number if block else None


def _move_rescan(account: BitcoinAccount, number: int) -> None:
    account.rescan_next, account.rescan_parent, account.rescan_error = number, "", ""
    account.save()
    accounts.wake_network(account.network)


def load_header(network: str, number: int) -> Header | None:
    block = ScannedBlock.objects.filter(network=network, number=number).first()
    return Header(bytes.fromhex(block.header)) if block else None


def continue_rescan(lease: Lease[NetworkCursor], account: BitcoinAccount) -> bool:
    """Read the next blocks of a rescan, one at a time, and return whether more can be read at once."""
    provider = BitcoinProvider(account.network, "rescans")
    for _ in range(_BLOCKS_PER_PASS):
        account.refresh_from_db()
        if account.rescan_next is None or account.rescan_next > lease.row.tip_number:
            return False
        try:
            _rescan_block(lease, provider, account, account.rescan_next)
        except ProviderUnavailable as error:
            BitcoinAccount.objects.filter(pk=account.pk).update(rescan_error=error.message)
            return False
    return True


def _rescan_block(
    lease: Lease[NetworkCursor], provider: BitcoinProvider, account: BitcoinAccount, number: int
) -> None:
    known = load_header(account.network, number)
    parent = Header(bytes.fromhex(account.rescan_parent)) if account.rescan_parent else None
    block = provider.block(number, parent, known.hash if known else "")
    row, is_last = BitcoinAccount.objects.filter(pk=account.pk), number == lease.row.tip_number
    with transaction.atomic():
        lease.renew()
        # Somebody may have moved the rescan, or added addresses, in the meantime.
        unchanged = row.filter(rescan_next=number, unwatched__isnull=True)
        if not unchanged.update(
            rescan_next=None if is_last else number + 1, rescan_parent=block.header.raw.hex(), rescan_error=""
        ):
            return
        row.filter(first_block__gt=number).update(first_block=number, complete_from=block.header.time)
        BlockRecorder(lease.row, block, account).record()
        if is_last:
            account.coins.filter(awaits_rescan=True).update(awaits_rescan=False)

"""Rescans of past blocks for one account. They end at the cursor, because any block may have spent a coin."""

from datetime import datetime

from django.db import transaction

from foundation.runtime.leases import Lease
from quorate.bitcoin import accounts
from quorate.bitcoin.blocks import Block, Header
from quorate.bitcoin.models import BitcoinAccount, NetworkCursor, ScannedBlock
from quorate.bitcoin.provider import BitcoinProvider
from quorate.bitcoin.scanning.recording import BlockRecorder
from quorate.payments.errors import ProviderUnavailable
from tss.models import State
from vaults.actors import Actor
from vaults.errors import invalid
from vaults.models import Vault

_BLOCKS_PER_PASS, _HEADERS_PER_PASS = 10, 200


def start_rescan(*, actor: Actor, vault: Vault, network: str, from_block: int) -> BitcoinAccount:
    """Start a rescan, or move the unfinished one. Raises ServiceError, or `ProviderUnavailable`."""
    with accounts.locked(account := accounts.get_account(vault, network)):
        last = accounts.get_cursor(network).tip_number
        if not 0 <= from_block <= last:
            raise invalid("from_block", f"must be from 0 to {last}, the newest scanned block")
        if account.rescan_next is not None and from_block > account.rescan_next:
            _skip_blocks(account, from_block)
        _move_rescan(account, from_block)
        detail = {"network": network, "block": from_block, "last_block": last}
        actor.record_audit_event("vault.rescan_started", f"vault:{vault.pk}", detail, vault.organisation_id)
    return account


def _skip_blocks(account: BitcoinAccount, number: int) -> None:
    """Let a failing rescan skip blocks, such as pruned ones, unless they may have spent what it has found."""
    if not account.rescan_error or account.coins.filter(awaits_rescan=True, spent_by=None).exists():
        raise invalid(
            "from_block", f"must be at most {account.rescan_next} until the unfinished rescan has ended"
        )
    # The rescan lowers this again, with the block's time, when it reads the block.
    account.first_block = number + 1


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
    _move_rescan(account, first if account.rescan_next is None else min(first, account.rescan_next))


def find_last_scanned(network: str, time: datetime) -> int:
    """Return the last block that was scanned before this time, or else the first one of all."""
    blocks = ScannedBlock.objects.filter(network=network, scanned_at__isnull=False).order_by("number")
    block = blocks.filter(scanned_at__lt=time).last() or blocks.first()
    return block.number if block else 0


def _move_rescan(account: BitcoinAccount, number: int) -> None:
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
        BitcoinAccount.objects.filter(pk=account.pk).update(rescan_error=error.message)
        return False
    return True


def _extend_headers(lease: Lease[NetworkCursor], provider: BitcoinProvider, number: int) -> Header | None:
    """Follow the links back towards a block, which nobody can then invent. Return its header if reached."""
    block = ScannedBlock.objects.filter(network=provider.network).earliest("number")
    for each in range(block.number - 1, number - 1, -1)[:_HEADERS_PER_PASS]:
        header = provider.header(Header(bytes.fromhex(block.header)).parent_hash)
        lease.renew()
        block = ScannedBlock.objects.create(
            network=block.network, number=each, header=header.raw.hex(), scanned_at=None
        )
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

"""Following the best chain: new blocks, reorgs and finality."""

import logging
from datetime import timedelta

from django.db import transaction

from foundation.app_settings import app_settings
from foundation.runtime import db_clock
from foundation.runtime.leases import Lease
from quorate.bitcoin import accounts, addresses
from quorate.bitcoin.blocks import Block, Header
from quorate.bitcoin.models import BitcoinAccount, NetworkCursor, ScannedBlock
from quorate.bitcoin.provider import REGTEST, BitcoinProvider
from quorate.bitcoin.scanning import recording
from quorate.bitcoin.scanning.deep_reorgs import (
    MAX_FINAL_REORG,
    FinalBlockRemoved,
    ReorgUnverified,
    find_harmless_fork,
)
from quorate.bitcoin.scanning.rescans import load_header, rescan_lost_key, rescan_since
from quorate.payments.errors import ProviderUnavailable
from quorate.restore import state
from vaults.models import Curve, Vault

logger = logging.getLogger(__name__)
DEFAULT_CONFIRMATIONS = 6
_BLOCKS_PER_PASS = 20
# Bitcoin Core takes itself to be synchronising by the same limit (-maxtipage).
_MAX_HEAD_AGE = timedelta(days=1)


def get_confirmations(network: str) -> int:
    return app_settings.BITCOIN_CONFIRMATIONS.get(network, DEFAULT_CONFIRMATIONS)


def scan_new_blocks(lease: Lease[NetworkCursor]) -> bool:
    """Follow the URL with the longest usable chain, and return whether more blocks are left.

    Raises `ProviderUnavailable`.
    """
    cursor, started, heads, errors = lease.row, db_clock.now(), [], list[ProviderUnavailable]()
    for provider in BitcoinProvider(cursor.network, "deposits").split():
        try:
            heads.append((provider.head_number(cursor.tip_number), provider))
        except ProviderUnavailable as error:
            errors.append(error)
    for head, provider in reversed(sorted(heads, key=lambda each: each[0])):  # noqa: C413 - the last URL wins a tie
        try:
            _follow(lease, provider, head)
        except FinalBlockRemoved as halt:
            # Another URL agrees with the records only because it has not seen the longer chain.
            lease.fenced_row().update(is_halted=True, error=halt.message)
            raise
        except ReorgUnverified:
            raise
        except ProviderUnavailable as error:
            errors.append(error)
            continue
        if cursor.tip_number < head:
            return True
        lease.fenced_row().update(caught_up_at=started, is_halted=False, is_in_doubt=False)
        state.select_open().filter(entered_at__gte=cursor.caught_up_at or started).update(look_at=started)
        return False
    raise errors[-1]


def _follow(lease: Lease[NetworkCursor], provider: BitcoinProvider, head: int) -> None:
    cursor = lease.row
    if head < max(0, cursor.tip_number):
        raise ProviderUnavailable(cursor.network, f"it is at block {head}, behind the scan")
    if cursor.tip_number < 0:
        _check_synchronised(cursor.network, provider.header(provider.block_hash(head)))
        _record(lease, provider.block(max(0, head - get_confirmations(cursor.network)), None))
    _undo_replaced_blocks(lease, provider, head)
    # The head was read before this, so no block up to it can have paid a vault that is still missing.
    _watch_new_vaults(lease)
    for number in range(cursor.tip_number + 1, head + 1)[:_BLOCKS_PER_PASS]:
        _record(lease, provider.block(number, load_header(cursor.network, number - 1)))
    if newest := load_header(cursor.network, head):
        _check_synchronised(cursor.network, newest)


def _check_synchronised(network: str, head: Header) -> None:
    """Refuse an old head, at which spent coins would look unspent, and past deposits would look new."""
    if network != REGTEST and db_clock.now() - head.time > _MAX_HEAD_AGE:
        raise ProviderUnavailable(network, f"it is still synchronising, at a block of {head.time:%Y-%m-%d}")


def _watch_new_vaults(lease: Lease[NetworkCursor]) -> None:
    cursor = lease.row
    watched = BitcoinAccount.objects.filter(network=cursor.network, first_block__isnull=False)
    for vault in Vault.objects.filter(root_keys__curve=Curve.SECP256K1).exclude(
        pk__in=watched.values("vault")
    ):
        lease.renew()
        addresses.watch_own_addresses(account := accounts.open_account(vault.pk, cursor.network))
        tip = load_header(cursor.network, cursor.tip_number)
        with accounts.locked(account):
            account.first_block, account.complete_from = cursor.tip_number + 1, tip.time if tip else None
            account.save()
            rescan_lost_key(account)
            if account.unwatched:
                rescan_since(account, None)


@transaction.atomic
def _record(lease: Lease[NetworkCursor], block: Block) -> None:
    cursor = lease.row
    lease.renew()
    ScannedBlock.objects.create(network=cursor.network, number=block.number, header=block.header.raw.hex())
    final = block.number if cursor.tip_number < 0 else block.number + 1 - get_confirmations(cursor.network)
    cursor.tip_number, cursor.final_number = block.number, max(cursor.final_number, final)
    cursor.save(update_fields=["tip_number", "final_number"])
    recording.prune_spent(cursor.network, cursor.final_number - MAX_FINAL_REORG)
    recording.BlockRecorder(cursor, block).record()


def _undo_replaced_blocks(lease: Lease[NetworkCursor], provider: BitcoinProvider, head: int) -> None:
    cursor = lease.row
    for number in range(cursor.tip_number, cursor.final_number - 1, -1):
        header = load_header(cursor.network, number)
        if header and header.hash == provider.block_hash(number):
            if number == cursor.tip_number:
                return
            # A hash alone costs nothing, so the other chain must show a block first.
            provider.block(number + 1, header)
            break
    else:
        lease.fenced_row().update(is_in_doubt=True)
        number = find_harmless_fork(lease, provider, head)
    with transaction.atomic():
        lease.renew()
        if number < cursor.final_number:
            logger.warning("A reorganisation of %s replaced final blocks after %d.", cursor.network, number)
            cursor.final_number, cursor.left_final_at = number, db_clock.now()
        cursor.tip_number = number
        cursor.save(update_fields=["tip_number", "final_number", "left_final_at"])
        ScannedBlock.objects.filter(network=cursor.network, number__gt=number).delete()
        rows = BitcoinAccount.objects.filter(network=cursor.network)
        rows.filter(rescan_next__gt=number).update(rescan_next=number)
        rows.filter(first_block__gt=number + 1).update(first_block=number + 1)
        rows.filter(earlier_first_block__gt=number + 1).update(earlier_first_block=number + 1)
        recording.undo_later_blocks(cursor)

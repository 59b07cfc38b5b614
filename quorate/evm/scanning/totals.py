"""A vault's total of each asset over all its watched addresses. It needs no request to a provider."""

from collections.abc import Sequence

from foundation.runtime import db_clock
from quorate.deposits import responses
from quorate.deposits.models import ChainCursor, TraceGap, VaultScan
from quorate.deposits.representation import format_signed, serialize_rescan
from quorate.evm.balances import list_balance_assets
from quorate.evm.scanning.ledger import read_total
from quorate.evm.scanning.selectors import select_cursors
from tss.representation import milliseconds
from vaults import policies
from vaults.models import Vault
from wire.policy.address_book import NamedToken


def load_totals(vault: Vault, chain_ids: Sequence[int]) -> list[responses.ChainTotal]:
    book, cursors = policies.current_policy(vault).book, select_cursors(vault).in_bulk(chain_ids)
    scans = {each.chain_id: each for each in VaultScan.objects.filter(vault=vault, chain_id__in=chain_ids)}
    return [
        _describe(
            cursors.get(chain_id) or ChainCursor(chain_id=chain_id),
            scans.get(chain_id) or VaultScan(),
            list_balance_assets(book, chain_id),
            cursors[chain_id].held if chain_id in cursors else 0,
            cursors[chain_id].untraced if chain_id in cursors else 0,
        )
        for chain_id in chain_ids
    ]


def _describe(
    cursor: ChainCursor, scan: VaultScan, assets: Sequence[NamedToken], held: int, untraced: int
) -> responses.ChainTotal:
    checked_at = scan.checked_at
    if checked_at and any(asset.contract not in scan.tokens for asset in assets):
        # The addresses may have held a token before it entered the address book.
        VaultScan.objects.filter(pk=scan.pk).update(check_at=db_clock.now_for_write(), checked_at=None)
        checked_at = None
    unread = (asset.symbol for asset in assets if asset.contract in scan.unread_tokens)
    errors = [cursor.error, *(f"Some balances of {symbol} could not be read." for symbol in unread)]
    if (
        untraced
        and TraceGap.objects.filter(
            chain_id=cursor.chain_id, vault=scan.vault_id, vault__isnull=False
        ).exists()
    ):
        errors.append("A rescan is incomplete, because it got no trace of some blocks. They are tried again.")
    return {
        "chain_id": cursor.chain_id,
        "block_number": None if cursor.final_number is None else cursor.tip[0],
        "final_block_number": cursor.final_number if cursor.final_hash else None,
        "checked_timestamp": milliseconds(checked_at) if checked_at else None,
        "held_deposits": held,
        "untraced_blocks": untraced,
        "rescan": serialize_rescan(scan) if scan.rescan_at else None,
        "error": " ".join(filter(None, errors)) or None,
        "assets": [_describe_asset(scan, asset) for asset in assets],
    }


def _describe_asset(scan: VaultScan, asset: NamedToken) -> responses.AssetTotal:
    balance, unexplained = read_total(scan, asset.contract)
    return {
        "asset": asset.symbol or None,
        "token_contract": asset.contract or None,
        "balance": format_signed(max(0, balance), asset.decimals),
        "unexplained": format_signed(unexplained, asset.decimals),
    }

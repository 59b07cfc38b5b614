"""Queries for deposits and recorded balances."""

from collections.abc import Sequence
from typing import Any

from django.db.models import Count, F, OuterRef, Q, QuerySet, Subquery, Sum
from django.db.models.functions import Coalesce

from foundation.app_settings import app_settings
from quorate.deposits.models import AddressBalance, ChainCursor, Deposit, DepositState, TraceGap
from quorate.evm.balances import list_balance_assets
from quorate.evm.provider import configured_chains
from vaults import policies
from vaults.models import Vault

# The state lets the database use the index of open deposits.
IS_HELD = Q(state=DepositState.MINED) & ~Q(hold_reason="")


def followed_chains() -> list[int]:
    """Return the ids of the chains that are scanned for deposits."""
    return [each for each in configured_chains() if each not in app_settings.CHAINS_WITHOUT_DEPOSITS]


def select_cursors(vault: Vault | None = None) -> QuerySet[Any]:
    """Select the cursors with their numbers of `held` deposits and `untraced` blocks, of one vault or all."""
    own = Q(vault=vault) if vault else Q()
    held = Deposit.objects.filter(IS_HELD, own, chain_id=OuterRef("pk")).values("chain_id")
    gaps = TraceGap.objects.filter(own | Q(vault=None) if vault else own, chain_id=OuterRef("pk"))
    blocks = gaps.values("chain_id").annotate(total=Sum(F("last") - F("first") + 1))
    return ChainCursor.objects.annotate(
        held=Coalesce(Subquery(held.annotate(total=Count("pk")).values("total")), 0),
        untraced=Coalesce(Subquery(blocks.values("total")), 0),
    )


class ListedBalances:
    """A vault's recorded balances of the assets that its address book has now, on the followed chains.

    A row stops changing when its token is removed, and keeps its symbol until the balance changes.
    """

    def __init__(self, vault: Vault) -> None:
        self._vault, book = vault, policies.current_policy(vault).book
        self._assets = {
            chain_id: {asset.contract: asset for asset in list_balance_assets(book, chain_id)}
            for chain_id in followed_chains()
        }

    def select(self, symbols: Sequence[str] = ()) -> QuerySet[AddressBalance]:
        """Select the rows with a balance or an unexplained difference, of these assets or of all."""
        wanted, listed = {each.lower() for each in symbols}, Q(pk__in=[])
        for chain_id, assets in self._assets.items():
            tokens = [token for token, each in assets.items() if not wanted or each.symbol.lower() in wanted]
            listed |= Q(chain_id=chain_id, token__in=tokens)
        rows = AddressBalance.objects.filter(listed, vault=self._vault)
        return rows.exclude(balance=0, unexplained=0).select_related("address")

    def rename(self, row: AddressBalance) -> AddressBalance:
        """Give a selected row the current symbol and decimals of its asset, and return it."""
        asset = self._assets[row.chain_id][row.token]
        row.asset, row.decimals = asset.symbol, asset.decimals
        return row

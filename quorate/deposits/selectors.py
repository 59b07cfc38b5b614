"""Queries for deposits and recorded balances."""

from collections.abc import Sequence

from django.db.models import Count, F, Q, QuerySet, Sum

from foundation.app_settings import app_settings
from quorate.deposits.models import AddressBalance, Deposit, DepositState, TraceGap
from quorate.payments.balances import list_balance_assets
from quorate.payments.provider import configured_chains
from vaults import policies
from vaults.models import Organisation, Vault

# The state lets the database use the index of open deposits.
IS_HELD = Q(state=DepositState.MINED) & ~Q(hold_reason="")


def followed_chains() -> list[int]:
    """Return the ids of the chains that are scanned for deposits."""
    return [each for each in configured_chains() if each not in app_settings.CHAINS_WITHOUT_DEPOSITS]


def select_deposits(organisation: Organisation) -> "QuerySet[Deposit]":
    return Deposit.objects.filter(organisation=organisation).select_related("address")


def count_held_deposits(vault: Vault | None = None) -> dict[int, int]:
    """Return the number of held deposits by chain id, of one vault or of all."""
    rows = Deposit.objects.filter(IS_HELD, Q(vault=vault) if vault else Q())
    return dict(rows.values_list("chain_id").annotate(Count("pk")))


def count_untraced_blocks(vault: Vault | None = None) -> dict[int, int]:
    """Return the number of blocks whose traces have failed by chain id, for one vault or for any."""
    rows = TraceGap.objects.filter(Q(vault=vault) | Q(vault=None) if vault else Q())
    return dict(rows.values_list("chain_id").annotate(blocks=Sum(F("last") - F("first") + 1)))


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

    def select(self, symbols: Sequence[str] = ()) -> "QuerySet[AddressBalance]":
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

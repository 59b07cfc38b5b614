"""The balances of a wallet's addresses, from the ledger of deposits and the queues of transfers."""

from collections import Counter
from collections.abc import Iterator
from typing import Any

from django.db.models import QuerySet
from django.db.models.functions import Lower

from quorate.bitcoin.accounts import get_account
from quorate.bitcoin.coins import load_balance
from quorate.bitcoin.representation import format_btc
from quorate.cobo.models import Wallet, WalletAddress
from quorate.cobo.responses import CoboTokenBalance
from quorate.deposits.evm.selectors import IS_HELD, followed_chains
from quorate.deposits.models import AddressBalance, Deposit, DepositState
from quorate.payments.evm import queue
from vaults import policies
from vaults.models import Vault
from wire.policy.address_book import NamedToken
from wire.signing.cobo_ids import BITCOIN_NAMES, token_name
from wire.signing.transfer_request import format_amount, list_assets


def list_tokens(vault: Vault) -> Iterator[tuple[str, int, NamedToken]]:
    """Yield the token id, the chain and the asset of everything that the vault's wallets can hold."""
    book = policies.current_policy(vault).book
    for chain_id in followed_chains():
        for asset in list_assets(book, chain_id):
            yield token_name(chain_id, asset.contract, asset.symbol), chain_id, asset


def load_balances(vault: Vault, addresses: "QuerySet[WalletAddress]") -> dict[str, CoboTokenBalance]:
    watched = addresses.values("watched")
    totals = _add_up(AddressBalance.objects.filter(address__in=watched).exclude(balance=0), "balance")
    deposits = Deposit.objects.filter(address__in=watched, state=DepositState.MINED)
    unconfirmed, held = _add_up(deposits, "amount"), _add_up(deposits.filter(IS_HELD), "amount")
    accounts = vault.evm_accounts.alias(key=Lower("address"))
    queued = queue.load_unmined_funds(accounts.filter(key__in=addresses.values("watched__address")))
    balances: dict[str, CoboTokenBalance] = {}
    for name, chain_id, asset in list_tokens(vault):
        key, locked = (chain_id, asset.contract), queued[chain_id][asset.contract]
        amounts = {"total": totals[key], "pending": locked, "locked": locked, "frozen": held[key]}
        amounts["available"] = max(0, totals[key] - locked - unconfirmed[key])
        shown = {part: format_amount(amount, asset.decimals) for part, amount in amounts.items()}
        balances[name] = {"token_id": name, "balance": shown}
    return balances


def load_bitcoin_balance(wallet: Wallet, network: str, script: str = "") -> CoboTokenBalance:
    """Return the balance of the wallet, or of one of its addresses. Raises `ProviderUnavailable`."""
    held = load_balance(get_account(wallet.vault, network), str(wallet.pk), script)
    amounts = {"total": held.total, "pending": held.reserved, "locked": held.reserved, "frozen": 0}
    shown = {part: format_btc(amount) for part, amount in amounts.items()}
    return {"token_id": BITCOIN_NAMES[network], "balance": shown | {"available": format_btc(held.available)}}


def _add_up(rows: "QuerySet[Any]", column: str) -> Counter[tuple[int, str]]:
    """Return the sums by chain and token. The database cannot add the amounts, because they are text."""
    sums = Counter[tuple[int, str]]()
    for chain_id, token, amount in rows.values_list("chain_id", "token", column):
        sums[chain_id, token] += max(0, amount)
    return sums

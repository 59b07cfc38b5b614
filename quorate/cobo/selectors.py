"""Queries for wallets, their addresses and their transactions."""

from django.db.models import QuerySet

from quorate.bitcoin.provider import configured_networks
from quorate.cobo.models import Entry, Wallet, WalletAddress
from quorate.deposits.evm.selectors import followed_chains
from quorate.payments.evm.accounts import Sender, as_sender
from vaults.errors import as_api_errors, invalid, missing, not_found
from vaults.models import Organisation
from vaults.selectors import parse_id
from wire.signing import cobo_ids

BITCOIN_NETWORKS = {name: network for network, name in cobo_ids.BITCOIN_NAMES.items()}


def select_wallets(organisation: Organisation) -> "QuerySet[Wallet]":
    return Wallet.objects.filter(vault__organisation=organisation).select_related("vault")


def get_wallet(organisation: Organisation, wallet_id: str) -> Wallet:
    if (key := parse_id(wallet_id)) and (wallet := select_wallets(organisation).filter(pk=key).first()):
        return wallet
    raise not_found("wallet")


def select_address(address: str) -> "QuerySet[WalletAddress]":
    return WalletAddress.objects.filter(watched__address=address.lower()).select_related("watched")


def get_sender(wallet: Wallet, address: bytes) -> Sender:
    if not address:
        raise missing("source.address")
    if row := select_address(f"0x{address.hex()}").filter(wallet=wallet).first():
        return as_sender(row.watched)
    raise invalid("source.address", f"is not an address of wallet {wallet.pk}")


def get_chain(name: str, field: str = "chain_id") -> int:
    """Return the number of a chain that the coordinator scans. Raises ServiceError 2006."""
    with as_api_errors():
        chain_id = cobo_ids.find_chain(name, field)
    if chain_id not in followed_chains():
        raise invalid(field, f"{name} is not enabled, because the coordinator does not scan chain {chain_id}")
    return chain_id


def find_network(name: str, field: str = "chain_id") -> str:
    """Return the Bitcoin network with this id, or "". Raises ServiceError 2006 if it is not connected."""
    if (network := BITCOIN_NETWORKS.get(name, "")) and network not in configured_networks():
        raise invalid(field, f"{name} is not enabled, because BITCOIN_NODES has no provider for {network}")
    return network


def select_entries(organisation: Organisation) -> "QuerySet[Entry]":
    rows = Entry.objects.filter(organisation=organisation).select_related("deposit", "transfer")
    rows = rows.prefetch_related("bitcoin_deposit", "bitcoin_transfer__attempts")
    return rows.prefetch_related("deposit__address", "transfer__account", "transfer__attempts", "request")


def get_entry(organisation: Organisation, transaction_id: str) -> Entry:
    if (key := parse_id(transaction_id)) and (entry := select_entries(organisation).filter(pk=key).first()):
        return entry
    raise not_found("transaction")

"""Queries for wallets and their transactions."""

from django.db.models import QuerySet

from quorate.cobo.models import Entry, Wallet
from quorate.cobo.networks.adapter import list_adapters
from vaults.errors import not_found
from vaults.models import Organisation
from vaults.selectors import parse_id


def select_wallets(organisation: Organisation) -> QuerySet[Wallet]:
    return Wallet.objects.filter(vault__organisation=organisation).select_related("vault")


def get_wallet(organisation: Organisation, wallet_id: str) -> Wallet:
    if (key := parse_id(wallet_id)) and (wallet := select_wallets(organisation).filter(pk=key).first()):
        return wallet
    raise not_found("wallet")


def select_entries(organisation: Organisation) -> QuerySet[Entry]:
    rows = Entry.objects.filter(organisation=organisation).prefetch_related("request")
    for each in list_adapters():
        rows = rows.select_related(*each.joined) if each.joined else rows
        rows = rows.prefetch_related(*each.prefetched, f"{each.transfer_column}__attempts")
    return rows


def get_entry(organisation: Organisation, transaction_id: str) -> Entry:
    if (key := parse_id(transaction_id)) and (entry := select_entries(organisation).filter(pk=key).first()):
        return entry
    raise not_found("transaction")

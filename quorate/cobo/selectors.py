"""Queries for wallets and their transactions."""

from django.db.models import QuerySet

from quorate.cobo.models import Entry, Wallet
from quorate.cobo.networks.adapter import list_adapters
from vaults.errors import not_found
from vaults.limits import VaultIds, in_vaults
from vaults.models import Organisation
from vaults.selectors import parse_id


def select_wallets(organisation: Organisation, vault_ids: VaultIds) -> QuerySet[Wallet]:
    return Wallet.objects.filter(in_vaults(vault_ids), vault__organisation=organisation).select_related(
        "vault"
    )


def get_wallet(organisation: Organisation, wallet_id: str, vault_ids: VaultIds) -> Wallet:
    if (key := parse_id(wallet_id)) and (
        wallet := select_wallets(organisation, vault_ids).filter(pk=key).first()
    ):
        return wallet
    raise not_found("wallet")


def select_entries(organisation: Organisation, vault_ids: VaultIds) -> QuerySet[Entry]:
    rows = Entry.objects.filter(
        in_vaults(vault_ids, "wallet__vault"), organisation=organisation
    ).prefetch_related("request")
    for each in list_adapters():
        rows = rows.select_related(*each.joined) if each.joined else rows
        rows = rows.prefetch_related(*each.prefetched, f"{each.transfer_column}__attempts")
    return rows


def get_entry(organisation: Organisation, transaction_id: str, vault_ids: VaultIds) -> Entry:
    if (key := parse_id(transaction_id)) and (
        entry := select_entries(organisation, vault_ids).filter(pk=key).first()
    ):
        return entry
    raise not_found("transaction")

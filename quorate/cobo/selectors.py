"""Queries for wallets and their transactions."""

from django.db.models import QuerySet

from quorate.cobo.models import Entry, Wallet
from quorate.cobo.networks.adapter import list_adapters
from vaults.limits import VaultIds, in_vaults
from vaults.models import Organisation
from vaults.selectors import get_by_uuid


def select_wallets(organisation: Organisation, vault_ids: VaultIds) -> QuerySet[Wallet]:
    return Wallet.objects.filter(in_vaults(vault_ids), vault__organisation=organisation).select_related(
        "vault"
    )


def get_wallet(organisation: Organisation, wallet_id: str, vault_ids: VaultIds) -> Wallet:
    return get_by_uuid(select_wallets(organisation, vault_ids), wallet_id, "wallet")


def select_entries(organisation: Organisation, vault_ids: VaultIds) -> QuerySet[Entry]:
    rows = Entry.objects.filter(
        in_vaults(vault_ids, "wallet__vault"), organisation=organisation
    ).prefetch_related("request__signing_result")
    for each in list_adapters():
        rows = rows.select_related(*each.joined) if each.joined else rows
        rows = rows.prefetch_related(*each.prefetched, f"{each.transfer_column}__attempts")
    return rows


def get_entry(organisation: Organisation, transaction_id: str, vault_ids: VaultIds) -> Entry:
    return get_by_uuid(select_entries(organisation, vault_ids), transaction_id, "transaction")

"""Creation of wallets and their addresses."""

import secrets
from typing import Any

from django.db import transaction
from django.db.models import Exists, OuterRef, QuerySet

from quorate.bitcoin import accounts
from quorate.bitcoin.addresses import allocate_address, select_receiving
from quorate.bitcoin.models import BitcoinAddress, NetworkCursor
from quorate.cobo.models import Wallet, WalletAddress
from quorate.payments.evm import addresses
from quorate.payments.models import WatchedAddress
from vaults import upgrades
from vaults.actors import Actor
from vaults.errors import invalid, wrong_state
from vaults.models import Vault
from vaults.text_validation import validate_name
from wire.signing.cobo_ids import derive_wallet_id
from wire.software_version import parse_version

WALLETS_SINCE = "0.5.0"
TYPE, SUBTYPE = "MPC", "Org-Controlled"


@transaction.atomic
def create_wallet(*, actor: Actor, vault: Vault, name: str, lost_id: str = "") -> Wallet:
    """Create a wallet without addresses, or one that a restore has lost. Raises ServiceError 2006 or 2029."""
    # An older worker would publish none of its transactions.
    upgrades.require_finished(WALLETS_SINCE, "Creating a wallet")
    if vault.type != SUBTYPE:
        raise invalid("vault_id", f"names a {vault.type} vault, whose wallets are not supported")
    addresses.require_evm_key(vault)
    values, is_new = {"vault": vault, "name": validate_name(name, field="name", max_length=100)}, False
    while not is_new:
        key = derive_wallet_id(str(vault.pk), lost_id[:8] or secrets.token_hex(4))
        if lost_id and key != lost_id:
            raise invalid("wallet", f"{lost_id} is not the id of a wallet of vault {vault.pk}")
        wallet, is_new = Wallet.objects.get_or_create(pk=key, defaults=values)
        if lost_id and not is_new:
            raise wrong_state(f"The wallet {lost_id} exists already.")
    _audit(actor, wallet, "vault.cobo_wallet_created")
    return wallet


@transaction.atomic
def create_address(*, actor: Actor, wallet: Wallet, chain_id: int) -> WalletAddress:
    """Give the vault's next unused address to the wallet. Raises ServiceError like `allocate_address`."""
    watched = addresses.allocate_address(
        actor=actor, vault=wallet.vault, external_id=_new_address_id(), label=wallet.name
    )
    return WalletAddress.objects.create(wallet=wallet, watched=watched, chain_id=chain_id)


@transaction.atomic
def adopt_addresses(*, actor: Actor, wallet: Wallet, chain_id: int, first: int, last: int) -> None:
    """Add the vault's existing addresses with these indexes to the wallet. Raises ServiceError 2029."""
    addresses.lock_counter(wallet.vault)
    watched = WatchedAddress.objects.filter(vault=wallet.vault, index__range=(first, last)).order_by("index")
    _require_all(watched, first, last)
    if taken := WalletAddress.objects.filter(watched__in=watched).exclude(wallet=wallet).first():
        raise wrong_state(f"The address {taken} already belongs to wallet {taken.wallet_id}.")
    rows = (WalletAddress(wallet=wallet, watched=each, chain_id=chain_id) for each in watched)
    WalletAddress.objects.bulk_create(rows, batch_size=500, ignore_conflicts=True)
    _audit(actor, wallet, "vault.cobo_addresses_adopted", first=first, last=last)


def create_bitcoin_address(*, actor: Actor, wallet: Wallet, network: str) -> BitcoinAddress:
    return allocate_address(
        actor=actor,
        vault=wallet.vault,
        network=network,
        external_id=_new_address_id(),
        label=wallet.name,
        pool=str(wallet.pk),
    )


@transaction.atomic
def adopt_bitcoin_addresses(*, actor: Actor, wallet: Wallet, network: str, first: int, last: int) -> None:
    """Add existing addresses to the wallet, with their coins and change. Raises ServiceError 2029."""
    # The network's worker takes this lock for each block.
    NetworkCursor.objects.select_for_update().filter(pk=network).first()
    with accounts.locked(account := accounts.get_account(wallet.vault, network)):
        rows, pool = select_receiving(account).filter(index__range=(first, last)), str(wallet.pk)
        _require_all(rows, first, last)
        if taken := rows.exclude(pool__in=("", pool)).first():
            raise wrong_state(f"The address {taken} already belongs to wallet {taken.pool}.")
        rows.update(pool=pool)
        coins = account.coins.filter(address__in=rows)
        is_mixed = Exists(account.coins.filter(spent_by=OuterRef("parent")).exclude(pool=pool))
        while spenders := set(coins.values_list("spent_by", flat=True)):
            coins.update(pool=pool)
            coins = account.coins.filter(~is_mixed, parent__in=spenders, is_change=True, pool="")
        _audit(actor, wallet, "vault.cobo_addresses_adopted", first=first, last=last)


def _new_address_id() -> str:
    return f"cobo:{secrets.token_hex(16)}"


def _require_all(watched: "QuerySet[Any]", first: int, last: int) -> None:
    if last < first or watched.count() <= last - first:
        raise wrong_state(f"The vault does not watch all addresses from index {first} to {last}.")


def _audit(actor: Actor, wallet: Wallet, action: str, **numbers: int) -> None:
    detail = {"wallet_id": str(wallet.pk), "name": wallet.name, **numbers}
    actor.record_audit_event(action, f"vault:{wallet.vault_id}", detail, wallet.vault.organisation_id)


def check_rollback(target: str, **_: Any) -> None:
    """Receive `vaults.signals.upgrade_reopening`. Raises ServiceError 2029."""
    wallet: object = None
    if parse_version(target) < parse_version(WALLETS_SINCE):
        wallet = Wallet.objects.values_list("pk", flat=True).first()
    elif parse_version(target) < parse_version(accounts.SINCE):
        wallet = BitcoinAddress.objects.exclude(pool="").values_list("pool", flat=True).first()
    if wallet:
        raise wrong_state(
            f"A rollback to {target} is not possible, because wallet {wallet} of Cobo's API would miss its"
            " deposits and the results of its payments."
        )

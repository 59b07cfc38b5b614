"""Creation of wallets, and what the adapters share when they give a wallet addresses."""

import secrets
from typing import Any

from django.db import transaction
from django.db.models import QuerySet

from quorate.cobo.models import Wallet
from quorate.payments.allocation import require_address_key
from vaults.actors import Actor
from vaults.errors import invalid, wrong_state
from vaults.models import Vault
from vaults.text_validation import validate_name
from wire.signing.cobo_ids import derive_wallet_id

TYPE, SUBTYPE = "MPC", "Org-Controlled"
P2WPKH = "ENCODING_BECH32"


@transaction.atomic
def create_wallet(*, actor: Actor, vault: Vault, name: str, lost_id: str = "") -> Wallet:
    """Create a wallet without addresses, or one that a restore has lost. Raises ServiceError 2006 or 2029."""
    if vault.type != SUBTYPE:
        raise invalid("vault_id", f"names a {vault.type} vault, whose wallets are not supported")
    require_address_key(vault)
    values, is_new = {"vault": vault, "name": validate_name(name, field="name", max_length=100)}, False
    while not is_new:
        key = derive_wallet_id(str(vault.pk), lost_id[:8] or secrets.token_hex(4))
        if lost_id and key != lost_id:
            raise invalid("wallet", f"{lost_id} is not the id of a wallet of vault {vault.pk}")
        wallet, is_new = Wallet.objects.get_or_create(pk=key, defaults=values)
        if lost_id and not is_new:
            raise wrong_state(f"The wallet {lost_id} exists already.")
    record_wallet_event(actor, wallet, "vault.cobo_wallet_created")
    return wallet


def new_address_id() -> str:
    return f"cobo:{secrets.token_hex(16)}"


def require_all(watched: QuerySet[Any], first: int, last: int) -> None:
    if last < first or watched.count() <= last - first:
        raise wrong_state(f"The vault does not watch all addresses from index {first} to {last}.")


def record_wallet_event(actor: Actor, wallet: Wallet, action: str, **numbers: int) -> None:
    detail = {"wallet_id": str(wallet.pk), "name": wallet.name, **numbers}
    actor.record_audit_event(action, f"vault:{wallet.vault_id}", detail, wallet.vault.organisation_id)

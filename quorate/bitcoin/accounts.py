"""A vault's account on a network: its row, its lock and its key, and the state of the network's scan."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from datetime import timedelta
from uuid import UUID, uuid5

from django.db import transaction
from django.db.models import QuerySet

from chains.bitcoin.transfers import FIRST_CUSTOMER_INDEX
from foundation.runtime import db_clock, task_queue
from mpc.curves import SECP256K1
from mpc.xpub import ExtendedPublicKey
from quorate.bitcoin.models import BitcoinAccount, NetworkCursor
from quorate.bitcoin.provider import configured_networks, require_configured
from quorate.bitcoin.scanning.deep_reorgs import ReorgUnverified
from quorate.payments.errors import ProviderUnavailable
from quorate.payments.models import VaultRestore
from vaults.errors import wrong_state
from vaults.models import Curve, Vault
from vaults.services import lock_vault_shared

FOLLOW = "bitcoin.tasks.follow"
# Coins are not selected from records that are older than this.
MAX_SCAN_DELAY = timedelta(minutes=10)


def account_id(vault_id: UUID, network: str) -> UUID:
    """Return the id, which a restore must not change, because those of deposits are derived from it."""
    return uuid5(vault_id, network)


def open_account(vault_id: UUID, network: str, identity: str = "") -> BitcoinAccount:
    """Return the account. A new one without an `identity` waits for its first free index."""
    values = {
        "vault_id": vault_id,
        "network": network,
        "next_index": FIRST_CUSTOMER_INDEX,
        "database_identity": identity,
    }
    return BitcoinAccount.objects.get_or_create(pk=account_id(vault_id, network), defaults=values)[0]


def get_account(vault: Vault, network: str) -> BitcoinAccount:
    """Return the account on a connected network. Raises ServiceError 2029."""
    require_configured(network)
    load_root(vault)
    account = open_account(vault.pk, network)
    account.vault = vault
    return account


def select_accounts(vaults: Iterable[Vault]) -> QuerySet[BitcoinAccount]:
    """Select the vaults' accounts that are being scanned. Without a connected network, no query is made."""
    rows = BitcoinAccount.objects.filter(vault__in=vaults, network__in=configured_networks())
    return rows.exclude(first_block=None).order_by("network")


def find_unrepaired_restore(account: BitcoinAccount) -> VaultRestore | None:
    """Return the restore that may have lost addresses, until an administrator states the first free index."""
    return (
        account.vault.restores.filter(entered_at__gte=account.counted_at).order_by("complete_until").first()
    )


@contextmanager
def locked(account: BitcoinAccount) -> Iterator[None]:
    """Open a transaction, and lock and reload the account. The order is vault, account, transfer, request."""
    with transaction.atomic():
        lock_vault_shared(vault := account.vault)
        account.refresh_from_db(from_queryset=BitcoinAccount.objects.select_for_update(no_key=True))
        account.vault = vault
        yield


def load_root(vault: Vault) -> ExtendedPublicKey:
    key = vault.root_keys.filter(curve=Curve.SECP256K1).first()
    if key is None:
        raise wrong_state("The vault has no secp256k1 key, so it has no Bitcoin addresses.")
    return ExtendedPublicKey.parse(key.root_extended_public_key, SECP256K1.name)


def get_cursor(network: str) -> NetworkCursor:
    """Return the cursor of a scan that has begun. Raises `ProviderUnavailable`."""
    cursor = NetworkCursor.objects.filter(pk=network).first()
    if cursor is None or cursor.tip_number < 0:
        unavailable = ProviderUnavailable(network, "its first scan has not begun")
        unavailable.message = (cursor and cursor.error) or unavailable.message
        raise unavailable
    return cursor


def get_current_cursor(network: str) -> NetworkCursor:
    """Return the cursor if the recorded coins are up to date. Raises `ProviderUnavailable`."""
    cursor = get_cursor(network)
    if cursor.is_halted:
        halt = ProviderUnavailable(network, "a reorganisation has removed a final block", is_permanent=True)
        halt.message = cursor.error or halt.message
        raise halt
    if cursor.is_in_doubt:
        raise ReorgUnverified(network)
    if cursor.caught_up_at is None or db_clock.now() - cursor.caught_up_at > MAX_SCAN_DELAY:
        raise ProviderUnavailable(network, f"the scan has not caught up, and is at block {cursor.tip_number}")
    return cursor


def wake_network(network: str) -> None:
    """Make the network due after the commit, because a worker locks its cursor before an account."""
    rows = NetworkCursor.objects.filter(pk=network)
    transaction.on_commit(lambda: rows.update(look_at=db_clock.now_for_write()), robust=True)
    task_queue.enqueue_on_commit(FOLLOW)

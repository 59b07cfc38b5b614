"""A vault's EVM addresses, and the row and lock of each account that has transfers."""

from dataclasses import dataclass

from django.db import connection

from chains.decoders import rlp
from mpc.message_hash import hash_message
from mpc.xpub import parse_path
from quorate.payments.models import Account, WatchedAddress
from vaults.errors import as_api_errors, invalid
from vaults.models import Vault
from vaults.representation import addresses
from wire.address_list import MAX_COUNT, AddressQuery
from wire.signing.own_addresses import EVM_PATH

# The first half of the advisory locks' ids is "pay" in ASCII. Any number that nothing else locks would do.
_LOCK_CLASS = 0x706179
# The web console offers this many of a vault's addresses as senders, and shows their balances.
FIRST_SENDER_COUNT = 5


@dataclass(frozen=True)
class Sender:
    """An EVM address of a vault, with its checksum, and its derivation path."""

    address: str
    path: tuple[int, ...]


def list_senders(vault: Vault, count: int, first: int = 0) -> list[Sender]:
    """Return up to 100 of the vault's EVM addresses. Raises ServiceError 2006 if it has no key for them."""
    with as_api_errors():
        entries = addresses(vault, AddressQuery(chain="eth", first=first, count=count))["addresses"]
    return [Sender(entry["address"], parse_path(entry["path"])) for entry in entries]


def find_sender(vault: Vault, address: bytes | None, field: str = "from") -> Sender:
    """Return the vault's sender with this address, or its first sender for None. Raises ServiceError 2006."""
    if address is not None and (watched := find_watched(vault, f"0x{address.hex()}")):
        return as_sender(watched)
    for count in (1, 10, MAX_COUNT):
        for sender in list_senders(vault, count):
            if address is None or sender.address[2:].lower() == address.hex():
                return sender
    raise invalid(
        field, f"is not among the first {MAX_COUNT} EVM addresses of this vault, and was not allocated"
    )


def sender_at(vault: Vault, index: int, address: bytes | None = None, field: str = "from") -> Sender:
    """Return the vault's sender with this index. Raises ServiceError 2006 unless it has this `address`."""
    (sender,) = list_senders(vault, 1, index)
    if address is not None and sender.address[2:].lower() != address.hex():
        raise invalid(field, f"is not the vault's EVM address with the index {index}")
    return sender


def find_watched(vault: Vault, address: str) -> WatchedAddress | None:
    return WatchedAddress.objects.filter(vault=vault, address=address.lower()).first()


def as_sender(watched: WatchedAddress) -> Sender:
    return Sender(watched.checksummed, (*EVM_PATH, watched.index))


def as_watched(vault: Vault, sender: Sender) -> WatchedAddress:
    """Return the unsaved row that makes the coordinator watch this address."""
    address = sender.address.lower()
    return WatchedAddress(vault=vault, index=sender.path[-1], address=address, ends=address_ends(address))


def address_ends(address: str) -> str:
    """Return the first and last four digits. With fewer, many of 100,000 addresses would match by chance."""
    return (address[2:6] + address[-4:]).lower()


def find_account(vault: Vault, chain_id: int, sender: Sender) -> Account | None:
    """Return the account's row, or None if it has never had a transfer."""
    return Account.objects.filter(vault=vault, chain_id=chain_id, address=sender.address).first()


def lock_account(vault: Vault, chain_id: int, sender: Sender) -> Account:
    """Lock the account until the current transaction ends, and create its row if necessary.

    Lock the vault first (`vaults.services.lock_vault_shared`). The order of locks is vault, account,
    transfer, request, audit log.
    """
    account, is_new = Account.objects.get_or_create(
        vault=vault, chain_id=chain_id, address=sender.address, defaults={"path": list(sender.path)}
    )
    if is_new and sender.path[:-1] == EVM_PATH and sender.path[-1] >= MAX_COUNT:
        WatchedAddress.objects.bulk_create([as_watched(vault, sender)], ignore_conflicts=True)
    # The lock is advisory, so that workers can update the row while requests queue for the lock. SQLite
    # allows only one writer anyway.
    if connection.vendor == "postgresql":
        with connection.cursor() as cursor:
            cursor.execute(
                "SELECT pg_advisory_xact_lock(%s::int, %s::int)", [_LOCK_CLASS, account.pk % 2**31]
            )
    account.vault = vault
    return account


def contract_address(deployer: str, nonce: int) -> bytes:
    """Return the address of the contract that a deployment with this nonce creates."""
    encoded = rlp.encode([bytes.fromhex(deployer[2:]), rlp.encode_integer(nonce)])
    return hash_message("keccak256", encoded)[12:]


def sender_of(account: Account) -> Sender:
    return Sender(account.address, tuple(account.path))

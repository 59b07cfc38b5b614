"""The external ids of a vault's transfers, which all networks share."""

from collections.abc import Sequence
from zlib import crc32

from django.db import connection

from quorate.payments.drivers import list_drivers
from quorate.payments.models import BaseTransfer
from vaults.errors import ErrorCode, ServiceError
from vaults.models import Vault

# The first half of the advisory locks' ids is "ids" in ASCII.
_LOCK_CLASS = 0x696473


def claim(vault: Vault, model: type[BaseTransfer], external_ids: Sequence[str]) -> None:
    """Keep the ids for `model` until the commit. Lock the account first. Raises ServiceError 2040."""
    ids = [each for each in external_ids if each]
    _lock(vault, ids)
    check_other_networks(vault, model, ids)


def lock_payout_files(vault: Vault) -> None:
    """Make the vault's other payout files wait until the commit. Take this lock before any other."""
    _lock(vault, [""])  # No payment has the empty id.


def _lock(vault: Vault, ids: Sequence[str]) -> None:
    # No unique constraint can span two tables. SQLite allows only one writer anyway.
    if ids and connection.vendor == "postgresql":
        keys = sorted({crc32(f"{vault.pk} {each}".encode()) >> 1 for each in ids})
        with connection.cursor() as cursor:
            cursor.execute(
                "SELECT pg_advisory_xact_lock(%s::int, key) FROM unnest(%s::int[]) key", [_LOCK_CLASS, keys]
            )


def check_other_networks(vault: Vault, model: type[BaseTransfer], external_ids: Sequence[str]) -> None:
    for driver in (each for each in list_drivers() if each.transfers.model is not model):
        if other := driver.transfers.filter(driver.match_ids(external_ids), vault=vault).first():
            raise pays_something_else(other)


def list_owners(vault: Vault, external_ids: Sequence[str]) -> list[BaseTransfer]:
    """Return the transfers of all networks that have one of the ids."""
    ids = [each for each in external_ids if each]
    rows = (each.transfers.filter(each.match_ids(ids), vault=vault) for each in list_drivers() if ids)
    return [transfer for each in rows for transfer in each]


def pays_something_else(transfer: BaseTransfer) -> ServiceError:
    message = (
        f"external_id already belongs to transfer {transfer.pk}, which pays something else. That transfer"
        f" {transfer.fate}. Give another payment another id."
    )
    return ServiceError(ErrorCode.DUPLICATE, message, "external_id")

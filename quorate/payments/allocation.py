"""The rules by which no address index is given out twice, on any kind of network."""

from dataclasses import dataclass
from typing import Any
from uuid import UUID

from django.db.models import QuerySet

from mpc.session import MAX_PAIRED
from quorate.payments.models import BaseCounter, RestoreCause, VaultRestore
from quorate.restore import guard
from tss.nodes import key_risk
from vaults.errors import wrong_state
from vaults.models import Curve, Vault
from vaults.selectors import groups_in_use, signing_groups

MAX_LABEL = 100


@dataclass(frozen=True)
class AllocationState:
    """`lowest_free` is the lowest index that may be free. `problem` says why allocation is stopped, if so."""

    lowest_free: int
    problem: str = ""


def require_address_key(vault: Vault) -> None:
    if not any(key.curve == Curve.SECP256K1 for key in vault.root_keys.all()):
        raise wrong_state("The vault has no secp256k1 key, so it has no EVM addresses.")


def check_can_be_spent(vault: Vault) -> None:
    """Raise ServiceError 2029 if a deposit to a new address would be stuck, or lost with one disk."""
    groups = signing_groups(list(groups_in_use().filter(vault=vault).defer("manifest")))
    if groups and all(group.participants > MAX_PAIRED for group in groups):
        raise wrong_state(
            f"The vault could not spend a deposit, because only a group of at most {MAX_PAIRED} holders can "
            "sign ECDSA. Add a smaller Signing group first."
        )
    key_risk.release_addresses(vault)


def choose_first_identity(vault_id: UUID) -> str:
    """Return the identity for the counter of a new key, or "" if an administrator must state its index."""
    # A backup may have all messages of a KeyGen, which then succeeds a second time with a key that is in use.
    return "" if VaultRestore.objects.filter(vault=vault_id).exists() else guard.database_identity()


def judge_counter(counter: BaseCounter, mark: int) -> AllocationState:
    """Return the state of a counter, which was read after its mark (`guard`)."""
    lowest = max(mark, counter.next_index)
    if not counter.database_identity:
        return AllocationState(lowest, "The coordinator does not know which addresses were given out before.")
    if mark > counter.next_index or counter.database_identity != guard.database_identity():
        return AllocationState(
            lowest, "The database was restored or moved, and may lack the newest addresses."
        )
    return AllocationState(lowest)


def stop_after_restore(counters: QuerySet[Any], cause: RestoreCause) -> None:
    """Stop the counters of restored vaults. The primary key of a counter names its mark."""
    for counter in counters.select_for_update(no_key=True).order_by("pk"):
        # After a move, the changed identity stops the allocation, so that the operator can still resume it.
        if cause != RestoreCause.MOVED:
            counter.database_identity = ""
        # A payment from a lost address must not look like a deposit from outside.
        counter.watch_until(guard.read_mark(counter.pk))
        counter.save()

"""The allocation of named EVM addresses. No index is given out twice (docs/api/deposits.md).

Indexes are allocated under the lock of the vault's counter. A restored database has an older counter, which
`quorate/restore/guard.py` detects. Postgres cannot tell a failover from a point-in-time recovery, so after
both, allocation waits for a node's evidence (`quorate/restore/restarts.py`).
"""

from collections.abc import Iterable
from typing import Any
from uuid import UUID

from django.db import IntegrityError, transaction
from django.db.models import QuerySet, prefetch_related_objects

from mpc.xpub import HARDENED
from quorate.evm import accounts
from quorate.payments.allocation import (
    MAX_LABEL,
    AllocationState,
    check_can_be_spent,
    choose_first_identity,
    judge_counter,
    require_address_key,
)
from quorate.payments.models import AddressCounter, WatchedAddress
from quorate.restore import detection, guard, state
from vaults.actors import Actor
from vaults.errors import invalid, wrong_state
from vaults.models import Curve, Vault
from vaults.text_validation import validate_name
from wire.address_list import MAX_COUNT
from wire.signing.own_addresses import FIRST_CUSTOMER_INDEX

# The addresses below this index are for people and for JSON-RPC. They are always watched, never allocated.
FIRST_INDEX = FIRST_CUSTOMER_INDEX
_WATCH_STEP = 1000


def start_allocation(vault_id: UUID, **_: Any) -> None:
    """Create the counter of a vault whose keys are new. This receives a Django signal."""
    create_counters([vault_id], choose_first_identity(vault_id))


def create_counters(vault_ids: Iterable[UUID], identity: str = "") -> None:
    """Create the counters that are missing. Without an `identity`, they wait for an administrator."""
    values = {"next_index": FIRST_INDEX, "database_identity": identity, "unwatched": [[0, FIRST_INDEX]]}
    rows = [AddressCounter(vault_id=vault_id, **values) for vault_id in vault_ids]
    AddressCounter.objects.bulk_create(rows, ignore_conflicts=True)


def select_allocated(vault: Vault) -> QuerySet[WatchedAddress]:
    return WatchedAddress.objects.filter(vault=vault).exclude(external_id="")


def read_state(vault: Vault) -> AllocationState:
    # The mark is read first, so that an allocation in between does not look like a restore.
    mark = guard.read_mark(vault.pk)
    counter = AddressCounter.objects.filter(vault=vault).first() or AddressCounter(next_index=FIRST_INDEX)
    return judge_counter(counter, mark)


@transaction.atomic
def allocate_address(*, actor: Actor, vault: Vault, external_id: str, label: str = "") -> WatchedAddress:
    """Return the address of `external_id`, and allocate the next unused one if it has none.

    Raises ServiceError 2006 for an invalid label, and 2029 without a key or while allocation is stopped.
    """
    label = label and validate_name(label, field="label", max_length=MAX_LABEL)
    counter = lock_counter(vault)
    address = select_allocated(vault).filter(external_id=external_id).first()
    if address is None:
        if problem := read_state(vault).problem:
            raise wrong_state(
                f"{problem} An administrator must state the first free index on the vault's Receive tab."
            )
        state.require_not_restored(vault.pk, to_allocate=True)
        detection.count_on_commit()
        check_can_be_spent(vault)
        address = _insert_next(vault, counter.next_index, external_id, label)
        counter.next_index = address.index + 1
        counter.save(update_fields=["next_index"])
        detail = {"index": address.index, "address": address.checksummed, "external_id": external_id}
        actor.record_change("vault.address_allocated", vault, detail)
    # A repeated request raises the mark too, because the first one may have crashed after its commit.
    transaction.on_commit(lambda: guard.raise_mark(vault.pk, counter.next_index), robust=True)
    return address


def _insert_next(vault: Vault, first: int, external_id: str, label: str) -> WatchedAddress:
    for index in range(first, HARDENED):
        address = accounts.as_watched(vault, accounts.sender_at(vault, index))
        address.external_id, address.label = external_id, label
        try:
            with transaction.atomic():
                address.save()
            return address
        except IntegrityError:
            # A transfer has named this index, so somebody uses the address.
            if not accounts.find_watched(vault, address.address):
                raise
    raise wrong_state("The vault has no unused address left. Create another vault.")


@transaction.atomic
def state_first_free_index(*, actor: Actor, vault: Vault, index: int) -> None:
    """Continue allocation at `index`, and watch the addresses before it. Raises ServiceError 2006 or 2029.

    The caller must have checked that the actor is an administrator.
    """
    # A worker that noticed the restore only afterwards would stop the allocation again.
    state.notice_evidence()
    counter = lock_counter(vault)
    lowest = max(read_state(vault).lowest_free, _stop_vaults_with_same_key(actor, vault))
    if not lowest <= index < HARDENED:
        raise invalid("index", f"must be from {lowest} to {HARDENED - 1}, because lower indexes are in use")
    counter.watch_until(index)
    counter.next_index, counter.database_identity = index, guard.database_identity()
    counter.save()
    transaction.on_commit(lambda: guard.raise_mark(vault.pk, index), robust=True)
    actor.record_change("vault.first_free_index_stated", vault, {"index": index})


def _stop_vaults_with_same_key(actor: Actor, vault: Vault) -> int:
    """Stop the organisation's other vaults that have these addresses, and return their lowest free index."""
    xpub = vault.root_keys.get(curve=Curve.SECP256K1).root_extended_public_key
    vaults = Vault.objects.filter(
        organisation=vault.organisation_id, root_keys__root_extended_public_key=xpub
    )
    # All counters are locked before the audit log is.
    counters = [lock_counter(other) for other in vaults.exclude(pk=vault.pk).order_by("pk")]
    for counter in counters:
        if counter.database_identity:
            stop_allocation(actor=actor, vault=counter.vault)
    return max((read_state(each.vault).lowest_free for each in counters), default=0)


@transaction.atomic
def stop_allocation(*, actor: Actor, vault: Vault) -> None:
    """Refuse new addresses until an administrator states the first free index."""
    AddressCounter.objects.filter(vault=vault).update(database_identity="")
    actor.record_change("vault.allocation_stopped", vault, {})


def watch_next_addresses() -> UUID | None:
    """Add some of the addresses that wait to be watched. Return their vault, or None if there are none."""
    waiting = AddressCounter.objects.filter(unwatched__isnull=False, vault__root_keys__curve=Curve.SECP256K1)
    found = waiting.select_related("vault").first()
    if found is None or not found.unwatched:
        return None
    vault, (start, end) = found.vault, found.unwatched[0]
    prefetch_related_objects([vault], "root_keys")
    stop = min(end, start + _WATCH_STEP)
    rows = [
        accounts.as_watched(vault, sender)
        for first in range(start, stop, MAX_COUNT)
        for sender in accounts.list_senders(vault, min(MAX_COUNT, stop - first), first)
    ]
    with transaction.atomic():
        counter = lock_counter(vault)
        # The worker of another chain may have been faster.
        if counter.unwatched and counter.unwatched[0] == [start, end]:
            WatchedAddress.objects.bulk_create(rows, ignore_conflicts=True)
            counter.unwatched = [*([[stop, end]] if stop < end else []), *counter.unwatched[1:]] or None
            counter.save(update_fields=["unwatched"])
    return vault.pk


def lock_counter(vault: Vault) -> AddressCounter:
    require_address_key(vault)
    create_counters([vault.pk])
    return AddressCounter.objects.select_for_update().get(vault=vault)

"""Which web process owns a vault: it takes what the vault's nodes hand in, and keeps what is open in memory.

The first that needs one becomes it, and stays it while there is work. Nothing rests on the lease but who is
asked and who remembers (tss.memory), so whoever finds an owner gone need not wait for its end.
"""

import contextlib
import time
import uuid
from dataclasses import dataclass

from runtime import wakeups
from runtime.leases import Lease, LeaseLost
from tss.models import Owner

_LEASE_S = 15.0
# For so long the last look holds; then the owner renews its lease, and others look again.
_BELIEVED_S = 5.0


@dataclass(frozen=True)
class _Seen:
    """lease: where it is this process; until: by the monotonic clock."""

    process: str
    lease: Lease[Owner] | None
    until: float


_seen: dict[uuid.UUID, _Seen] = {}


def of(vault_id: uuid.UUID) -> str:
    """The process that owns the vault: this one where no other does."""
    seen = _seen.get(vault_id)
    if seen is None or seen.until <= time.monotonic():
        lease = _renewed(seen.lease if seen else None) or _claimed(vault_id)
        process = wakeups.process() if lease else Owner.objects.get(pk=vault_id).process
        seen = _seen[vault_id] = _Seen(process, lease, time.monotonic() + _BELIEVED_S)
    return seen.process


def is_own(vault_id: uuid.UUID) -> bool:
    """Whether the vault was this process's at the last look, and its lease may still last. Asks nobody."""
    seen = _seen.get(vault_id)
    return seen is not None and seen.lease is not None and time.monotonic() < seen.until + _LEASE_S


def give_up(process: str) -> None:
    """That process does not answer: its vaults are free."""
    Owner.objects.filter(process=process).update(leased_until=None)
    for vault_id, seen in list(_seen.items()):
        if seen.process == process:
            _seen.pop(vault_id, None)


def _renewed(lease: Lease[Owner] | None) -> Lease[Owner] | None:
    with contextlib.suppress(LeaseLost):
        if lease is not None:
            lease.hold()
            return lease
    return None


def _claimed(vault_id: uuid.UUID) -> Lease[Owner] | None:
    Owner.objects.bulk_create([Owner(vault_id=vault_id)], ignore_conflicts=True)
    return Lease.claim(Owner.objects.filter(pk=vault_id), seconds=_LEASE_S, process=wakeups.process())

"""The check that an older release would not misread what a restore of the database has left."""

from typing import Any

from quorate.payments.models import AccessCheck, VaultRestore
from quorate.payments.restore import access
from vaults.errors import wrong_state
from wire.software_version import parse_version

_SINCE = (0, 6, 0)


def check_rollback(target: str, **_: Any) -> None:
    """Receive `vaults.signals.upgrade_reopening`. Raises ServiceError 2029."""
    if parse_version(target) < _SINCE and VaultRestore.objects.exists():
        raise wrong_state(
            f"A rollback to {target} is not possible after a restore of the database. That release would"
            " cancel held transfers, and send events with lower versions than consumers have seen."
        )
    if AccessCheck.objects.filter(awaits_operator=True).exists():
        raise wrong_state(f"Release {target} would not wait for the review. Run `restored access` first.")
    # That release records no withdrawals.
    access.mark_gap()

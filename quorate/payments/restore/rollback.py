"""The check that an older release would neither ignore the state Restored nor misread a held transfer."""

from typing import Any

from quorate.payments.models import OPEN_STATES, RestoreFinding, Transfer
from quorate.payments.restore.state import select_open
from vaults.errors import wrong_state
from wire.software_version import parse_version

_SINCE = (0, 6, 0)


def check_rollback(target: str, **_: Any) -> None:
    """Receive `vaults.signals.upgrade_reopening`. Raises ServiceError 2029."""
    transfers = Transfer.objects.filter(state__in=OPEN_STATES, attempts__finding__in=RestoreFinding.values)
    if parse_version(target) < _SINCE and (found := select_open().first() or transfers.first()):
        raise wrong_state(
            f"A rollback to {target} is not possible while vault {found.vault_id} waits for its nodes or has"
            " unfinished transfers after a restore."
        )

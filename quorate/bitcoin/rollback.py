"""The check that an older release would not abandon a Bitcoin transfer."""

from typing import Any

from quorate.bitcoin.accounts import SINCE
from quorate.bitcoin.models import BitcoinTransfer
from quorate.payments.models import OPEN_STATES
from vaults.errors import wrong_state
from wire.software_version import parse_version


def check_rollback(target: str, **_: Any) -> None:
    """Receive `vaults.signals.upgrade_reopening`. Raises ServiceError 2029."""
    transfer = BitcoinTransfer.objects.filter(state__in=OPEN_STATES).first()
    if transfer and parse_version(target) < parse_version(SINCE):
        raise wrong_state(
            f"A rollback to {target} is not possible while the Bitcoin transfer {transfer.pk} is open."
        )

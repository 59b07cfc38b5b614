"""The check that an older release would neither abandon a sweep nor misread its requests."""

from typing import Any

from quorate.payments.evm.sweeps.creation import SWEEPS_SINCE
from quorate.payments.models import Sweep, SweepSender
from vaults.errors import wrong_state
from wire.software_version import parse_version


def check_rollback(target: str, **_: Any) -> None:
    """Receive `vaults.signals.upgrade_reopening`. Raises ServiceError 2029."""
    if parse_version(target) >= parse_version(SWEEPS_SINCE):
        return
    if funded := SweepSender.objects.exclude(top_up=None).first():
        raise wrong_state(
            f"A rollback to {target} is not possible, because sweep {funded.sweep_id} has requested gas."
            f" Releases before {SWEEPS_SINCE} cannot read requests that are marked as gas."
        )
    if running := Sweep.objects.exclude(look_at=None).first():
        raise wrong_state(
            f"A rollback to {target} is not possible while sweep {running.pk} runs. Try again when it has"
            " finished."
        )

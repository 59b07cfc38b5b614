"""The check that an older release would not abandon or misread a transfer, or spend a frozen coin."""

from typing import Any

from django.db.models import Exists, OuterRef

from quorate.bitcoin.accounts import COIN_CONTROL_SINCE, SINCE
from quorate.bitcoin.models import BitcoinTransfer, Coin, FrozenCoin, OutputId
from quorate.payments.models import OPEN_STATES
from vaults.errors import wrong_state
from wire.software_version import parse_version


def check_rollback(target: str, **_: Any) -> None:
    """Receive `vaults.signals.upgrade_reopening`. Raises ServiceError 2029."""
    if parse_version(target) >= parse_version(COIN_CONTROL_SINCE):
        return
    if output := OutputId.objects.first():
        raise wrong_state(
            f"A rollback to {target} is not possible, because that release could pay the external ids of the"
            f" outputs of the transfer {output.transfer_id} again."
        )
    refusal = f"A rollback to {target} is not possible while"
    rows = BitcoinTransfer.objects.filter(state__in=OPEN_STATES)
    if transfer := (rows if parse_version(target) < parse_version(SINCE) else rows.exclude(kind="")).first():
        raise wrong_state(f"{refusal} the Bitcoin transfer {transfer.pk} is open.")
    spent = Coin.objects.filter(outpoint=OuterRef("outpoint"), spent_by__isnull=False)
    if frozen := FrozenCoin.objects.exclude(Exists(spent)).first():
        raise wrong_state(f"{refusal} the coin {frozen} of the vault {frozen.vault_id} is frozen.")

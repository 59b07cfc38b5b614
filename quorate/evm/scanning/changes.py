"""The changes of EVM deposits, which can also be held."""

from quorate.deposits.changes import BaseChanges
from quorate.deposits.models import Deposit, DepositState, HoldReason
from quorate.deposits.representation import serialize_deposit


class DepositChanges(BaseChanges[Deposit]):
    def __init__(self) -> None:
        super().__init__(Deposit, "deposit", serialize_deposit)

    def set_state(self, deposit: Deposit, state: DepositState) -> None:
        deposit.hold_reason, deposit.reread_at = "", None
        super().set_state(deposit, state)

    def hold(self, deposit: Deposit, reason: HoldReason) -> None:
        if deposit.hold_reason != reason:
            deposit.version, deposit.hold_reason = deposit.version + 1, reason.value
            self._announce(deposit, "held")

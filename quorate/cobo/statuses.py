"""The status that Cobo's API shows for each state of a deposit, a transfer or a Sign request."""

from typing import NamedTuple

from quorate.deposits.models import BaseDeposit, DepositState
from quorate.networks.reader import get_reader
from quorate.payments.models import BaseTransfer, TransferState
from tss.models import State, TssRequest

FINAL_EVENTS = {"Completed": "succeeded", "Failed": "failed", "Rejected": "failed"}
NAMES = (
    *("Submitted", "PendingScreening", "PendingAuthorization", "PendingSignature"),
    *("Broadcasting", "Confirming", "Pending", *FINAL_EVENTS),
)


class Status(NamedTuple):
    name: str
    sub_status: str = ""
    reason: str = ""


AWAITING_CALLBACK = Status("Submitted", "PendingDoubleCheck")
AWAITING_HOLDERS = Status("PendingSignature", "PendingSignerApproval")
CANCELLED = Status("Failed", "CanceledByAPI", "The transaction was cancelled before it was signed.")
RESTORED = AWAITING_CALLBACK._replace(
    reason="The database was restored, so this transaction may have been carried out or cancelled since."
    " Repeat its order if it should still be paid. If it stays held, check the chain and the holders' nodes,"
    " and cancel it only if it was not signed."
)
POSSIBLY_SIGNED = Status(
    "PendingSignature", reason="Signing failed, but a signature may exist. Treat the message as signed."
)
_COMPLETED, _BROADCASTING = Status("Completed"), Status("Broadcasting")
_CONFIRMING = Status("Confirming", "PendingBlockConfirmations")
_REPLACED = Status("Failed", "ReplacedByNewTransaction")
_OF_TRANSFER: dict[str, Status] = {
    TransferState.AWAITING_APPROVAL: AWAITING_HOLDERS,
    TransferState.SIGNED: _BROADCASTING,
    TransferState.BROADCAST: _BROADCASTING,
    TransferState.MINED: _CONFIRMING,
    TransferState.CONFIRMED: _COMPLETED,
    TransferState.REVERTED: Status("Failed", "FailedOnChain"),
    TransferState.REPLACED: _REPLACED,
    TransferState.CANCELLED: _REPLACED,
}
_OF_DEPOSIT: dict[str, Status] = {
    DepositState.MINED: _CONFIRMING,
    DepositState.CONFIRMED: _COMPLETED,
    DepositState.REORGED: Status("Pending", "ReOrged", "The deposit is in no block, but may be mined again."),
    DepositState.VOIDED: Status("Failed", reason="An administrator voided the deposit."),
}
_OF_REQUEST: dict[str, Status] = {
    State.SUCCEEDED: _COMPLETED,
    State.REJECTED: Status("Rejected", "RejectedBySigner"),
    State.CANCELLED: CANCELLED,
    State.EXPIRED: Status("Failed", "FailedSignerTimeout"),
}


def of_deposit(deposit: BaseDeposit) -> Status:
    if reason := get_reader(deposit).describe_deposit(deposit).hold_reason:
        return Status("Confirming", reason=reason)
    return _OF_DEPOSIT[deposit.state]


def of_ended_request(request: TssRequest) -> Status:
    status = _OF_REQUEST.get(request.state, Status("Failed", "FailedBySigner"))
    return status._replace(reason=request.state_reason)


def of_ended_message(request: TssRequest) -> Status:
    """Return an open status if a holder may have completed a signature that the coordinator never got."""
    if request.state != State.SUCCEEDED and request.ceremonies.exists():
        return POSSIBLY_SIGNED
    return of_ended_request(request)


def of_transfer(transfer: BaseTransfer) -> Status:
    if transfer.state == TransferState.CANCELLED and not transfer.outcome:
        return of_ended_request(transfer.attempts.latest("id").request)
    return _OF_TRANSFER[transfer.state]._replace(reason=transfer.state_reason)


def of_drop(transfer: BaseTransfer) -> Status:
    """Return the status of a transfer's cancellation, which is `Completed` only if nothing was paid."""
    if transfer.outcome == TransferState.CANCELLED:
        return _CONFIRMING if transfer.is_open else _COMPLETED
    if not transfer.is_open:
        return _REPLACED._replace(reason=f"The drop was not mined, and the transfer is {transfer.state}.")
    is_signed = any(each.cancels and each.signed for each in transfer.attempts.all())
    return _BROADCASTING if is_signed else AWAITING_HOLDERS

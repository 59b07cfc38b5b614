"""The decision to go on with transfers that a restore has held."""

from collections.abc import Sequence
from typing import Any

from quorate.payments import lifecycle
from quorate.payments.attempts import find_newest
from quorate.payments.drivers import get_driver
from quorate.payments.models import BaseTransfer, TransferState
from quorate.payments.resubmission import was_resubmitted
from quorate.restore import state
from vaults.actors import Actor
from vaults.errors import ServiceError
from wire.signing.signed_request import SignedHttpRequest


def release_repeated(
    transfers: Sequence[BaseTransfer], actor: Actor, description: str, signed_call: SignedHttpRequest | None
) -> None:
    """Release the transfers whose creation a client has repeated. Raises `VaultRestored`."""
    if any(each.state == TransferState.AWAITING_APPROVAL for each in transfers):
        # The client would take an accepted repetition for a release, and not repeat it again.
        state.require_not_restored(transfers[0].vault_id)
    driver = get_driver(transfers[0])
    try:
        driver.release(transfers, actor, description, signed_call)
    except ServiceError as error:
        # The client could take an error for proof that the transfer does not exist, and refund it.
        for transfer in transfers:
            with driver.lock(transfer):
                if transfer.held:
                    lifecycle.change_transfer(transfer, reason=f"The transfer stays held. {error.message}")


def can_be_released(transfer: BaseTransfer) -> bool:
    return transfer.held and not load_newest(transfer).cancels and not was_resubmitted(transfer)


def load_newest(transfer: BaseTransfer) -> Any:
    return find_newest(list(transfer.attempts.order_by("id")))

"""The decision to go on with transfers that a restore has held."""

from collections.abc import Sequence
from typing import Any

from quorate.payments import lifecycle
from quorate.payments.attempts import find_newest
from quorate.payments.drivers import get_driver
from quorate.payments.models import BaseTransfer, TransferState
from quorate.payments.resubmission import list_retries
from quorate.restore import state
from vaults.actors import Actor
from vaults.errors import ServiceError
from wire.signing.signed_request import SignedHttpRequest

_SUBMITTED_AGAIN = "Its payment was submitted again with a new id, so cancel this transfer."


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
        causes = {each: _SUBMITTED_AGAIN for each in transfers if each.held and list_retries([each])}
    except ServiceError as error:
        # The client could take an error for proof that the transfer does not exist, and refund it.
        causes = dict.fromkeys(transfers, error.message)
    for transfer, cause in causes.items():
        with driver.lock(transfer):
            if transfer.held:
                lifecycle.change_transfer(transfer, reason=f"The transfer stays held. {cause}")


def can_be_released(transfer: BaseTransfer) -> bool:
    # A restore can open a transfer again that had ended, and whose payment was then submitted again.
    return transfer.held and not load_newest(transfer).cancels and not list_retries([transfer])


def load_newest(transfer: BaseTransfer) -> Any:
    return find_newest(list(transfer.attempts.order_by("id")))

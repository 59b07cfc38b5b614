"""The release of held transfers, which are signed again with the same nonces, and so still pay only once."""

from collections.abc import Sequence
from contextlib import ExitStack

from quorate.payments import lifecycle
from quorate.payments.evm import replacement, services
from quorate.payments.evm.accounts import sender_of
from quorate.payments.evm.representation import find_newest
from quorate.payments.evm.wakeups import wake_account
from quorate.payments.models import Attempt, Transfer, TransferState
from quorate.payments.restore import state
from vaults.actors import Actor
from vaults.errors import ServiceError
from wire.signing.signed_request import SignedHttpRequest


def release_repeated(
    transfers: Sequence[Transfer], actor: Actor, description: str, signed_call: SignedHttpRequest | None
) -> None:
    """Release the transfers whose creation a client has repeated. Raises `VaultRestored`."""
    if any(each.state == TransferState.AWAITING_APPROVAL for each in transfers):
        # The client would take an accepted repetition for a release, and not repeat it again.
        state.require_not_restored(transfers[0].vault_id)
    try:
        release_transfers(transfers, actor, description, signed_call)
    except ServiceError as error:
        # The client could take an error for proof that the transfer does not exist, and refund it.
        for transfer in transfers:
            with replacement.locked_transfer(transfer):
                if transfer.held:
                    lifecycle.change_transfer(transfer, reason=f"The transfer stays held. {error.message}")


def release_transfers(
    transfers: Sequence[Transfer],
    actor: Actor,
    description: str,
    signed_call: SignedHttpRequest | None = None,
) -> None:
    """Request the signatures of those transfers of one account that are held and were not being cancelled.

    Raises ServiceError like `create_request`, and `VaultRestored`.
    """
    with ExitStack() as locks:
        attempts = []
        for transfer in (each for each in transfers if each.held):
            locks.enter_context(replacement.locked_transfer(transfer))
            if can_be_released(transfer):
                attempts.append(_load_newest(transfer))
        if not attempts:
            return
        state.require_not_restored(transfers[0].vault_id)
        first, held = attempts[0], [each.transfer for each in attempts]
        request = services.create_sign_request(
            held[0].vault,
            [(sender_of(held[0].account), each.transaction) for each in attempts],
            transfers=held,
            actor=actor,
            description=description,
            target_group_id=replacement.usable_group_id(held[0].vault, first.request.target_group),
            external_id=first.request.external_id,
            signed_call=signed_call,
        )
        for position, each in enumerate(attempts):
            services.add_attempt(each.transfer, request, each.transaction, position, withheld=each.withheld)
        wake_account(held[0].account)


def can_be_released(transfer: Transfer) -> bool:
    return transfer.held and not _load_newest(transfer).cancels


def _load_newest(transfer: Transfer) -> Attempt:
    return find_newest(list(transfer.attempts.order_by("id")))

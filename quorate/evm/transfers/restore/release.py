"""The release of held transfers, which are signed again with the same nonces, and so still pay only once."""

from collections.abc import Sequence
from contextlib import ExitStack

from quorate.evm.accounts import sender_of
from quorate.evm.transfers import replacement, services
from quorate.evm.transfers.wakeups import wake_account
from quorate.payments.attempts import usable_group_id
from quorate.payments.models import Transfer
from quorate.restore import state
from quorate.restore.held import can_be_released, load_newest
from vaults.actors import Actor
from wire.signing.signed_request import SignedHttpRequest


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
                attempts.append(load_newest(transfer))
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
            target_group_id=usable_group_id(held[0].vault, first.request.target_group),
            external_id=first.request.external_id,
            signed_call=signed_call,
        )
        for position, each in enumerate(attempts):
            services.add_attempt(each.transfer, request, each.transaction, position, withheld=each.withheld)
        wake_account(held[0].account)

"""Settlement by an administrator of a payment for which the chain gives no evidence."""

from uuid import UUID

from quorate.evm.provider import RpcProvider
from quorate.evm.transfers import wakeups
from quorate.evm.transfers.tracking import evidence, finality, outcomes
from quorate.payments import lifecycle
from quorate.payments.errors import ProviderUnavailable
from quorate.payments.models import Transfer, TransferState
from tss.errors import StaleRowError
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, wrong_state
from vaults.models import Role


def require_administrator(actor: Actor, organisation_id: UUID, action: str) -> None:
    """Raise ServiceError 2025 unless the actor is an administrator in person, and not an API key."""
    member = actor.member
    if actor.api_key or not member or (member.role, member.organisation_id) != (Role.ADMIN, organisation_id):
        raise ServiceError(ErrorCode.FORBIDDEN, f"Only an administrator can {action}.")


def settle_transfer(*, actor: Actor, transfer: Transfer, paid: bool, note: str) -> None:
    """Make a transfer `Confirmed` or `Reverted`. It keeps its nonce and its external id.

    `note` tells the audit log how the administrator knows. Raises ServiceError if the actor is no
    administrator, the block is not final, or a fresh receipt settles the question or cannot be read.
    """
    # A backend that could settle its own transfers would turn "unknown" into "failed", and pay again.
    require_administrator(actor, transfer.organisation_id, "settle a transfer")
    if not transfer.needs_settlement:
        raise wrong_state("Only a mined transfer whose outcome is unknown can be settled.")
    state = TransferState.CONFIRMED if paid else TransferState.REVERTED

    def record() -> None:
        outcomes.report_new_outcome(transfer)
        detail = {"state": state.value, "note": note}
        actor.record_change("transfer.settled", transfer, detail)

    try:
        _check_still_unknown(transfer)
        reason = f"An administrator settled the transfer as {'paid' if paid else 'not paid'}."
        lifecycle.change_transfer(
            transfer, to=state, reason=reason, rows=record, outcome=state.value, settled_by=actor.label
        )
    except StaleRowError:
        raise wrong_state("The transfer has changed in the meantime. Look at it again.") from None


def _check_still_unknown(transfer: Transfer) -> None:
    provider = RpcProvider(transfer.account.chain_id)
    is_final = finality.in_final_block(provider, provider.latest_block())
    if not Transfer.objects.filter(is_final, pk=transfer.pk).exists():
        raise wrong_state(f"Block {transfer.block_number} is not final yet, so the outcome may still change.")
    block = provider.block(transfer.block_number or 0)
    verdict = block and block.hash == transfer.block_hash and evidence.judge_again(provider, transfer)
    if not verdict:
        raise ProviderUnavailable(provider.chain_id, "it does not have the transfer's block or receipt")
    if verdict.outcome != TransferState.MINED:
        outcomes.record_verdict(transfer, verdict, is_final=True)
        wakeups.wake_account(transfer.account)
        raise wrong_state(f"The chain now shows the outcome, so the transfer is {transfer.state} already.")

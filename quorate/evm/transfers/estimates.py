"""The dry run of a transfer. It creates the transfer and rolls that back, so it misses no check."""

from collections.abc import Sequence

from django.db import transaction

from chains.decoders.ethereum import DYNAMIC_FEE, EvmTransaction
from quorate.evm.transfers import fees
from quorate.evm.transfers.orders import OrderedTransfers, Plan
from quorate.evm.transfers.preparation import PreparedTransfers
from quorate.payments.errors import EmptyBalance, MissingGas, ProviderUnavailable
from quorate.payments.responses import TransferEstimate
from vaults.actors import Actor
from vaults.errors import ServiceError
from wire.signing.transfer_request import COIN_DECIMALS, format_amount

_REASONS: dict[type[ServiceError], str] = {EmptyBalance: "empty", MissingGas: "no_gas"}


def estimate_transfer(ordered: OrderedTransfers, actor: Actor) -> TransferEstimate:
    """Return what the one ordered transfer would send and cost. Raises `ProviderUnavailable`."""
    estimate = TransferEstimate(
        amount=None,
        gas=None,
        max_fee_per_gas=None,
        max_priority_fee_per_gas=None,
        max_fee=None,
        missing_gas=None,
        warnings=[],
        transfer_id=None,
        refusal=None,
    )
    try:
        plan = ordered.plan()
        _describe_plan(estimate, plan)
        with transaction.atomic():
            ordered.create(plan, actor)
            transaction.set_rollback(True)
    except ProviderUnavailable:
        raise
    except ServiceError as error:
        reason = _REASONS.get(type(error), "other")
        estimate["refusal"] = {
            "reason": reason,
            "error_code": error.code.value,
            "error_message": error.message,
        }
        if isinstance(error, MissingGas):
            estimate["missing_gas"] = format_amount(error.wei, COIN_DECIMALS)
    return estimate


def _describe_plan(estimate: TransferEstimate, plan: Plan) -> None:
    if isinstance(plan, PreparedTransfers):
        (row,) = plan.rows
        estimate["amount"] = format_amount(row.payment.amount, row.payment.asset.decimals)
        _describe_fees(
            estimate, row.transaction, fees.max_cost(row.transaction) + plan.l1_reserve, row.warnings
        )
    else:
        (transfer,) = plan
        attempt = transfer.attempts.earliest("id")
        estimate["transfer_id"] = str(transfer.pk)
        estimate["amount"] = format_amount(transfer.amount, transfer.decimals)
        _describe_fees(estimate, attempt.transaction, attempt.max_cost, attempt.warnings or ())


def _describe_fees(
    estimate: TransferEstimate, unsigned: EvmTransaction, max_cost: int, warnings: Sequence[str]
) -> None:
    estimate["gas"] = unsigned.gas
    estimate["max_fee_per_gas"] = str(unsigned.gas_price)
    estimate["max_priority_fee_per_gas"] = str(unsigned.tip) if unsigned.type >= DYNAMIC_FEE else None
    estimate["max_fee"] = format_amount(max_cost - unsigned.value, COIN_DECIMALS)
    estimate["warnings"] = list(warnings)

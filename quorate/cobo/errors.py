"""The translation of the payment pipeline's errors to Cobo's field names and error codes."""

from collections.abc import Iterator
from contextlib import contextmanager

from vaults.errors import ErrorCode, ServiceError, as_api_errors

_FIELDS = {
    "amount": "destination.account_output.amount",
    "to": "destination.account_output.address",
    "asset": "token_id",
    "external_id": "request_id",
    "target_group_id": "source.mpc_used_key_share_holder_group",
    "type": "fee.fee_type",
    "fee_rate": "fee.fee_rate",
    "max_fee": "fee.max_fee_amount",
    "gas": "fee.gas_limit",
    "max_fee_per_gas": "fee",
    "max_priority_fee_per_gas": "fee.max_priority_fee_per_gas",
}


@contextmanager
def cobo_errors() -> Iterator[None]:
    try:
        with as_api_errors():
            yield
    except ServiceError as error:
        if error.code == ErrorCode.DUPLICATE:
            error.code = ErrorCode.IDEMPOTENCY_MISMATCH
        elif (error.code, error.field) == (ErrorCode.INVALID, "token_id"):
            error.code = ErrorCode.TOKEN_UNSUPPORTED
        # The pipeline uses the same words as RPC providers, because wallets search for them.
        elif error.code == ErrorCode.WRONG_STATE and "insufficient funds" in error.message.lower():
            error.code, error.field = ErrorCode.INSUFFICIENT_BALANCE, ""
        if name := _FIELDS.get(error.field):
            if error.message.startswith(error.field):
                error.message = name + error.message.removeprefix(error.field)
            error.field = name
        raise

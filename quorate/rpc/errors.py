"""JSON-RPC errors, with codes that Ethereum clients show to the user instead of retrying or hiding them.

This was tested with web3.py, ethers, viem and cast. They retry after the codes -32000 and -32005 and after
any HTTP status that suggests a retry. They show the error text only with status 200.
"""

import logging
import uuid
from typing import Any

from quorate.payments.errors import NoProvider, ProviderRefusal, ProviderUnavailable
from vaults.errors import ErrorCode, ServiceError

logger = logging.getLogger("quorate.rpc")

INVALID_REQUEST, NO_METHOD, INVALID_PARAMS, INTERNAL = -32600, -32601, -32602, -32603
# "Resource unavailable" in EIP-1474.
PENDING = -32002
# "Limit exceeded" in EIP-1474, after which the client should retry.
RATE_LIMITED = -32005
# The provider errors of EIP-1193.
REJECTED, FORBIDDEN, NO_CHAIN = 4001, 4100, 4901


class RpcError(Exception):
    """A JSON-RPC error, which is returned in place of a result."""

    def __init__(self, code: int, message: str, data: Any = None) -> None:
        super().__init__(message)
        self.code, self.message, self.data = code, message, data

    def to_json(self) -> dict[str, Any]:
        return {"code": self.code, "message": self.message} | (
            {} if self.data is None else {"data": self.data}
        )


class DeferredError(RpcError):
    """An error that a concurrent request may still resolve, so it is returned only at the deadline."""


def from_service_error(error: ServiceError) -> RpcError:
    """Convert a `ServiceError` to the JSON-RPC error with the same message."""
    match error:
        case ProviderRefusal():
            # Clients decode the data of a revert.
            return RpcError(error.rpc_code, error.message, error.data)
        case NoProvider():
            return RpcError(NO_CHAIN, error.message)
        case ProviderUnavailable() | ServiceError(code=ErrorCode.INTERNAL):
            return RpcError(INTERNAL, error.message)
    is_invalid = error.code in (ErrorCode.INVALID, ErrorCode.MISSING)
    return RpcError(INVALID_PARAMS if is_invalid else FORBIDDEN, error.message)


def as_rpc_error(error: Exception) -> RpcError:
    """Return the error that the client may see. An unexpected error is logged, and reveals only its id."""
    if isinstance(error, RpcError):
        return error
    if isinstance(error, ServiceError):
        return from_service_error(error)
    error_id = uuid.uuid4().hex
    logger.error("%s", error_id, exc_info=error)
    return RpcError(INTERNAL, f"Internal error. The error id is {error_id}.")

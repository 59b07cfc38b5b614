"""Error responses in Dynamic's format: {"error": ...}, with an additional code for 404 and 422.

A 401 makes Dynamic's clients log the user out.
"""

import logging

from django.http import HttpRequest, JsonResponse

from quorate.relay.errors import RelayError
from quorate.waas.errors import WalletError
from vaults.api.errors import describe_request
from vaults.errors import ErrorCode, RateLimitError, ServiceError
from wire.codec.canonical_json import CanonicalError

logger = logging.getLogger("quorate.api")

_CODED = (404, 422)


def error_body(error: WalletError) -> dict[str, str]:
    return {"error": error.message, **({"code": error.code} if error.status in _CODED else {})}


def as_wallet_error(error: Exception) -> WalletError:
    """Convert an exception to the error that the client may see. Unexpected ones reveal no details."""
    match error:
        case WalletError():
            return error
        case CanonicalError():
            return WalletError(400, "malformed", f"The request body is not acceptable JSON: {error}.")
        case ServiceError(code=ErrorCode.MISSING | ErrorCode.INVALID):
            return WalletError(400, "malformed", error.message)
        case RelayError():
            return WalletError(400, error.code, error.message)
        case RateLimitError():
            return WalletError(429, "too_many_calls", error.message)
        case _:
            return WalletError(500, "internal", "An internal error occurred. See the coordinator's log.")


def error_response(error: Exception, request: HttpRequest) -> JsonResponse:
    """Log an exception from a view under the request's id, and return its error response."""
    wallet_error = as_wallet_error(error)
    if wallet_error.status >= 500:
        logger.error("%s: %s", describe_request(request), wallet_error.message, exc_info=error)
    else:
        logger.info(
            "%s: %d/%s %s",
            describe_request(request),
            wallet_error.status,
            wallet_error.code,
            wallet_error.message,
        )
    response = JsonResponse(error_body(wallet_error), status=wallet_error.status)
    if isinstance(error, RateLimitError):
        response["Retry-After"] = str(error.retry_after)
    return response

"""The errors that services raise, which the API converts to error responses (docs/reference/rest-api.md)."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from enum import IntEnum

from wire.codec.client_fields import MissingField
from wire.codec.fields import WireError


class ErrorCode(IntEnum):
    """The error codes of the Cobo-compatible API."""

    INTERNAL = 2000
    METHOD_UNSUPPORTED = 2002
    MISSING = 2003
    INVALID = 2006
    NO_ENDPOINT = 2021
    HEADERS_MISSING = 2022
    BAD_SIGNATURE = 2023
    KEY_UNKNOWN = 2024
    FORBIDDEN = 2025
    TOO_MANY = 2026
    NOT_FOUND = 2028
    WRONG_STATE = 2029
    DUPLICATE = 2040
    TOKEN_UNSUPPORTED = 12002
    INSUFFICIENT_BALANCE = 12007
    IDEMPOTENCY_MISMATCH = 12009
    # Only organisations that have opted in to Cobo's values get the next six codes.
    INVALID_AMOUNT = 30007
    INSUFFICIENT_GAS = 30013
    INVALID_RECIPIENT = 30014
    CANNOT_CANCEL = 60005
    CANNOT_DROP = 60006
    CANNOT_SPEED_UP = 60007
    # Cobo has no such code.
    PROVIDER_UNAVAILABLE = 90001


HTTP_STATUS = dict.fromkeys(ErrorCode, 400) | {
    ErrorCode.INTERNAL: 500,
    ErrorCode.METHOD_UNSUPPORTED: 405,
    ErrorCode.NO_ENDPOINT: 404,
    ErrorCode.HEADERS_MISSING: 401,
    ErrorCode.BAD_SIGNATURE: 401,
    ErrorCode.KEY_UNKNOWN: 401,
    ErrorCode.FORBIDDEN: 403,
    ErrorCode.TOO_MANY: 429,
    ErrorCode.NOT_FOUND: 404,
    ErrorCode.IDEMPOTENCY_MISMATCH: 422,
    ErrorCode.PROVIDER_UNAVAILABLE: 503,
}


class ServiceError(Exception):
    """An error that means that the request was not carried out and changed nothing.

    `field` is the path of the invalid input, or "" if no single field is at fault.
    """

    def __init__(self, code: ErrorCode, message: str, field: str = "") -> None:
        super().__init__(message)
        self.code = code
        self.message = message
        self.field = field

    @property
    def status(self) -> int:
        return HTTP_STATUS[self.code]


class RateLimitError(ServiceError):
    """The client has exceeded a limit. `retry_after` is the value of the Retry-After header, in seconds."""

    def __init__(self, message: str, retry_after: int) -> None:
        super().__init__(ErrorCode.TOO_MANY, message)
        self.retry_after = retry_after


def missing(field: str) -> ServiceError:
    """Return the error for a required field that is missing (2003)."""
    return ServiceError(ErrorCode.MISSING, f"{field} is required", field)


def invalid(field: str, message: str) -> ServiceError:
    """Return the error for a field with an invalid value (2006)."""
    return ServiceError(ErrorCode.INVALID, f"{field}: {message}", field)


@contextmanager
def as_api_errors() -> Iterator[None]:
    """Turn a WireError about the client's input into ServiceError 2003 or 2006."""
    try:
        yield
    except MissingField as error:
        raise missing(error.field) from None
    except WireError as error:
        raise invalid(error.field, error.message) from None


def not_found(what: str) -> ServiceError:
    """Return the error for an object that does not exist or belongs to another organisation (2028)."""
    return ServiceError(ErrorCode.NOT_FOUND, f"The {what} was not found.")


def bad_status(choices: Iterable[str], field: str = "status") -> ServiceError:
    """Return the error for an unknown value of a `status` field or filter, for which Cobo uses code 2029."""
    return ServiceError(ErrorCode.WRONG_STATE, f"{field}: must be one of {', '.join(choices)}", field)


def wrong_state(message: str, field: str = "") -> ServiceError:
    """Return the error for an action that the object's current state does not allow (2029)."""
    return ServiceError(ErrorCode.WRONG_STATE, message, field)


def duplicate(field: str, message: str) -> ServiceError:
    """Return the error for a value that must be unique and is taken."""
    return ServiceError(ErrorCode.DUPLICATE, f"{field}: {message}", field)

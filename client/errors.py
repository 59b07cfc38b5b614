"""The client's exceptions. Each one carries a hint about what to do next."""

from typing import Any

from .responses import Explanation

_RETRY_IS_SAFE = "It is safe to retry with the same idempotency key."
# Hints for the API's error codes (docs/reference/rest-api.md).
_HINTS = {
    2022: "Check whether a proxy in front of the coordinator removes request headers.",
    2023: "Check that the secret belongs to the API key, and that this machine's clock is correct.",
    2024: "Ask an administrator for an API key that is valid and allowed from this IP address.",
    2025: (
        "Ask an administrator for the missing scope, or for a vault policy that allows this key's requests."
    ),
    2026: "Send requests less often.",
    2028: "Check the id, and that the API key belongs to the same organisation.",
    12009: "Use a new idempotency_key for a different request.",
}


class QuorateError(Exception):
    """The base class of the client's exceptions. `next` says what to do, or is empty if that is unknown."""

    def __init__(self, message: str, next: str = "") -> None:
        super().__init__(f"{message} {next}".strip())
        self.next = next


class Unreachable(QuorateError):
    """The coordinator did not respond, even after several retries."""

    def __init__(self, reason: str) -> None:
        super().__init__(f"The coordinator cannot be reached: {reason}.", _RETRY_IS_SAFE)


class NotVerified(QuorateError):
    """A response or a signature failed verification. Do not act on it."""


class ApiError(QuorateError):
    """The coordinator rejected the HTTP request and changed nothing.

    `status` is the HTTP status code and `body` is the whole response body. docs/reference/rest-api.md
    describes `code`, `field` and `error_id`.
    """

    def __init__(self, status: int, body: dict[str, Any]) -> None:
        self.status, self.body = status, body
        self.code = int(body.get("error_code", 0))
        self.field = str(body.get("field", ""))
        self.error_id = str(body.get("error_id", ""))
        hint = _HINTS.get(self.code, "")
        if self.code == 2000:
            hint = f"{_RETRY_IS_SAFE} The coordinator's log has details under the error id {self.error_id}."
        message = str(body.get("error_message")).removesuffix(".")
        super().__init__(f"{status} {self.code}: {message}.", hint)


class StillWaiting(QuorateError):
    """The wait timed out while the request is still in progress. `request.wait()` waits again.

    `request` is a `Request` or an `AsyncRequest`.
    """

    def __init__(self, request: Any, explanation: Explanation) -> None:
        self.request = request
        summary = " ".join([explanation.summary, *request.notes])
        super().__init__(f"{summary} Approvers can review it at {request.url}", "It is safe to wait again.")


class Ended(QuorateError):
    """The request ended without success. `request` is a `Request` or an `AsyncRequest`."""

    def __init__(self, request: Any, explanation: Explanation) -> None:
        self.request = request
        super().__init__(explanation.summary, explanation.next)


class Rejected(Ended):
    """Holders rejected the request."""


class Expired(Ended):
    """The request was not approved in time."""


class Cancelled(Ended):
    """The request was cancelled."""


class Unsatisfiable(Ended):
    """The request could no longer be approved or carried out."""


class Failed(Ended):
    """The signer nodes could not carry out the request. `retryable` says whether a retry can help."""

    @property
    def retryable(self) -> bool:
        return bool(self.request.answer["retryable"])


class TransferPending(QuorateError):
    """The wait timed out, and the transfer may still be paid. `transfer.wait()` waits again.

    `transfer` is a `Transfer` or an `AsyncTransfer`.
    """

    def __init__(self, transfer: Any) -> None:
        self.transfer = transfer
        super().__init__(
            f"Transfer {transfer.id} is not final yet ({transfer.state}). {transfer.reason}".strip(),
            "Wait again. Do not send it with a new external_id, because it may still be paid.",
        )


class TransferNotPaid(QuorateError):
    """The transfer ended as Reverted, Replaced or Cancelled. `transfer` is its final snapshot."""

    def __init__(self, transfer: Any) -> None:
        self.transfer = transfer
        super().__init__(
            f"Transfer {transfer.id} was not paid ({transfer.state}). {transfer.reason}".strip(),
            "If the payment is still due, send it with a new external_id.",
        )


# The exception for each unsuccessful final state. In any other state, a request is in progress or has
# succeeded.
ENDS: dict[str, type[Ended]] = {
    cls.__name__: cls for cls in (Rejected, Expired, Cancelled, Unsatisfiable, Failed)
}

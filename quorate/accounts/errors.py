"""The exception that account services raise when they refuse a request."""


class AccountError(Exception):
    """A refusal that can be shown to the user.

    `status` is the HTTP status code and `message` is the text for the user. `field` names the invalid input
    field, or is "" if the error concerns the whole request.
    """

    def __init__(self, status: int, message: str, field: str = "") -> None:
        super().__init__(message)
        self.status = status
        self.message = message
        self.field = field


def field_error(field: str, message: str) -> AccountError:
    """Return an HTTP 400 error for one invalid input field."""
    return AccountError(400, message, field)

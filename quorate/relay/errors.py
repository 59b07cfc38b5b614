"""The error with which the relay rejects a request."""


class RelayError(Exception):
    """A rejected relay request. `code` is a stable error code, and `status` is the HTTP status."""

    def __init__(self, status: int, code: str, message: str) -> None:
        super().__init__(message)
        self.status, self.code, self.message = status, code, message

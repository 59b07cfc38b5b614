"""The small API client of release 0.1.0, now a wrapper around `client.Quorate` (docs/api/python-
client.md).
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import client


class ApiError(Exception):
    """An error response: its HTTP status, and a body with error_code, error_message, error_id and field."""

    def __init__(self, status: int, body: dict[str, Any]) -> None:
        super().__init__(f"{status} {body.get('error_code')}: {body.get('error_message')}")
        self.status = status
        self.body = body


class Api:
    """A client that signs each request, verifies each response and returns the parsed JSON.

    `base_url` ends in /v2. `secret` is the API key's Ed25519 seed and `response_key` is the coordinator's
    Ed25519 public key, both in hex.
    """

    def __init__(self, base_url: str, secret: str, response_key: str) -> None:
        self._client = client.Quorate(base_url, secret, response_key)

    def get(self, path: str, **query: str) -> Any:
        with _translate_errors():
            return self._client.get(path, **query)

    def post(self, path: str, body: dict[str, Any] | None = None) -> Any:
        with _translate_errors():
            return self._client.post(path, body)

    def put(self, path: str, body: dict[str, Any]) -> Any:
        with _translate_errors():
            return self._client.put(path, body)


@contextmanager
def _translate_errors() -> Iterator[None]:
    """Raise this module's ApiError instead of the client's, whose message is different."""
    try:
        yield
    except client.ApiError as error:
        raise ApiError(error.status, error.body) from None

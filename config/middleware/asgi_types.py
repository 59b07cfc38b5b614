"""ASGI type aliases and small helpers that the ASGI middleware shares."""

import json
from collections.abc import Awaitable, Callable, Mapping, MutableMapping
from typing import Any

type Scope = MutableMapping[str, Any]
type Message = MutableMapping[str, Any]
type Receive = Callable[[], Awaitable[Message]]
type Send = Callable[[Message], Awaitable[None]]
type App = Callable[[Scope, Receive, Send], Awaitable[None]]

# This is the prefix of the wallet API, whose clients expect a different error format than those of /v2.
WALLETS_PREFIX = "/api/v0"


def is_under(scope: Scope, prefix: str) -> bool:
    """Return whether the request's decoded path, which Django routes by, is `prefix` or lies below it."""
    path: str = scope["path"]
    return path == prefix or path.startswith(f"{prefix}/")


def json_messages(
    status: int, value: Mapping[str, str | int], *, close: bool = False
) -> tuple[Message, Message]:
    """Return the two ASGI messages of a JSON response.

    Set `close` to close the connection afterwards, which is necessary if the request body was not read.
    """
    body = json.dumps(value).encode()
    headers = [(b"content-type", b"application/json"), (b"content-length", str(len(body)).encode())]
    if close:
        headers.append((b"connection", b"close"))
    return (
        {"type": "http.response.start", "status": status, "headers": headers},
        {"type": "http.response.body", "body": body, "more_body": False},
    )


def error_body(code: int, message: str, error_id: str) -> dict[str, str | int]:
    """Return the body of an error response under /v2 (docs/reference/rest-api.md)."""
    return {"error_code": code, "error_message": message, "error_id": error_id}

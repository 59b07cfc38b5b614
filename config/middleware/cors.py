"""CORS middleware that lets pages of any origin use the wallet API and rooms, and read all responses.

This is safe because neither uses a cookie that a page could misuse, only a token or a ticket.
Without these headers, Dynamic's client in a browser reports "Network Error" whatever the response was.
"""

import re

from config.middleware.asgi_types import WALLETS_PREFIX, App, Message, Receive, Scope, Send, is_under

# This matches a comma-separated list of header names, as browsers send it.
_HEADER_LIST = re.compile(rb"[a-z0-9-]+(?: *, *[a-z0-9-]+)*", re.IGNORECASE)
_MAX_HEADER_LIST_BYTES = 4096
# Creating a room is left out, because the relay's token does not belong in a page.
_ROOM_PREFIX = "/relay/v1/rooms/"
_CORS_HEADERS = (
    (b"access-control-allow-origin", b"*"),
    (b"access-control-expose-headers", b"x-request-id, retry-after"),
)


class CorsMiddleware:
    """ASGI middleware that handles preflight requests and adds CORS headers for the wallet API and rooms."""

    def __init__(self, app: App) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http" or not (
            is_under(scope, WALLETS_PREFIX) or scope["path"].startswith(_ROOM_PREFIX)
        ):
            await self._app(scope, receive, send)
            return
        request_headers = dict(scope["headers"])
        method = request_headers.get(b"access-control-request-method", b"")
        if scope["method"] == "OPTIONS" and method.isalpha():
            await _send_preflight_response(
                method, request_headers.get(b"access-control-request-headers", b""), send
            )
            return

        async def send_with_cors(message: Message) -> None:
            if message["type"] == "http.response.start":
                message = {**message, "headers": [*message.get("headers", ()), *_CORS_HEADERS]}
            await send(message)

        await self._app(scope, receive, send_with_cors)


async def _send_preflight_response(method: bytes, header_names: bytes, send: Send) -> None:
    """Respond to a preflight request by allowing the method and the headers that it asks for.

    There is no fixed list because Dynamic's clients send more headers with each version. The actual request
    is still checked as usual.
    """
    well_formed = (
        len(header_names) <= _MAX_HEADER_LIST_BYTES and _HEADER_LIST.fullmatch(header_names) is not None
    )
    headers = [
        *_CORS_HEADERS,
        (b"access-control-allow-methods", method),
        *([(b"access-control-allow-headers", header_names)] if well_formed else []),
        (b"access-control-max-age", b"600"),
        (b"vary", b"access-control-request-method, access-control-request-headers"),
    ]
    await send({"type": "http.response.start", "status": 204, "headers": headers})
    await send({"type": "http.response.body", "body": b"", "more_body": False})

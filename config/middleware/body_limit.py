"""Middleware that limits the size of request headers and bodies, even if Content-Length is missing or wrong.

The limits for bodies are MAX_BODY_BYTES and MAX_API_BODY_BYTES in config/settings/base.py.
"""

import asyncio
import logging
import uuid

from django.apps import apps
from django.conf import settings
from django.template.loader import render_to_string
from django.utils.http import parse_header_parameters

from config.middleware import csp
from config.middleware.asgi_types import (
    WALLETS_PREFIX,
    App,
    Message,
    Receive,
    Scope,
    Send,
    error_body,
    is_under,
    json_messages,
)
from config.middleware.response_signing import SIGNED_PREFIX
from vaults.api.body_size import takes_large_bodies

logger = logging.getLogger("quorate.api")

_INVALID_ERROR_CODE = 2006
_CONSOLE_PREFIX = "/admin"
# If the server closes the connection while the client is still sending, the client loses the response (RFC
# 9112, 9.6). The rest of an oversized body is therefore read and discarded, within these limits.
_DRAIN_BYTES = 64 * 1024 * 1024
_DRAIN_S = 5.0
_IDLE_S = 0.5
# uvicorn's parser sets no limit for headers, and Django parses their parameters in quadratic time.
MAX_HEADER_BYTES, MAX_MEDIA_TYPE_BYTES = 64 * 1024, 1024
# Django decodes the query and the form with any codec that Content-Type names. These take quadratic time.
_SLOW_CODECS = ("idna", "punycode")


class BodyLimitMiddleware:
    """ASGI middleware that reads the body up to the limit, and passes it on as one message."""

    def __init__(self, app: App) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            await self._app(scope, receive, send)
            return
        if problem := _find_header_problem(scope["headers"]):
            await _drain(scope, receive)
            await _refuse(scope, send, problem, problem)
            return
        is_client_api = is_under(scope, SIGNED_PREFIX) or is_under(scope, WALLETS_PREFIX)
        has_lower_limit = is_client_api and not takes_large_bodies(scope["path"])
        limit = settings.MAX_API_BODY_BYTES if has_lower_limit else settings.MAX_BODY_BYTES
        body = await _read_body(scope, receive, limit)
        if body is None:
            await _drain(scope, receive)
            advice = f"The upload is larger than {limit // 1024**2} MB. Go back, and choose a smaller file."
            await _refuse(scope, send, f"The request body is larger than {limit} bytes.", advice)
            return
        sent = False

        async def replay() -> Message:
            nonlocal sent
            if sent:
                return await receive()  # only a disconnect can follow the body
            sent = True
            return {"type": "http.request", "body": body, "more_body": False}

        headers = [(name, value) for name, value in scope["headers"] if name != b"content-length"]
        headers.append((b"content-length", str(len(body)).encode()))
        await self._app({**scope, "headers": headers}, replay, send)


def _find_header_problem(headers: list[tuple[bytes, bytes]]) -> str:
    """Return why Django must not parse these headers, or ""."""
    if sum(len(name) + len(value) for name, value in headers) > MAX_HEADER_BYTES:
        return f"The request headers are larger than {MAX_HEADER_BYTES} bytes."
    accept = b",".join(value for name, value in headers if name == b"accept")
    content_type = b",".join(value for name, value in headers if name == b"content-type")
    if max(len(accept), len(content_type)) > MAX_MEDIA_TYPE_BYTES:
        return f"The header Accept or Content-Type is larger than {MAX_MEDIA_TYPE_BYTES} bytes."
    try:
        charset = parse_header_parameters(content_type.decode("latin-1"))[1].get("charset", "").lower()
    except TypeError, ValueError:
        return "The header Content-Type is invalid."
    return "The charset is not supported. Use UTF-8." if any(each in charset for each in _SLOW_CODECS) else ""


async def _read_body(scope: Scope, receive: Receive, limit: int) -> bytes | None:
    """Return the request body, or None if it exceeds `limit` bytes or its Content-Length is invalid."""
    declared = [value for name, value in scope["headers"] if name == b"content-length"]
    if any(not value.isdigit() or len(value) > 15 or int(value) > limit for value in declared):
        return None
    body = bytearray()
    while True:
        message = await receive()
        if message["type"] != "http.request":
            return bytes(body)  # the client has disconnected, which Django detects by itself
        body += message.get("body", b"")
        if len(body) > limit:
            return None
        if not message.get("more_body", False):
            return bytes(body)


async def _drain(scope: Scope, receive: Receive) -> None:
    """Read and discard the rest of the request body, so that the client can receive the error response."""
    if any(name == b"expect" for name, _ in scope["headers"]):
        return  # the client waits for "100 Continue" and gets the error response instead
    clock = asyncio.get_running_loop().time
    end, left = clock() + _DRAIN_S, _DRAIN_BYTES
    while left > 0 and clock() < end:
        try:
            message = await asyncio.wait_for(receive(), _IDLE_S)
        except TimeoutError:
            return
        if message["type"] != "http.request" or not message.get("more_body", False):
            return
        left -= len(message.get("body", b""))


async def _refuse(scope: Scope, send: Send, message: str, page_text: str) -> None:
    """Log a refused request, and send a 400 response in the error format of its API, or as a page."""
    error_id = uuid.uuid4().hex
    logger.info("%s %s %s: %s", error_id, scope["method"], ascii(scope["path"]), message)
    # A standalone relay has no console and no templates.
    if is_under(scope, _CONSOLE_PREFIX) and apps.is_installed("quorate.console"):
        await _send_page(send, page_text)
        return
    is_wallet_api = is_under(scope, WALLETS_PREFIX)
    body = {"error": message} if is_wallet_api else error_body(_INVALID_ERROR_CODE, message, error_id)
    for part in json_messages(400, body, close=True):
        await send(part)


async def _send_page(send: Send, reason: str) -> None:
    page = render_to_string("400.html", {"reason": reason}).encode()
    headers = [
        (b"content-type", b"text/html; charset=utf-8"),
        (b"content-length", str(len(page)).encode()),
        (csp.HEADER.lower().encode(), csp.POLICY.encode()),
        (b"connection", b"close"),
    ]
    await send({"type": "http.response.start", "status": 400, "headers": headers})
    await send({"type": "http.response.body", "body": page, "more_body": False})

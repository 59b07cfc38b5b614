"""Middleware that signs every response under /v2, including Django's own error responses
(docs/reference/rest-api.md).

It is ASGI middleware outside Django, so that no response can bypass it. An event stream (text/event-stream)
is exempt, because each of its events carries its own signature.
"""

import logging
import time
import uuid
from contextlib import suppress
from functools import lru_cache
from typing import Any

from django.apps import apps
from django.db import DatabaseError
from nacl.signing import SigningKey

from config.middleware.asgi_types import (
    App,
    Message,
    Receive,
    Scope,
    Send,
    error_body,
    is_under,
    json_messages,
)
from foundation.app_settings import app_settings
from foundation.runtime.thread_pool import run_in_thread
from vaults.api.callers import SCOPE_KEY, NamedCaller, look_up
from vaults.api.signatures import sign_response

logger = logging.getLogger("quorate.api")

SIGNED_PREFIX = "/v2"
_NO_BODY = (204, 304)


def signing_key() -> SigningKey:
    """Return the coordinator's current response signing key, from the settings."""
    return _key_from_seed(app_settings.RESPONSE_SIGNING_KEY)


def public_key() -> str:
    """Return the coordinator's public key, in hex."""
    return bytes(signing_key().verify_key).hex()


async def _choose_key(scope: Scope, body: bytes) -> SigningKey:
    """Return the key that signs this response to the request's client."""
    caller: NamedCaller = scope[SCOPE_KEY]
    named = next((value for name, value in scope.get("headers", ()) if name == b"biz-api-key"), b"")
    if not (caller.row or named) or not apps.is_installed("vaults"):
        return signing_key()
    # The imports are local because a standalone relay does not have these tables.
    from vaults import signing_keys
    from vaults.api.authentication import find_api_key

    if not caller.is_looked_up:
        # The request was refused before its authentication. Its client must still be able to verify that.
        with suppress(DatabaseError):
            await run_in_thread(lambda: look_up(scope, lambda: find_api_key(named.decode("latin-1").lower())))
    if (row := caller.row) and signing_keys.could_impersonate(row, body):
        return await run_in_thread(lambda: signing_keys.find_response_key(row, body))
    return signing_keys.find_client_key(row)


@lru_cache(maxsize=4)
def _key_from_seed(seed: bytes) -> SigningKey:
    return SigningKey(seed)


class ResponseSigningMiddleware:
    """ASGI middleware that signs responses under /v2 and turns an unhandled exception into a signed 500."""

    def __init__(self, app: App) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http" or not is_under(scope, SIGNED_PREFIX):
            await self._app(scope, receive, send)
            return
        scope[SCOPE_KEY] = NamedCaller()
        sender = _SigningSender(scope, send)
        try:
            await self._app(scope, receive, sender.send)
        except Exception as error:
            if sender.streaming:
                raise
            error_id = uuid.uuid4().hex
            # The client controls the path, so ascii() escapes it to prevent forged log lines.
            path = ascii(scope["path"])
            logger.exception("%s %s %s: %s", error_id, scope["method"], path, type(error).__name__)
            sender = _SigningSender(scope, send)
            message = "An internal error occurred. Search the coordinator's log for the error_id."
            for part in json_messages(500, error_body(2000, message, error_id)):
                await sender.send(part)


class _SigningSender:
    """A wrapper of ASGI's `send` that buffers a response until it is complete, then signs and sends it."""

    def __init__(self, scope: Scope, send: Send) -> None:
        self._scope = scope
        self._send = send
        self._start: Message = {}
        self._body = bytearray()
        self.streaming = False

    async def send(self, message: Message) -> None:
        if self.streaming:
            await self._send(message)
        elif message["type"] == "http.response.start":
            self._start = message
            headers = {name.lower(): value for name, value in message["headers"]}
            content_type = headers.get(b"content-type", b"")
            self.streaming = content_type.startswith(b"text/event-stream")
            if self.streaming:
                await self._send(message)
        elif message["type"] == "http.response.body":
            self._body += message.get("body", b"")
            if not message.get("more_body", False):
                await self._sign_and_send()
        else:
            await self._send(message)

    async def _sign_and_send(self) -> None:
        status: int = self._start["status"]
        full_body = bytes(self._body)
        # The signature must cover what the client receives, and HTTP sends no body in these cases.
        body = b"" if self._scope["method"] == "HEAD" or status in _NO_BODY else full_body
        key = await _choose_key(self._scope, body)
        timestamp = str(time.time_ns() // 1_000_000)
        headers: list[Any] = [
            (name, value) for name, value in self._start["headers"] if name.lower() != b"content-length"
        ]
        if status not in _NO_BODY:
            headers.append((b"content-length", str(len(full_body)).encode()))
        headers.append((b"biz-timestamp", timestamp.encode()))
        headers.append((b"biz-resp-signature", sign_response(key, body, timestamp).encode()))
        await self._send({**self._start, "headers": headers})
        await self._send({"type": "http.response.body", "body": body, "more_body": False})

"""Middleware that signs every response under /v2, including Django's own error responses
(docs/reference/rest-api.md).

It is ASGI middleware outside Django, so that no response can bypass it. An event stream (text/event-stream)
is exempt, because each of its events carries its own signature.
"""

import logging
import time
import uuid
from functools import lru_cache
from typing import Any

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
from vaults.api.signatures import sign_response

logger = logging.getLogger("quorate.api")

SIGNED_PREFIX = "/v2"
_NO_BODY = (204, 304)


def signing_key() -> SigningKey:
    """Return the coordinator's current response signing key, from the settings."""
    return _key_from_seed(app_settings.RESPONSE_SIGNING_KEY)


def public_key() -> str:
    """Return the public key, in hex, with which clients verify responses."""
    return bytes(signing_key().verify_key).hex()


def next_public_key() -> str:
    """Return the next public key, in hex, during a key rotation, or "" if no rotation is in progress."""
    seed = app_settings.NEXT_RESPONSE_SIGNING_KEY
    return bytes(_key_from_seed(seed).verify_key).hex() if seed else ""


def signing_key_for_client(client_key: str) -> SigningKey:
    """Return the next signing key if the client has already switched to it, and otherwise the current key.

    `client_key` is the public key that the client verifies with (`ApiKey.response_key`).
    """
    has_switched = client_key and client_key == next_public_key()
    return _key_from_seed(app_settings.NEXT_RESPONSE_SIGNING_KEY) if has_switched else signing_key()


async def _signing_key_for_request(scope: Scope) -> SigningKey:
    """Return the signing key whose public key the request's client verifies with."""
    if not next_public_key():
        return signing_key()
    # The import is local because a standalone relay signs nothing and does not have this table.
    from vaults.models import ApiKey

    api_public_key = next((value for name, value in scope["headers"] if name == b"biz-api-key"), b"")
    keys = ApiKey.objects.filter(public_key=api_public_key.decode("latin-1").lower())
    response_keys = keys.values_list("response_key", flat=True)
    return signing_key_for_client(await run_in_thread(lambda: response_keys.first() or ""))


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
        key = await _signing_key_for_request(scope)
        sender = _SigningSender(scope["method"], send, key)
        try:
            await self._app(scope, receive, sender.send)
        except Exception as error:
            if sender.streaming:
                raise
            error_id = uuid.uuid4().hex
            # The client controls the path, so ascii() escapes it to prevent forged log lines.
            path = ascii(scope["path"])
            logger.exception("%s %s %s: %s", error_id, scope["method"], path, type(error).__name__)
            sender = _SigningSender(scope["method"], send, key)
            message = "An internal error occurred. Search the coordinator's log for the error_id."
            for part in json_messages(500, error_body(2000, message, error_id)):
                await sender.send(part)


class _SigningSender:
    """A wrapper of ASGI's `send` that buffers a response until it is complete, then signs and sends it."""

    def __init__(self, method: str, send: Send, key: SigningKey) -> None:
        self._method = method
        self._key = key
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
        body = b"" if self._method == "HEAD" or status in _NO_BODY else full_body
        timestamp = str(time.time_ns() // 1_000_000)
        headers: list[Any] = [
            (name, value) for name, value in self._start["headers"] if name.lower() != b"content-length"
        ]
        if status not in _NO_BODY:
            headers.append((b"content-length", str(len(full_body)).encode()))
        headers.append((b"biz-timestamp", timestamp.encode()))
        headers.append((b"biz-resp-signature", sign_response(self._key, body, timestamp).encode()))
        await self._send({**self._start, "headers": headers})
        await self._send({"type": "http.response.body", "body": body, "more_body": False})

"""Relay for confirmation codes that holders type into the console for their nodes (R33).

A code is held only in Redis or in process memory, expires after a minute, and is delivered once.
"""

import json
import threading
import time
from typing import Any

import redis
from redis.exceptions import RedisError

from foundation.app_settings import app_settings
from foundation.runtime import pubsub
from foundation.runtime.redis_client import redis_client
from vaults.errors import ErrorCode, ServiceError
from vaults.models import Node
from wire.votes.passkey_approval import PasskeyApproval

_TTL_S = 60
_PREFIX = "quorate:code:"
_SOCKET_TIMEOUT_S = 1.0
_lock = threading.Lock()
# This replaces Redis when the coordinator is a single process. It maps node ids to an expiry time and a JSON
# text.
_local_codes: dict[str, tuple[float, str]] = {}


def relay_code(node: Node, digest: str, code: str, vote: PasskeyApproval | None = None) -> None:
    """Store a code for the node's next sync request, replacing any earlier code, and wake the node.

    `vote` is a passkey vote that only the node can verify. Raises ServiceError 2000 if Redis is unavailable.
    """
    payload = json.dumps({"digest": digest, "code": code, "vote": vote.to_json() if vote else None})
    if app_settings.WAKEUPS == "redis":
        try:
            _get_redis().set(f"{_PREFIX}{node.pk}", payload, ex=_TTL_S)
        except RedisError:
            # The original exception is dropped, because its traceback would contain the code.
            raise ServiceError(
                ErrorCode.INTERNAL, "The confirmation code could not be forwarded to your node. Try again."
            ) from None
    else:
        with _lock:
            _local_codes[node.pk] = time.monotonic() + _TTL_S, payload
    pubsub.notify([node.pk])


def pop_code(node: Node) -> dict[str, Any] | None:
    """Remove and return the digest, code and vote that wait for the node, or None if there are none."""
    if app_settings.WAKEUPS == "redis":
        try:
            payload = _get_redis().getdel(f"{_PREFIX}{node.pk}")
        except RedisError:
            return None
    else:
        with _lock:
            until, payload = _local_codes.pop(node.pk, (0.0, ""))
        payload = payload if time.monotonic() < until else ""
    return json.loads(payload) if payload else None


def _get_redis() -> redis.Redis:
    return redis_client(app_settings.REDIS_URL, _SOCKET_TIMEOUT_S)

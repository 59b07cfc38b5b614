"""Verification of webhook deliveries (docs/api/webhooks.md)."""

import hmac
import json
import re
import time
from base64 import b64decode
from collections.abc import Mapping

from nacl.exceptions import BadSignatureError
from nacl.signing import VerifyKey

from .errors import NotVerified
from .responses import ResponseBody

_TOLERANCE_S = 300
_KEY = re.compile(r"(whpk|whsec)_([A-Za-z0-9+/]{43}=)")


def verify_webhook(body: bytes, headers: Mapping[str, str], key: str) -> ResponseBody:
    """Return the event in a delivery. Raises `NotVerified` unless it was signed within five minutes.

    `body` must be the exact bytes that arrived. `key` is the endpoint's `public_key` or its `secret`. An
    event can arrive more than once.
    """
    parts = _KEY.fullmatch(key)
    if parts is None:
        raise ValueError("key must be the webhook endpoint's public_key (whpk_...) or secret (whsec_...)")
    values = {name.lower(): value for name, value in headers.items()}
    id, timestamp, signatures = (
        values.get(f"webhook-{name}", "") for name in ("id", "timestamp", "signature")
    )
    message = f"{id}.{timestamp}.".encode(errors="replace") + body
    if not any(_is_valid(each, message, parts[1], b64decode(parts[2])) for each in signatures.split()):
        raise NotVerified("The webhook has no valid signature.", "Check the key, and pass the unparsed body.")
    if not timestamp.isdecimal() or abs(time.time() - int(timestamp)) > _TOLERANCE_S:
        raise NotVerified("The webhook's timestamp is over five minutes off.", "Check this machine's clock.")
    event: ResponseBody = json.loads(body)
    return event


def _is_valid(entry: str, message: bytes, kind: str, key: bytes) -> bool:
    """Verify one signature. The key decides the algorithm, so a public key never acts as an HMAC secret."""
    version, _, encoded = entry.partition(",")
    try:
        signature = b64decode(encoded, validate=True)
        if kind == "whsec":
            return version == "v1" and hmac.compare_digest(signature, hmac.digest(key, message, "sha256"))
        return version == "v1a" and VerifyKey(key).verify(message, signature) == message
    except ValueError, BadSignatureError:
        return False

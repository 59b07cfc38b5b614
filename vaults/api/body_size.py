"""The request bodies that may exceed MAX_API_BODY_BYTES: an address book, a PSBT, a batch or rates."""

import re

from wire.codec.canonical_json import Json
from wire.intents.intent import POLICY_CHANGE

_LARGE_PATH = re.compile(r"/v2/(?:vaults/[^/]+/(?:policy|requests|transfers/batch)|rates)$")


def takes_large_bodies(path: str) -> bool:
    """Return whether the route with this path can take an address book, a PSBT, a batch or rates."""
    return _LARGE_PATH.search(path) is not None


def may_be_large(path: str, body: Json) -> bool:
    """Return whether a parsed request body has an address book, a PSBT to sign, a batch or rates."""
    if not takes_large_bodies(path) or not isinstance(body, dict):
        return False
    if path.endswith("/policy"):
        return "book" in body
    if path.endswith("/rates"):
        return "rates" in body
    if path.endswith("/batch"):
        # The rows' descriptions alone can exceed the lower limit, because JSON escapes non-ASCII text.
        return "transfers" in body
    match body:
        case {"type": "Sign", "sign": {"payloads": [{"as": "psbt"}, *_]}}:
            return True
    return (
        body.get("type") == POLICY_CHANGE
        and isinstance(body.get("policy"), dict)
        and "book" in body["policy"]
    )

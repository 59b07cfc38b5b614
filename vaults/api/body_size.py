"""The request bodies that may exceed MAX_API_BODY_BYTES, because they contain an address book."""

import re

from wire.codec.canonical_json import Json
from wire.intents.intent import POLICY_CHANGE

_POLICY_PATH = re.compile(r"/v2/vaults/[^/]+/(?:policy|requests)$")


def may_have_address_book(path: str) -> bool:
    """Return whether the route with this path can set or change a vault policy."""
    return _POLICY_PATH.search(path) is not None


def has_address_book(path: str, body: Json) -> bool:
    """Return whether a parsed request body sets or changes an address book."""
    if not may_have_address_book(path) or not isinstance(body, dict):
        return False
    if path.endswith("/policy"):
        return "book" in body
    return (
        body.get("type") == POLICY_CHANGE
        and isinstance(body.get("policy"), dict)
        and "book" in body["policy"]
    )

"""Decoder for Cosmos transactions in SIGN_MODE_LEGACY_AMINO_JSON, whose signed bytes look like a text."""

import json
import re
from collections.abc import Iterator
from typing import Any

from chains.decoders import cosmos
from chains.decoders.effects import NETWORK, Effect, Pay, Text, Unknown, Unreadable

# An ADR-036 login message has no chain id, so no chain executes it. Its keys are sorted, so it always begins
# with these fields.
_OFF_CHAIN = '{"account_number":"0","chain_id":"","fee":'
_DOCUMENT = {"account_number", "chain_id", "fee", "memo", "msgs", "sequence"}
# Go's JSON encoder escapes these characters.
_ESCAPED = re.compile("[<>&]")


def is_transaction(text: str) -> bool:
    """Return whether a chain might accept the text as a transaction.

    The check does not parse the text, because a message that is nested too deeply for Python's parser is
    still a transaction.
    """
    has_members = all(f'"{name}"' in text for name in ("account_number", "chain_id"))
    return has_members and text.lstrip().startswith("{") and not text.startswith(_OFF_CHAIN)


def effects(text: str) -> tuple[Effect, ...]:
    """Return the payments, the memo and the fees. Anything but canonical `MsgSend` messages is unknown."""
    try:
        return tuple(_effects(text))
    except (ValueError, RecursionError):
        return Unknown("a Cosmos transaction in amino JSON that is not a plain payment"), Text(text)


def _effects(text: str) -> Iterator[Effect]:
    document = json.loads(text)
    canonical = json.dumps(document, separators=(",", ":"), sort_keys=True, ensure_ascii=False)
    if _ESCAPED.sub(lambda match: f"\\u{ord(match[0]):04x}", canonical) != text:
        raise Unreadable("amino JSON in a non-canonical form")
    document.pop("timeout_height", None)
    chain = cosmos.chain_name(_string(_object(document, _DOCUMENT)["chain_id"]))
    payments = [each for message in _list(document["msgs"]) for each in _payments(chain, message)]
    if not payments:
        raise Unreadable("a payment of nothing")
    yield from payments
    yield from cosmos.memo(_string(document["memo"]))
    for coin in _list(_object(document["fee"], {"amount", "gas"})["amount"]):
        yield _pay(chain, coin, NETWORK, payments[0].payer)


def _payments(chain: str, message: Any) -> list[Pay]:
    if _object(message, {"type", "value"})["type"] != "cosmos-sdk/MsgSend":
        raise Unreadable("a message other than MsgSend")
    send = _object(message["value"], {"amount", "from_address", "to_address"})
    payer, recipient = (cosmos.account(_string(send[name])) for name in ("from_address", "to_address"))
    if not _list(send["amount"]):
        raise Unreadable("a payment of nothing")
    return [_pay(chain, coin, recipient, payer) for coin in send["amount"]]


def _pay(chain: str, coin: Any, recipient: str, payer: str) -> Pay:
    parts = _object(coin, {"amount", "denom"})
    return cosmos.payment(chain, _string(parts["denom"]), _string(parts["amount"]), recipient, payer)


def _object(value: Any, names: set[str]) -> dict[str, Any]:
    if not isinstance(value, dict) or value.keys() != names:
        raise Unreadable("an object with other members")
    return value


def _list(value: Any) -> list[Any]:
    if not isinstance(value, list):
        raise Unreadable("something else where a list belongs")
    return value


def _string(value: Any) -> bytes:
    if not isinstance(value, str):
        raise Unreadable("something else where a string belongs")
    return value.encode()

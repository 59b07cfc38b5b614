"""Decoder for Cosmos transactions in SIGN_MODE_LEGACY_AMINO_JSON, whose signed bytes look like a text."""

import json
import re
from collections.abc import Callable, Mapping, Set
from contextlib import suppress
from typing import Any

from chains.decoders import cosmos_messages
from chains.decoders.cosmos_messages import Coin, DecodedMessage, FieldKind
from chains.decoders.effects import DecodeError, Effect, TextEffect, UnknownEffect

# An ADR-036 login message has no chain id, so no chain executes it. Its keys are sorted, so it always begins
# with these fields.
_OFF_CHAIN = '{"account_number":"0","chain_id":"","fee":'
_DOCUMENT = {"account_number", "chain_id", "fee", "memo", "msgs", "sequence"}
_TYPES = {each.amino_name: each for each in cosmos_messages.MESSAGE_TYPES}
# Amino leaves these fields of a message out if they are empty.
_OMITTED_FIELDS = {"memo": "", "timeout_timestamp": "0"}
# Go's JSON encoder escapes these characters.
_ESCAPED = re.compile("[<>&]")
# The keys are sorted, so only the timeout can follow the sequence.
_SEQUENCE = re.compile(rb',"sequence":"([0-9]{1,20})"(?:,"timeout_height":"[0-9]+")?}\Z')
# The depth at which Python's parser gives up depends on the thread's stack, but all nodes must decode alike.
_MAX_DEPTH = 100


def is_transaction(text: str) -> bool:
    """Return whether a chain might accept the text as a transaction.

    The check does not parse the text, because a message that is nested too deeply for Python's parser is
    still a transaction.
    """
    has_members = all(f'"{name}"' in text for name in ("account_number", "chain_id"))
    return has_members and text.lstrip().startswith("{") and not text.startswith(_OFF_CHAIN)


def decode_effects(text: str) -> tuple[Effect, ...]:
    """Return the effects, with the fees last. A document that is not canonical is unknown as a whole."""
    try:
        return _decode_document(text)
    except ValueError, RecursionError:
        return UnknownEffect("a Cosmos transaction in amino JSON that is malformed"), TextEffect(text)


def find_sequence(message: bytes) -> int | None:
    """Return the nonce of a transaction that `decode_effects` has decoded, or None if it is not a number."""
    match = _SEQUENCE.search(message)
    return int(match[1]) if match else None


def _decode_document(text: str) -> tuple[Effect, ...]:
    document = json.loads(text)
    _check_depth(document)
    canonical = json.dumps(document, separators=(",", ":"), sort_keys=True, ensure_ascii=False)
    if _ESCAPED.sub(lambda match: f"\\u{ord(match[0]):04x}", canonical) != text:
        raise DecodeError("the amino JSON is not in canonical form")
    _expect_object(document, _DOCUMENT, {"timeout_height"})
    chain = cosmos_messages.chain_name(_expect_string(document["chain_id"]))
    messages = [_decode_message(chain, message) for message in _expect_list(document["msgs"])]
    fee = _expect_object(document["fee"], {"amount", "gas"}, {"granter", "payer"})
    granter, payer = (_expect_string(fee.get(name, "")) for name in ("granter", "payer"))
    memo, coins = _expect_string(document["memo"]), _parse_coins(fee["amount"])
    effects = cosmos_messages.combine_effects(chain, messages, memo, coins, granter or payer)
    # Approvers can read an unknown message in the document itself.
    is_decoded = not any(isinstance(effect, UnknownEffect) for effect in effects)
    return effects if is_decoded else (*effects, TextEffect(text))


def _decode_message(chain: str, message: Any) -> DecodedMessage:
    name = _expect_string(_expect_object(message, {"type", "value"})["type"])
    if known := _TYPES.get(name):
        optional = known.fields.keys() & _OMITTED_FIELDS.keys()
        with suppress(DecodeError):
            values = _OMITTED_FIELDS | _expect_object(
                message["value"], known.fields.keys() - optional, optional
            )
            fields = {field: _FIELD_PARSERS[kind](values[field]) for field, kind in known.fields.items()}
            return known.decode(chain, fields)
    return cosmos_messages.unknown_message(chain, name)


def _parse_coin(value: Any) -> Coin:
    coin = _expect_object(value, {"amount", "denom"})
    return _expect_string(coin["denom"]), _expect_string(coin["amount"])


def _parse_coins(value: Any) -> list[Coin]:
    return list(map(_parse_coin, _expect_list(value)))


def _expect_object(value: Any, required: Set[str], optional: Set[str] = frozenset()) -> dict[str, Any]:
    if not isinstance(value, dict) or value.keys() - optional != required:
        raise DecodeError("a JSON object does not have the expected members")
    return value


def _expect_list(value: Any) -> list[Any]:
    if not isinstance(value, list):
        raise DecodeError("a JSON value must be a list")
    return value


def _check_depth(document: Any) -> None:
    level = [document]
    for _ in range(_MAX_DEPTH):
        containers = (each for each in level if isinstance(each, dict | list))
        level = [x for each in containers for x in (each.values() if isinstance(each, dict) else each)]
    if level:
        raise DecodeError("the amino JSON is nested too deeply")


def _expect_string(value: Any) -> bytes:
    if not isinstance(value, str):
        raise DecodeError("a JSON value must be a string")
    return value.encode()


_FIELD_PARSERS: Mapping[FieldKind, Callable[[Any], Any]] = {
    FieldKind.TEXT: _expect_string,
    FieldKind.COIN: _parse_coin,
    FieldKind.COINS: _parse_coins,
    FieldKind.HEIGHT: lambda height: _expect_object(height, set(), {"revision_number", "revision_height"}),
    FieldKind.TIME: _expect_string,
}

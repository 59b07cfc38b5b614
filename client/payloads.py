"""What a vault is asked to sign, as the API takes it."""

import json
import re
from base64 import b64encode
from collections.abc import Mapping
from typing import Any, TypedDict

from .ethereum_transaction import unsigned

# The first of each chain: a vault's usual address.
_ETHEREUM, _SOLANA = "m/44/60/0/0/0", "m/44/501/0"

# Neither Base64 nor hex.
_NO_TEXT = re.compile(rb"[^0-9A-Za-z+/=]")


class Wanted(TypedDict, total=False):
    """One of the first five, or a list of such: what they pay or say is approved together.

    evm: an unsigned transaction of Ethereum and chains like it, in bytes or hex, or its fields as web3.py has
    them; typed: typed data (EIP-712), as `eth_signTypedData_v4` takes it; text: to be signed as
    `personal_sign` does; solana: an unsigned transaction's message, bytes or hex; psbt: a payment in
    bitcoins, as a wallet saved it: bytes, Base64 or hex.

    path: of the key, where it is not the first address's; scheme: another than the usual one; group: id of
    the group that shall sign, where several could; note: for those who approve; idempotency_key: the request
    that it was given with before is the same one. It is also sent as `external_id`, for which nodes with
    `requesters` in their rules sign only one payment, however much later it is asked for again.
    """

    evm: Any
    typed: Any
    text: Any
    solana: Any
    psbt: Any
    path: str
    scheme: str
    group: str
    note: str
    idempotency_key: str


def sign_request(wanted: Wanted) -> dict[str, Any]:
    """The body that asks for it. Raises TypeError where it is not one thing."""
    kinds = [name for name in _KINDS if name in wanted]
    if len(kinds) != 1:
        raise TypeError(f"name one of {', '.join(_KINDS)}")
    (kind,) = kinds
    shown, scheme, path, data, more = _KINDS[kind]
    value = wanted[kind]  # type: ignore[literal-required]
    payloads = [{"as": shown, "data": data(each)} for each in (value if isinstance(value, list) else [value])]
    if path := wanted.get("path", path):
        payloads = [{**each, "path": path} for each in payloads]
    body = {
        "type": "Sign",
        "sign": {"scheme": wanted.get("scheme", scheme), "payloads": payloads, **more},
        "description": wanted.get("note", ""),
    }
    return body | ({"target_group_id": wanted["group"]} if "group" in wanted else {})


def erase_request(group_id: str, description: str) -> dict[str, Any]:
    """Return the body of an Erase request."""
    return {"type": "Erase", "target_group_id": group_id, "description": description}


def _evm(value: Any) -> str:
    return unsigned(value).hex() if isinstance(value, Mapping) else _hex(value)


def _typed(value: Any) -> str:
    return json.dumps(value) if isinstance(value, Mapping) else str(value)


def _text(value: Any) -> str:
    """EIP-191."""
    text = value.encode() if isinstance(value, str) else bytes(value)
    return (b"\x19Ethereum Signed Message:\n%d" % len(text) + text).hex()


def _psbt(value: Any) -> str:
    if isinstance(value, str) or bytes(value).startswith(b"psbt\xff"):
        return value if isinstance(value, str) else b64encode(value).decode()
    # A file with its text, in whatever encoding.
    return _NO_TEXT.sub(b"", bytes(value)).decode()


def _hex(value: Any) -> str:
    return value if isinstance(value, str) else bytes(value).hex()


# Name: the API's name, the usual scheme and path, how it is written, and what stands beside the payloads.
_KINDS: Mapping[str, Any] = {
    "evm": ("evm", "ecdsa", _ETHEREUM, _evm, {}),
    "typed": ("evm-typed", "ecdsa", _ETHEREUM, _typed, {}),
    "text": ("raw", "ecdsa", _ETHEREUM, _text, {"hash": "keccak256"}),
    "solana": ("solana", "ed25519", _SOLANA, _hex, {}),
    # The site sees which scheme its coins need.
    "psbt": ("psbt", None, "", _psbt, {}),
}

"""Builders for the JSON bodies of Sign and Erase requests."""

import json
from base64 import b64encode
from collections.abc import Mapping
from typing import Any, TypedDict

from .errors import QuorateError
from .ethereum_transaction import unsigned

# The path of each chain's first address, which is the vault's default address.
_ETHEREUM, _SOLANA = "m/44/60/0/0/0", "m/44/501/0"


class SignParams(TypedDict, total=False):
    """The keyword arguments of `Vault.sign` and `Vault.signed`.

    Give exactly one of these payload arguments. Its value may be a list, whose entries are approved together.

    * `evm` is an unsigned EVM transaction as bytes, as hex or as a web3.py dict.
    * `typed` is EIP-712 typed data, as `eth_signTypedData_v4` takes it.
    * `user_operation` is an ERC-4337 user operation, as a dict with `chainId`, `entryPoint` and
      `userOperation`. Numbers and bytes may be Python values or hex.
    * `text` is signed as `personal_sign` does.
    * `solana` is the message of an unsigned Solana transaction, as bytes or hex.
    * `psbt` is a Bitcoin payment as a wallet saved it: bytes, Base64 or hex.

    The other arguments are optional.

    * `path` is the key's derivation path. The default is the path of the first address.
    * `scheme` overrides the payload type's default signature scheme.
    * `group` is the id of the group that must sign, if several could.
    * `note` is shown to the approvers.
    * `idempotency_key` makes a repeated submission return the original request. It is also sent as
      `external_id`. Nodes with `requesters` in their rules sign only one payment for each `external_id`,
      however much later it is submitted again.
    """

    evm: Any
    typed: Any
    user_operation: Any
    text: Any
    solana: Any
    psbt: Any
    path: str
    scheme: str
    group: str
    note: str
    idempotency_key: str


def sign_request(wanted: SignParams) -> dict[str, Any]:
    """Return the body of a Sign request. Raises `TypeError` unless exactly one payload argument is given."""
    kinds = [name for name in _KINDS if name in wanted]
    if len(kinds) != 1:
        raise TypeError(f"pass exactly one of these arguments: {', '.join(_KINDS)}")
    (kind,) = kinds
    api_name, scheme, path, encode, extra_fields = _KINDS[kind]
    value = wanted[kind]  # type: ignore[literal-required]
    payloads = [
        {"as": api_name, "data": encode(entry)} for entry in (value if isinstance(value, list) else [value])
    ]
    if path := wanted.get("path", path):
        payloads = [{**entry, "path": path} for entry in payloads]
    body = {
        "type": "Sign",
        "sign": {"scheme": wanted.get("scheme", scheme), "payloads": payloads, **extra_fields},
        "description": wanted.get("note", ""),
    }
    return body | ({"target_group_id": wanted["group"]} if "group" in wanted else {})


def key_gen_request(group_id: str, history: str, description: str) -> dict[str, Any]:
    """Return the body of a KeyGen request."""
    body = {"type": "KeyGen", "target_group_id": group_id, "description": description}
    return body | ({"history": history} if history else {})


def erase_request(group_id: str, description: str) -> dict[str, Any]:
    """Return the body of an Erase request."""
    return {"type": "Erase", "target_group_id": group_id, "description": description}


def _encode_evm(value: Any) -> str:
    return unsigned(value).hex() if isinstance(value, Mapping) else _to_hex(value)


def _encode_typed_data(value: Any) -> str:
    return json.dumps(value) if isinstance(value, Mapping) else str(value)


def _encode_user_operation(value: Any) -> str:
    if not isinstance(value, Mapping):
        return str(value)
    return json.dumps(value, default=lambda each: f"0x{bytes(memoryview(each)).hex()}")


def _encode_text(value: Any) -> str:
    """Return a text with the EIP-191 prefix for personal messages, in hex."""
    text = value.encode() if isinstance(value, str) else bytes(value)
    return (b"\x19Ethereum Signed Message:\n%d" % len(text) + text).hex()


def _encode_psbt(value: Any) -> str:
    """Return a PSBT as text: Base64 for a binary PSBT, otherwise the Base64 or hex that was given."""
    if isinstance(value, str) or bytes(value).startswith(b"psbt\xff"):
        return value if isinstance(value, str) else b64encode(value).decode()
    try:
        return "".join(bytes(value).decode("utf-8-sig").split()).strip("\"'")
    except UnicodeDecodeError:
        raise QuorateError("The PSBT is not binary or UTF-8 text.", "Save Base64 or hex as UTF-8.") from None


def _to_hex(value: Any) -> str:
    return value if isinstance(value, str) else bytes(value).hex()


# For each payload argument, this gives the API's name for it, the default scheme, the default path, the
# encoder, and extra fields for the `sign` object.
_KINDS: Mapping[str, Any] = {
    "evm": ("evm", "ecdsa", _ETHEREUM, _encode_evm, {}),
    "typed": ("evm-typed", "ecdsa", _ETHEREUM, _encode_typed_data, {}),
    "user_operation": ("evm-userop", "ecdsa", _ETHEREUM, _encode_user_operation, {}),
    "text": ("raw", "ecdsa", _ETHEREUM, _encode_text, {"hash": "keccak256"}),
    "solana": ("solana", "ed25519", _SOLANA, _to_hex, {}),
    # The coordinator chooses the scheme that the PSBT's inputs need.
    "psbt": ("psbt", None, "", _encode_psbt, {}),
}

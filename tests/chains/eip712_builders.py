"""Builders for EIP-712 typed data, as wallets are asked to sign it."""

import json
from typing import Any

from chains.decoders.effects import UNLIMITED
from tests.chains.evm_builders import PAYEE_TEXT, USDC_TEXT

PERMIT = [
    {"name": "owner", "type": "address"},
    {"name": "spender", "type": "address"},
    {"name": "value", "type": "uint256"},
    {"name": "nonce", "type": "uint256"},
    {"name": "deadline", "type": "uint256"},
]
OWNER_TEXT = "0x1111111111111111111111111111111111111111"
PERMIT2 = "0x000000000022D473030F116dDEE9F6B43aC78BA3"


def typed_document(
    type: str, fields: list[dict[str, str]], message: dict[str, Any], **changes: Any
) -> dict[str, Any]:
    """Return a typed data document for the USDC contract. `changes` override members of the document."""
    domain = {"name": "USD Coin", "version": "2", "chainId": 1, "verifyingContract": USDC_TEXT}
    document = {"types": {type: fields}, "domain": domain, "primaryType": type, "message": message}
    return document | changes


def permit(**changes: Any) -> dict[str, Any]:
    """Return an ERC-2612 permit for 12,500 USDC. `changes` override values of its message."""
    values = {"value": 12_500_000_000, "nonce": 0, "deadline": 1_800_000_000}
    return typed_document("Permit", PERMIT, {"owner": OWNER_TEXT, "spender": PAYEE_TEXT} | values | changes)


SAFE = {
    "to": "address",
    "value": "uint256",
    "data": "bytes",
    "operation": "uint8",
    "safeTxGas": "uint256",
    "baseGas": "uint256",
    "gasPrice": "uint256",
    "gasToken": "address",
    "refundReceiver": "address",
    "nonce": "uint256",
}


def safe_transaction(to: str, content: bytes = b"", operation: int = 0, **changes: Any) -> dict[str, Any]:
    """Return a Safe transaction. `changes` override values of its message."""
    nobody = "0x" + "00" * 20
    values: dict[str, Any] = dict.fromkeys(SAFE, 0) | {"gasToken": nobody, "refundReceiver": nobody}
    values |= {"to": to, "data": f"0x{content.hex()}", "operation": operation}
    fields = [{"name": name, "type": type} for name, type in SAFE.items()]
    domain = {"chainId": 1, "verifyingContract": OWNER_TEXT}
    return typed_document("SafeTx", fields, values | changes, domain=domain)


def safe_message(content: bytes) -> dict[str, Any]:
    """Return a message that is signed in the name of the same Safe."""
    domain = {"chainId": 1, "verifyingContract": OWNER_TEXT}
    message = {"message": f"0x{content.hex()}"}
    return typed_document("SafeMessage", [{"name": "message", "type": "bytes"}], message, domain=domain)


# A document with every kind of value.
UNSAFE_TEXT = 'a\u202eb\n"\u3164'
EVERYTHING = typed_document(
    "All",
    [
        {"name": "permits", "type": "Permit[1]"},
        {"name": "sizes", "type": "int8[][]"},
        {"name": "said", "type": "string"},
        {"name": "mark", "type": "bytes4"},
        {"name": "data", "type": "bytes"},
        {"name": "done", "type": "bool"},
    ],
    {
        "permits": [permit(value="0xff")["message"]],
        "sizes": [[], [1, "-2"]],
        "said": UNSAFE_TEXT,
        "mark": "0x01020304",
        "data": "0x",
        "done": True,
    },
)
EVERYTHING["types"]["Permit"] = PERMIT


def encode_document(document: dict[str, Any]) -> bytes:
    """Serialize the document as a payload contains it."""
    return json.dumps(document).encode()


def permit2(amount: int, expiration: int, **changes: Any) -> dict[str, Any]:
    """Of Permit2, for one token; changes: of the document."""
    details = [
        {"name": "token", "type": "address"},
        {"name": "amount", "type": "uint160"},
        {"name": "expiration", "type": "uint48"},
        {"name": "nonce", "type": "uint48"},
    ]
    single = [
        {"name": "details", "type": "PermitDetails"},
        {"name": "spender", "type": "address"},
        {"name": "sigDeadline", "type": "uint256"},
    ]
    value = {"token": USDC_TEXT, "amount": amount, "expiration": expiration, "nonce": 0}
    return {
        "types": {"PermitDetails": details, "PermitSingle": single},
        "domain": {"name": "Permit2", "chainId": 1, "verifyingContract": PERMIT2},
        "primaryType": "PermitSingle",
        "message": {"details": value, "spender": PAYEE_TEXT, "sigDeadline": UNLIMITED},
    } | changes

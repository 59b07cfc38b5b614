"""What the signature of a transaction allows to leave its sender. A provider cannot forge that."""

from collections.abc import Iterator
from contextlib import suppress
from typing import Any, NamedTuple

from coincurve import PublicKey

from chains.addresses import evm_account
from chains.decoders import rlp
from chains.decoders.ethereum import ACCESS_LIST, LEGACY, EvmTransaction
from mpc.message_hash import hash_message
from mpc.signing import Signature

_TRANSFER, _TRANSFER_SIZE = bytes.fromhex("a9059cbb"), 68
_AUTHORIZATION_PREFIX = b"\5"
_MALFORMED = (ArithmeticError, AttributeError, LookupError, TypeError, ValueError)


class SignedTerms(NamedTuple):
    """A transaction's terms. `token_amount` is 0 unless it is an ERC-20 `transfer`."""

    nonce: int
    gas: int
    max_price: int
    max_tip: int
    token_amount: int


def verify_terms(fields: Any, chain_id: int) -> SignedTerms | None:
    """Return the terms of a transaction in JSON-RPC's format, or None unless its sender has signed it.

    A type that only one network has cannot be verified.
    """
    try:
        transaction, signature = _parse(fields)
        digest = hash_message("keccak256", transaction.encode())
        key = PublicKey.from_signature_and_message(signature, digest, hasher=None).format()
        raw = transaction.signed(Signature(signature[:64], key, signature[64]))
        is_genuine = (
            evm_account(key) == _bytes(fields["from"])
            and hash_message("keccak256", raw) == _bytes(fields["hash"])
            and transaction.chain_id in (None, chain_id)
        )
    except _MALFORMED:
        return None
    call = transaction.data[:_TRANSFER_SIZE]
    amount = int.from_bytes(call[-32:]) if call.startswith(_TRANSFER) and len(call) == _TRANSFER_SIZE else 0
    tip = transaction.gas_price if transaction.type in (LEGACY, ACCESS_LIST) else transaction.tip
    return (
        SignedTerms(transaction.nonce, transaction.gas, transaction.gas_price, tip, amount)
        if is_genuine
        else None
    )


def list_authorities(fields: Any, chain_id: int) -> Iterator[tuple[str, int]]:
    """Yield each address whose delegation a transaction may set or end (EIP-7702), with the signed nonce."""
    entries = fields.get("authorizationList")
    for entry in entries if isinstance(entries, list) else ():
        with suppress(*_MALFORMED):
            *signed, parity, r, s = _parse_authorization(entry)
            if int.from_bytes(signed[0]) in (0, chain_id):
                digest = hash_message("keccak256", _AUTHORIZATION_PREFIX + rlp.encode(tuple(signed)))
                signature = r.rjust(32, b"\0") + s.rjust(32, b"\0") + parity.rjust(1, b"\0")
                key = PublicKey.from_signature_and_message(signature, digest, hasher=None)
                yield f"0x{evm_account(key.format()).hex()}", int.from_bytes(signed[2])


def _parse(fields: Any) -> tuple[EvmTransaction, bytes]:
    """Return the unsigned transaction, and r, s and the recovery id."""

    def number(name: str) -> int:
        return int(fields.get(name) or "0x0", 16)

    chain_id: int | None
    if number("type") != LEGACY:
        chain_id, parity = number("chainId"), number("yParity" if fields.get("yParity") else "v")
    else:
        # The value of v is defined in EIP-155 and in the Yellow Paper.
        chain_id, parity = divmod(number("v") - 35, 2) if number("v") >= 35 else (None, number("v") - 27)
    transaction = EvmTransaction(
        type=number("type"),
        nonce=number("nonce"),
        gas_price=number("maxFeePerGas") or number("gasPrice"),
        gas=number("gas"),
        to=_bytes(fields.get("to") or "0x"),
        value=number("value"),
        data=_bytes(fields["input"]),
        chain_id=chain_id,
        tip=number("maxPriorityFeePerGas"),
        access_list=tuple(
            (_bytes(each["address"]), tuple(map(_bytes, each["storageKeys"])))
            for each in fields.get("accessList") or ()
        ),
        blob_price=number("maxFeePerBlobGas"),
        blobs=tuple(map(_bytes, fields.get("blobVersionedHashes") or ())),
        authorizations=tuple(map(_parse_authorization, fields.get("authorizationList") or ())),
    )
    return transaction, number("r").to_bytes(32) + number("s").to_bytes(32) + bytes([parity])


def _parse_authorization(fields: Any) -> tuple[bytes, ...]:
    names = "chainId", "nonce", "yParity", "r", "s"
    chain_id, *rest = (rlp.encode_integer(int(fields[name], 16)) for name in names)
    return chain_id, _bytes(fields["address"]), *rest


def _bytes(text: str) -> bytes:
    return bytes.fromhex(text[2:])

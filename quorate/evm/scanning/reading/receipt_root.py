"""The comparison of a block's receipts with the root in its header (Yellow Paper, 4.4.1 and appendix D)."""

from collections.abc import Mapping, Sequence
from os.path import commonprefix
from typing import Any, NamedTuple

from chains.decoders import rlp
from mpc.message_hash import hash_message
from quorate.evm.provider import parse_quantity

_HASH_SIZE, _BLOOM_SIZE = 32, 256
# On the OP Stack, the root covers these fields of a deposit transaction since the Canyon upgrade.
_DEPOSIT_FIELDS = ("depositNonce", "depositReceiptVersion")


class EncodedReceipt(NamedTuple):
    """A receipt as the root covers it. The root has `gas_used` only as the growth of `cumulative_gas`."""

    data: bytes
    gas_used: int
    cumulative_gas: int


def encode_receipt(fields: Any, logs: Sequence[Any], bloom: int) -> EncodedReceipt | None:
    """Encode a receipt in JSON-RPC's format (EIP-2718), or return None if a field is missing or malformed."""
    try:
        status, used, total = (parse_quantity(fields[n]) for n in ("status", "gasUsed", "cumulativeGasUsed"))
        prefix = rlp.encode_integer(parse_quantity(fields.get("type") or "0x0"))
        entries = tuple(
            (_bytes(log["address"]), tuple(map(_bytes, log["topics"])), _bytes(log.get("data") or "0x"))
            for log in logs
        )
        names = _DEPOSIT_FIELDS if fields.get("depositReceiptVersion") else ()
        extra = [rlp.encode_integer(parse_quantity(fields[name])) for name in names]
    except LookupError, TypeError, ValueError:
        return None
    body = rlp.encode_integer(status), rlp.encode_integer(total), bloom.to_bytes(_BLOOM_SIZE), entries
    return EncodedReceipt(prefix + rlp.encode((*body, *extra)), used, total) if len(prefix) <= 1 else None


def matches_root(receipts: Sequence[EncodedReceipt | None], root: str) -> bool:
    """Return whether these are the receipts of a block with at least one transaction, in their order."""
    entries, gas = {}, 0
    for index, receipt in enumerate(receipts):
        if receipt is None or receipt.cumulative_gas != gas + receipt.gas_used:
            return False
        entries[rlp.encode(rlp.encode_integer(index)).hex()], gas = receipt.data, receipt.cumulative_gas
    return f"0x{hash_message('keccak256', rlp.encode(_build_node(entries))).hex()}" == root


def _build_node(entries: Mapping[str, bytes]) -> rlp.RlpItem:
    """Return the node of a trie. The keys are hex digits, and no key is the start of another."""
    if not entries:
        return b""
    if len(entries) == 1:
        ((key, value),) = entries.items()
        return _encode_path(key, is_leaf=True), value
    if shared := commonprefix(list(entries)):  # noqa: RUF071
        return _encode_path(shared, is_leaf=False), _build_child(entries, shared)
    return (*(_build_child(entries, digit) for digit in "0123456789abcdef"), b"")


def _build_child(entries: Mapping[str, bytes], path: str) -> rlp.RlpItem:
    node = _build_node({key[len(path) :]: value for key, value in entries.items() if key.startswith(path)})
    encoded = rlp.encode(node)
    return node if len(encoded) < _HASH_SIZE else hash_message("keccak256", encoded)


def _encode_path(digits: str, *, is_leaf: bool) -> bytes:
    flags = 2 * is_leaf
    return bytes.fromhex(f"{flags + 1}{digits}" if len(digits) % 2 else f"{flags}0{digits}")


def _bytes(text: str) -> bytes:
    return bytes.fromhex(text[2:])

"""The receipts of mined transactions, with their ERC-20 Transfer events."""

from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from typing import Any

from mpc.message_hash import hash_message
from quorate.evm.provider import RpcProvider, parse_hash, parse_quantity

_METHOD = "eth_getTransactionReceipt"
TRANSFER_TOPIC = hash_message("keccak256", b"Transfer(address,address,uint256)")
_WORD = 32


@dataclass(frozen=True)
class TransferEvent:
    """An ERC-20 Transfer event of the contract `token`. The addresses are in lower case."""

    token: str
    sender: str
    recipient: str
    amount: int


@dataclass(frozen=True)
class Receipt:
    """The receipt of a mined transaction. `fee` is in wei, or None if the provider omits the price.

    `events` may be incomplete, because some providers serve a receipt before they have indexed its logs.
    `data_fee` is the part of `fee` that a rollup charges in addition to the gas.
    """

    transaction_hash: str
    block_number: int
    block_hash: str
    succeeded: bool
    fee: int | None
    events: tuple[TransferEvent, ...]
    data_fee: int = 0
    gas_used: int = 0


def read_receipt(provider: RpcProvider, transaction_hash: str) -> Receipt | None:
    """Return the receipt of a transaction, or None if the provider knows of no block that has it."""
    return provider.read(partial(parse_receipt, transaction_hash), _METHOD, transaction_hash)


def read_receipts(provider: RpcProvider, transaction_hash: str, block_hash: str) -> Iterator[Receipt]:
    """Ask one URL after another, and yield each receipt that places the transaction in this block."""
    for receipt in provider.read_each(partial(parse_receipt, transaction_hash), _METHOD, transaction_hash):
        if receipt and receipt.block_hash == block_hash:
            yield receipt


def parse_receipt(transaction_hash: str, receipt: Any) -> Receipt | None:
    if receipt is None or receipt["blockHash"] is None:
        return None
    status, price = parse_quantity(receipt["status"]), receipt.get("effectiveGasPrice")
    if parse_hash(receipt["transactionHash"]) != transaction_hash or status > 1:
        raise ValueError
    # Chains of the OP Stack charge for publishing the transaction on Ethereum, in addition to its gas.
    data_fee = parse_quantity(receipt.get("l1Fee") or "0x0") + _parse_operator_fee(receipt)
    gas_used = 0 if price is None else parse_quantity(receipt["gasUsed"])
    return Receipt(
        transaction_hash,
        parse_quantity(receipt["blockNumber"]),
        parse_hash(receipt["blockHash"]),
        succeeded=status == 1,
        fee=None if price is None else gas_used * parse_quantity(price) + data_fee,
        events=tuple(filter(None, map(parse_event, receipt.get("logs") or ()))),
        data_fee=data_fee,
        gas_used=gas_used,
    )


def _parse_operator_fee(receipt: Any) -> int:
    """Return the operator fee of the OP Stack, which a receipt states only by its parameters."""
    scalar = parse_quantity(receipt.get("operatorFeeScalar") or "0x0")
    scaled = scalar and scalar * parse_quantity(receipt["gasUsed"])
    # The Jovian upgrade changed the formula of Isthmus, and added this field.
    fee = scaled * 100 if receipt.get("daFootprintGasScalar") else scaled // 10**6
    return fee + parse_quantity(receipt.get("operatorFeeConstant") or "0x0")


def parse_event(log: Any) -> TransferEvent | None:
    """Return the Transfer event in a log, or None for any other log.

    Some early tokens do not index the two addresses, which then precede the amount in the data.
    """
    try:
        token = log["address"].lower()
        content = bytes.fromhex("".join(each[2:] for each in (*log["topics"], log.get("data") or "0x")))
    except AttributeError, LookupError, TypeError, ValueError:
        # A missing event is no evidence, so a log that cannot be read need not invalidate the receipt.
        return None
    words = [content[start : start + _WORD] for start in range(0, len(content), _WORD)]
    # An ERC-721 Transfer event has the same first topic, and a token id as its fourth.
    if log.get("removed") or len(log["topics"]) not in (1, 2, 3) or len(content) != 4 * _WORD:
        return None
    topic, sender, recipient, amount = words
    if topic != TRANSFER_TOPIC or any(sender[:12] + recipient[:12]):
        return None
    return TransferEvent(token, f"0x{sender[12:].hex()}", f"0x{recipient[12:].hex()}", int.from_bytes(amount))

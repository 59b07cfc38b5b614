"""A block's transactions, and the movements of coins and tokens in it. Addresses are in lower case."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import partial
from typing import Any, NamedTuple

from quorate.evm.provider import Block, RpcProvider, parse_block, parse_hash, parse_quantity
from quorate.evm.scanning.reading.networks import ReadingRules, get_rules
from quorate.evm.scanning.reading.receipt_root import EncodedReceipt, matches_root
from quorate.evm.scanning.reading.signatures import SignedTerms
from quorate.evm.transfers.queue import COIN
from quorate.evm.transfers.receipts import Receipt

_ADDRESS = re.compile(r"0x[0-9a-fA-F]{40}")
# No signature limits a rollup's fees, so they count only up to this many wei, or up to the signed gas fee.
_MAX_DATA_FEE = 10**16


class Movement(NamedTuple):
    """An amount that a transaction has moved. `recipient` is "" for a fee and for a new contract."""

    transaction_hash: str
    token: str
    sender: str
    recipient: str
    amount: int
    is_transaction_value: bool = False
    is_fee: bool = False


@dataclass
class BlockContents:
    """What is known about a block. `receipts` may lack the transactions that touch no watched address.

    `transactions` has the value of each transaction, even if it failed. `inner` has the Transfer events and
    the internal calls. The calls of the `untraced` transactions are unknown. `has_trace_error` means that the
    provider may give them later. `fields` has each transaction as the provider gave it, by its hash.
    """

    header: Block
    bloom: int
    transactions: list[Movement]
    receipts: dict[str, Receipt] = field(default_factory=dict)
    inner: list[Movement] = field(default_factory=list)
    fields: dict[str, Any] = field(default_factory=dict)
    rules: ReadingRules = field(default_factory=ReadingRules)
    untraced: set[str] = field(default_factory=set)
    has_trace_error: bool = False
    receipt_root: str = ""
    encoded_receipts: dict[Receipt, EncodedReceipt | None] = field(default_factory=dict)

    def list_movements(self) -> Iterator[Movement]:
        """Yield what has moved. An event of the network's coin contract has that contract as its `token`."""
        rules, unpaid = self.rules, {}
        for transaction in self.transactions:
            if receipt := self.receipts.get(transaction.transaction_hash):
                yield transaction._replace(recipient="", amount=self._compute_fee(receipt), is_fee=True)
                if rules.logs_every_payment:
                    event = transaction._replace(token=rules.coin_contract, is_transaction_value=False)
                    unpaid[event] = transaction
                elif receipt.succeeded:
                    yield transaction
        # The receipt decides, because a tracer may omit the error of a transaction.
        failed = {each.transaction_hash for each in self.receipts.values() if not each.succeeded}
        for each in self.inner:
            is_coin_event = bool(rules.fee_account) and each.token == rules.coin_contract
            is_fee = is_coin_event and rules.fee_account in (each.sender, each.recipient)
            if each.transaction_hash not in failed and not is_fee:
                yield unpaid.pop(each, each)

    def list_signed_movements(self, transaction: Movement, terms: SignedTerms) -> Iterator[Movement]:
        """Yield what a transaction's signature has let leave. No log or trace adds to that."""
        receipt = self.receipts[transaction.transaction_hash]
        yield transaction._replace(amount=self._compute_fee(receipt, terms))
        if receipt.succeeded:
            yield transaction
            own = transaction.recipient, transaction.sender
            if logged := sum(each.amount for each in receipt.events if (each.token, each.sender) == own):
                yield transaction._replace(
                    token=transaction.recipient, amount=min(logged, terms.token_amount)
                )

    def lacks_proof(self) -> bool:
        """Return whether the header could prove the receipts, but some are missing or false."""
        if not self.rules.has_receipt_root:
            return False
        found = (self.receipts.get(each) for each in self.fields)
        encoded = [self.encoded_receipts.get(each) if each else None for each in found]
        return not matches_root(encoded, self.receipt_root)

    def _compute_fee(self, receipt: Receipt, terms: SignedTerms | None = None) -> int:
        gas_fee = 0 if receipt.fee is None else receipt.fee - receipt.data_fee
        data_fee = receipt.data_fee if self.rules.has_data_fee else 0
        if terms is None:
            return gas_fee + data_fee
        # No root covers a receipt's price, but it follows from the header and the signature (EIP-1559).
        base_fee = self.header.base_fee
        price = terms.max_price if base_fee is None else min(terms.max_price, base_fee + terms.max_tip)
        gas_fee = min(gas_fee, min(receipt.gas_used, terms.gas) * price)
        return gas_fee + min(data_fee, max(terms.gas * terms.max_price, _MAX_DATA_FEE))


def read_transactions(provider: RpcProvider, number: int) -> BlockContents:
    """Return the block with its transactions. Raises `ProviderUnavailable`, also if no URL has it yet."""
    parse = partial(_parse_block, number, get_rules(provider.chain_id))
    return provider.read_large(parse, "eth_getBlockByNumber", hex(number), True)


def parse_address(value: Any) -> str:
    if not _ADDRESS.fullmatch(value):
        raise ValueError
    return str(value).lower()


def _parse_block(number: int, rules: ReadingRules, block: Any) -> BlockContents:
    header = parse_block(block)
    if header.number != number or header.parent_hash is None:
        raise ValueError
    transactions = [
        Movement(
            parse_hash(each["hash"]),
            COIN,
            parse_address(each["from"]),
            parse_address(each["to"]) if each.get("to") else "",
            parse_quantity(each.get("value") or "0x0"),
            is_transaction_value=True,
        )
        for each in block["transactions"]
    ]
    fields = {parse_hash(each["hash"]): each for each in block["transactions"]}
    if len(fields) != len(transactions):
        raise ValueError
    bloom = int(block.get("logsBloom") or "0", 16) if rules.has_block_bloom else 0
    untraced = set() if rules.logs_every_payment else set(fields)
    root = str(block.get("receiptsRoot")).lower()
    return BlockContents(
        header, bloom, transactions, fields=fields, rules=rules, untraced=untraced, receipt_root=root
    )

"""A block's transactions, and the movements of coins and tokens in it. Addresses are in lower case."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import partial
from typing import Any, NamedTuple

from quorate.deposits.reading.networks import ReadingRules, get_rules
from quorate.payments.provider import Block, RpcProvider, parse_block, parse_hash, parse_quantity
from quorate.payments.queue import COIN
from quorate.payments.receipts import Receipt

_ADDRESS = re.compile(r"0x[0-9a-fA-F]{40}")
_TRANSFER_CALL = re.compile(r"0xa9059cbb[0-9a-f]{64}([0-9a-f]{64})", re.IGNORECASE)


class Movement(NamedTuple):
    """An amount that a transaction has moved. `recipient` is "" for a fee and for a new contract."""

    transaction_hash: str
    token: str
    sender: str
    recipient: str
    amount: int
    is_transaction_value: bool = False


class SignedTerms(NamedTuple):
    """The highest gas fee that a transaction allows, and its amount if it is an ERC-20 `transfer`."""

    max_fee: int
    token_amount: int


@dataclass
class BlockContents:
    """What is known about a block. `receipts` may lack the transactions that touch no watched address.

    `transactions` has the value of each transaction, even if it failed. `inner` has the Transfer events and
    the internal calls. The calls of the `untraced` transactions are unknown. `has_trace_error` means that the
    provider may give them later.
    """

    header: Block
    bloom: str | None
    transactions: list[Movement]
    receipts: dict[str, Receipt] = field(default_factory=dict)
    inner: list[Movement] = field(default_factory=list)
    terms: dict[str, SignedTerms] = field(default_factory=dict)
    rules: ReadingRules = field(default_factory=ReadingRules)
    untraced: set[str] = field(default_factory=set)
    has_trace_error: bool = False

    def list_movements(self) -> Iterator[Movement]:
        """Yield what has moved. An event of the network's coin contract has that contract as its `token`."""
        rules, unpaid = self.rules, {}
        for transaction in self.transactions:
            if receipt := self.receipts.get(transaction.transaction_hash):
                yield transaction._replace(recipient="", amount=self._compute_fee(receipt))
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

    def list_signed_movements(self) -> Iterator[Movement]:
        """Yield what each transaction's own fields let leave its sender. No log or trace adds to that."""
        for transaction in self.transactions:
            if receipt := self.receipts.get(transaction.transaction_hash):
                terms = self.terms[transaction.transaction_hash]
                yield transaction._replace(amount=self._compute_fee(receipt, terms.max_fee))
                if receipt.succeeded:
                    yield transaction
                    if terms.token_amount and transaction.recipient:
                        yield transaction._replace(token=transaction.recipient, amount=terms.token_amount)

    def _compute_fee(self, receipt: Receipt, max_gas_fee: int | None = None) -> int:
        gas_fee = 0 if receipt.fee is None else receipt.fee - receipt.data_fee
        gas_fee = gas_fee if max_gas_fee is None else min(gas_fee, max_gas_fee)
        return gas_fee + (receipt.data_fee if self.rules.has_data_fee else 0)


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
    terms = {parse_hash(each["hash"]): _parse_terms(each) for each in block["transactions"]}
    if len(terms) != len(transactions):
        raise ValueError
    bloom = block.get("logsBloom") if rules.has_block_bloom else None
    return BlockContents(header, bloom, transactions, terms=terms, rules=rules)


def _parse_terms(transaction: Any) -> SignedTerms:
    price = parse_quantity(transaction.get("maxFeePerGas") or transaction.get("gasPrice") or "0x0")
    call = _TRANSFER_CALL.match(transaction.get("input") or "")
    return SignedTerms(
        parse_quantity(transaction.get("gas") or "0x0") * price, int(call[1], 16) if call else 0
    )

"""Conflict keys: the EVM nonces and Bitcoin coins that a request's transactions use.

A chain accepts only one transaction for each key, so a later transaction with higher fees replaces an earlier
one.
"""

from collections.abc import Iterator, Mapping, Sequence
from functools import lru_cache
from hashlib import sha256
from itertools import chain
from typing import NamedTuple

from chains.addresses import evm_account, evm_checksum_address
from chains.bitcoin.spend import BitcoinSpend
from chains.decoders.ethereum import EvmTransaction
from chains.decoders.registry import parse_transaction
from chains.decoders.solana import SolanaMessage
from chains.decoders.tron import TronTransaction
from chains.schemes import ED25519, ED25519_COBO
from wire.intents.intent import ExpectedKey, Intent
from wire.intents.payloads import DecodedMessage, DecodedPayload, DecodedTypedData
from wire.intents.sign_batch import BatchItem

MESSAGE_PREFIX = "Message "


class EvmPayment(NamedTuple):
    """An EVM transaction in a batch, together with its batch item and the account that sends it."""

    item: BatchItem
    transaction: EvmTransaction
    account: bytes


def evm_payments(intent: Intent, items: Sequence[BatchItem] | None = None) -> Iterator[EvmPayment]:
    """Yield the EVM transactions among the intent's items, or among `items` if they are given."""
    batch = intent.sign
    if batch is None:
        return
    key = next(each for each in intent.expected if each.curve == batch.curve)
    for item in batch.items if items is None else items:
        parsed = parse_transaction(batch.scheme, batch.hash, item.message)
        if isinstance(parsed, EvmTransaction):
            yield EvmPayment(item, parsed, derive_account(key, item.path, batch.derivation_rule))


@lru_cache(maxsize=1024)
def derive_account(key: ExpectedKey, path: tuple[int, ...], rule: str) -> bytes:
    """Return the EVM account at a path. It is cached, because each verdict on a request needs it often."""
    return evm_account(key.child_key(path, rule))


def conflict_keys(intent: Intent) -> Mapping[str, bytes]:
    """Return the intent's conflict keys, each with the unsigned transaction that uses it."""
    return dict(
        chain.from_iterable(payload_conflict_keys(intent, each).items() for each in intent.decoded_payloads)
    )


def payload_conflict_keys(intent: Intent, payload: DecodedPayload) -> Mapping[str, bytes]:
    """Return the conflict keys of one decoded payload, each with the unsigned transaction that uses it."""
    if isinstance(payload, BitcoinSpend):
        spend = payload.psbt.transaction
        return {f"Bitcoin {coin.txid[::-1].hex()}:{coin.index}": spend.encode() for coin in spend.inputs}
    return {
        f"Ethereum {payment.chain_id} {evm_checksum_address(account)} {payment.nonce}": item.message
        for item, payment, account in evm_payments(intent, payload.items)
    }


def message_key(payload: DecodedPayload) -> str:
    """Return the key of a Tron or Safe transaction, which runs once however many keys sign it, or else ""."""
    if isinstance(payload, DecodedMessage):
        runs_once = isinstance(parse_transaction(payload.scheme, payload.hash, payload.data), TronTransaction)
    else:
        runs_once = isinstance(payload, DecodedTypedData) and payload.typed_data.type.startswith("SafeTx(")
    return MESSAGE_PREFIX + sha256(payload.items[0].message).hexdigest() if runs_once else ""


def recorded_keys(intent: Intent) -> Mapping[str, bytes]:
    """Return the keys under which a node records a signature: the conflict keys, or Solana's durable nonces.

    A durable nonce serves only for warnings. Its value may be a recent blockhash, with which several messages
    can be executed, so limits count all of them.
    """
    batch = intent.sign
    if batch is None or batch.scheme not in (ED25519, ED25519_COBO):
        return conflict_keys(intent)
    messages = (parse_transaction(batch.scheme, batch.hash, item.message) for item in batch.items)
    return {
        f"Solana {message.durable_nonce} {message.blockhash.hex()}": message.encode()
        for message in messages
        if isinstance(message, SolanaMessage) and message.durable_nonce
    }


def is_replaced(earlier: Intent, later: Intent) -> bool:
    """Return whether two intents sign different transactions for one nonce or coin.

    Two requests that sign the same transaction do not conflict. That happens when a PSBT has inputs of two
    signature schemes.
    """
    earlier_keys = recorded_keys(earlier)
    return any(
        earlier_keys.get(conflict_key, transaction) != transaction
        for conflict_key, transaction in recorded_keys(later).items()
    )

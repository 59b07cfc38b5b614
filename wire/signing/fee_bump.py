"""Replacement transactions that speed up or cancel signed ones: the same nonces or coins, with higher fees.

The coordinator builds them, and a node builds them again to check what an API client requested.
"""

from collections.abc import Iterator
from dataclasses import replace

from chains.bitcoin.replace_by_fee import NotReplaceableError, build_replacement
from chains.bitcoin.spend import BitcoinSpend
from chains.decoders.ethereum import BLOB, DYNAMIC_FEE, SET_CODE, EvmTransaction
from wire.codec.fields import WireError
from wire.intents.intent import Intent
from wire.intents.sign_batch import PSBT, SignBatch, SignPayload
from wire.signing.conflict_keys import evm_payments

# Fee increases in percent. Ethereum nodes reject a replacement that offers less than 10 percent more, or less
# than double for blobs (go-ethereum's `txpool.pricebump` and `blobpool.pricebump`).
DEFAULT_RISE, MIN_RISE, MIN_BLOB_RISE, MAX_RISE = 25, 10, 100, 10_000


def can_be_replaced(intent: Intent) -> bool:
    """Return whether the intent signs a transaction of an EVM chain or of Bitcoin."""
    return any(evm_payments(intent)) or any(_bitcoin_spends(intent))


def build_replacement_batch(intent: Intent, rise: int | None, *, call_off: bool) -> SignBatch:
    """Return the batch that replaces the intent's transactions, before its payloads are resolved.

    `rise` is the fee increase in percent, or None for the default. With `call_off`, the replacement cancels
    the payment. Raises `WireError` or `NotReplaceableError`.
    """
    if intent.sign is None or not can_be_replaced(intent):
        raise NotReplaceableError("only transactions on EVM chains and Bitcoin can be replaced")
    stuck = list(evm_payments(intent))
    min_rise = MIN_BLOB_RISE if any(each.transaction.type == BLOB for each in stuck) else MIN_RISE
    percent = choose_rise(rise, min_rise)
    items = []
    for item, payment, account in stuck:
        changed = build_cancellation(payment, account) if call_off else payment
        items.append(replace(item, message=raise_fees(changed, percent).encode()))
    psbts = (
        build_replacement(each, fee_increase(each.fee, percent), call_off=call_off).encode()
        for each in _bitcoin_spends(intent)
    )
    return replace(intent.sign, items=tuple(items), payloads=tuple(SignPayload(PSBT, each) for each in psbts))


def _bitcoin_spends(intent: Intent) -> Iterator[BitcoinSpend]:
    return (each for each in intent.decoded_payloads if isinstance(each, BitcoinSpend))


def choose_rise(rise: int | None, min_rise: int = MIN_RISE) -> int:
    """Return the fee increase in percent, which is the default if `rise` is None. Raises `WireError`."""
    percent = max(DEFAULT_RISE, min_rise) if rise is None else rise
    if not min_rise <= percent <= MAX_RISE:
        raise WireError("rise", f"must be between {min_rise} and {MAX_RISE} percent")
    return percent


def fee_increase(fee: int, percent: int) -> int:
    """Return `percent` of a fee, rounded up."""
    return -(-fee * percent // 100)


def outbids(new: EvmTransaction, old: EvmTransaction) -> bool:
    """Return whether providers accept `new` in place of `old`, for which both fees must rise enough."""
    new_tip, old_tip = (each.tip if each.type >= DYNAMIC_FEE else each.gas_price for each in (new, old))
    min_price = raise_fees(old, MIN_RISE).gas_price
    return new.gas_price >= min_price and new_tip >= old_tip + fee_increase(old_tip, MIN_RISE)


def raise_fees(payment: EvmTransaction, percent: int) -> EvmTransaction:
    """Return the transaction with all its fees raised by `percent`."""

    def increase(fee: int) -> int:
        # The increase is at least 1, so that a tip of zero rises too.
        return fee + max(1, fee_increase(fee, percent))

    raised = replace(payment, gas_price=increase(payment.gas_price))
    if payment.type >= DYNAMIC_FEE:
        raised = replace(raised, tip=increase(payment.tip))
    return replace(raised, blob_price=increase(payment.blob_price)) if payment.type == BLOB else raised


def build_cancellation(payment: EvmTransaction, account: bytes) -> EvmTransaction:
    """Return a transaction with the same nonce that sends nothing to the sender's own `account`.

    The gas limit stays, because some chains charge more gas than Ethereum for the same transfer. Blobs stay,
    because only a blob transaction can replace a blob transaction. Type 4 becomes type 2, because type 4 must
    carry an authorization.
    """
    type = DYNAMIC_FEE if payment.type == SET_CODE else payment.type
    empty = replace(payment, type=type, to=account, value=0, data=b"")
    return replace(empty, access_list=(), authorizations=())


def is_plain_transaction(transaction: EvmTransaction) -> bool:
    """Return whether a transaction is valid on one chain, and has nothing but its call, nonce and fees."""
    return (
        transaction.chain_id is not None and transaction.type <= DYNAMIC_FEE and not transaction.access_list
    )


def is_empty_transaction(transaction: EvmTransaction, account: bytes) -> bool:
    """Return whether a transaction of `account` only uses up its nonce, as a cancellation or a gap filler."""
    call = transaction.to, transaction.value, transaction.data
    return call == (account, 0, b"") and is_plain_transaction(transaction)

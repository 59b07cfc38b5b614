"""Replacement transactions that speed up or cancel signed ones: the same nonces or coins, with higher fees.

The coordinator builds them, and a node builds them again to check what an API client requested.
"""

from collections.abc import Iterator
from dataclasses import replace

from chains.bitcoin.replace_by_fee import Irreplaceable, replacement
from chains.bitcoin.spend import Spend
from chains.decoders.ethereum import Transaction
from wire.conflict_keys import payments
from wire.fields import WireError
from wire.intent import Intent
from wire.sign_batch import PSBT, Batch, Payload

# Fee increases in percent. Ethereum nodes reject a replacement that offers less than 10 percent more, or less
# than double for blobs (go-ethereum's `txpool.pricebump` and `blobpool.pricebump`).
USUAL_RISE, LEAST_RISE, LEAST_RISE_OF_BLOBS, MAX_RISE = 25, 10, 100, 10_000
_BLOBS, _AUTHORIZES, _PLAIN = 3, 4, 2


def can_be_replaced(intent: Intent) -> bool:
    """Return whether the intent signs a transaction of an EVM chain or of Bitcoin."""
    return any(payments(intent)) or any(_spends(intent))


def replacing_batch(intent: Intent, rise: int | None, *, call_off: bool) -> Batch:
    """Return the batch that replaces the intent's transactions, before its payloads are resolved.

    `rise` is the fee increase in percent, or None for the default. With `call_off`, the replacement cancels
    the payment. Raises `WireError` or `Irreplaceable`.
    """
    if intent.sign is None or not can_be_replaced(intent):
        raise Irreplaceable("only transactions of EVM chains and of Bitcoin can be replaced")
    stuck = list(payments(intent))
    min_rise = LEAST_RISE_OF_BLOBS if any(each.transaction.type == _BLOBS for each in stuck) else LEAST_RISE
    percent = max(USUAL_RISE, min_rise) if rise is None else rise
    if not min_rise <= percent <= MAX_RISE:
        raise WireError("rise", f"must be {min_rise} to {MAX_RISE} percent")
    items = []
    for item, payment, account in stuck:
        changed = _called_off(payment, account) if call_off else payment
        items.append(replace(item, message=_raised(changed, percent).encode()))
    psbts = (replacement(each, percent, call_off=call_off).encode() for each in _spends(intent))
    return replace(intent.sign, items=tuple(items), payloads=tuple(Payload(PSBT, each) for each in psbts))


def _spends(intent: Intent) -> Iterator[Spend]:
    return (each for each in intent.readings if isinstance(each, Spend))


def _raised(payment: Transaction, percent: int) -> Transaction:
    def increase(fee: int) -> int:
        # The increase is rounded up and is at least 1, so that a tip of zero rises too.
        return fee + max(1, -(-fee * percent // 100))

    raised = replace(payment, gas_price=increase(payment.gas_price))
    if payment.type >= _PLAIN:
        raised = replace(raised, tip=increase(payment.tip))
    return replace(raised, blob_price=increase(payment.blob_price)) if payment.type == _BLOBS else raised


def _called_off(payment: Transaction, account: bytes) -> Transaction:
    """Return a transaction with the same nonce that sends nothing to the sender's own `account`.

    The gas limit stays, because some chains charge more gas than Ethereum for the same transfer. Blobs stay,
    because only a blob transaction can replace a blob transaction. Type 4 becomes type 2, because type 4 must
    carry an authorization.
    """
    type = _PLAIN if payment.type == _AUTHORIZES else payment.type
    empty = replace(payment, type=type, to=account, value=0, data=b"")
    return replace(empty, access_list=(), authorizations=())

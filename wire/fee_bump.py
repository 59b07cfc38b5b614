"""The transactions that speed up or cancel signed ones: the same nonces or coins, with higher fees.

The coordinator builds them, and a node builds them again to check what an API client asked for.
"""

from collections.abc import Iterator
from dataclasses import replace

from wire.batch import PSBT, Batch, Payload
from wire.bitcoin.replacement import Irreplaceable, replacement
from wire.bitcoin.spend import Spend
from wire.effects.ethereum import Transaction
from wire.fields import WireError
from wire.intent import Intent
from wire.slots import payments

# Percent by which fees rise. Nodes of Ethereum take no replacement that offers less, and for blobs the double
# (go-ethereum's `txpool.pricebump` and `blobpool.pricebump`).
USUAL_RISE, LEAST_RISE, LEAST_RISE_OF_BLOBS, MAX_RISE = 25, 10, 100, 10_000
_BLOBS, _AUTHORIZES, _PLAIN = 3, 4, 2


def can_be_replaced(intent: Intent) -> bool:
    """Return whether the intent signs a transaction of an EVM chain or of Bitcoin."""
    return any(payments(intent)) or any(_spends(intent))


def replacing_batch(intent: Intent, rise: int | None, *, call_off: bool) -> Batch:
    """Return the batch that replaces the intent's transactions, before its payloads are resolved.

    rise: of the fees, in percent; call_off: pay nothing instead. Raises WireError and Irreplaceable.
    """
    if intent.sign is None or not can_be_replaced(intent):
        raise Irreplaceable("only transactions of EVM chains and of Bitcoin can be replaced")
    stuck = list(payments(intent))
    least = LEAST_RISE_OF_BLOBS if any(each.transaction.type == _BLOBS for each in stuck) else LEAST_RISE
    percent = max(USUAL_RISE, least) if rise is None else rise
    if not least <= percent <= MAX_RISE:
        raise WireError("rise", f"must be {least} to {MAX_RISE} percent")
    items = []
    for item, payment, account in stuck:
        changed = _called_off(payment, account) if call_off else payment
        items.append(replace(item, message=_raised(changed, percent).encode()))
    psbts = (replacement(each, percent, call_off=call_off).encode() for each in _spends(intent))
    return replace(intent.sign, items=tuple(items), payloads=tuple(Payload(PSBT, each) for each in psbts))


def _spends(intent: Intent) -> Iterator[Spend]:
    return (each for each in intent.readings if isinstance(each, Spend))


def _raised(payment: Transaction, percent: int) -> Transaction:
    def more(fee: int) -> int:
        # Rounded up; a tip of nothing rises too.
        return fee + max(1, -(-fee * percent // 100))

    raised = replace(payment, gas_price=more(payment.gas_price))
    if payment.type >= _PLAIN:
        raised = replace(raised, tip=more(payment.tip))
    return replace(raised, blob_price=more(payment.blob_price)) if payment.type == _BLOBS else raised


def _called_off(payment: Transaction, account: bytes) -> Transaction:
    """With the same gas, of which some chains want more than Ethereum for the same.

    Blobs stay: only others take their place. Nothing is authorized, which type 4 is there for.
    """
    type = _PLAIN if payment.type == _AUTHORIZES else payment.type
    nothing = replace(payment, type=type, to=account, value=0, data=b"")
    return replace(nothing, access_list=(), authorizations=())

"""Replace-by-fee (RBF): speed up or cancel a payment by spending the same coins with a higher fee.

The default and the minimum fee increase, for all chains, are in `wire.signing.fee_bump`.
"""

from dataclasses import replace

from chains.bitcoin.change_outputs import is_watched
from chains.bitcoin.psbt import Psbt, key_origins_for_output
from chains.bitcoin.spend import BitcoinSpend
from chains.bitcoin.transaction import TxOutput
from chains.bitcoin.transfers import DUST

# The maximum number of bytes that signing adds to an input.
_MAX_SIGNATURE_SIZE = 108


class NotReplaceableError(ValueError):
    """A transaction cannot be replaced. The message gives the reason."""


def build_replacement(stuck: BitcoinSpend, increase: int, *, call_off: bool) -> Psbt:
    """Return an unsigned PSBT that replaces `stuck`, with a fee that is at least `increase` satoshis higher.

    The additional fee is taken from the change. With `call_off`, the payment is cancelled and all coins
    return to the vault. Raises `NotReplaceableError`.
    """
    if None in stuck.keys:
        raise NotReplaceableError(
            "the transaction also spends other people's coins, and they would have to sign again"
        )
    outputs = list(zip(stuck.psbt.transaction.outputs, stuck.psbt.outputs, strict=True))
    # Some wallets send their change to a receiving address. It may be a customer's, so no cancellation pays
    # it.
    keys = stuck.change if call_off or any(stuck.change) else stuck.returned
    change = [index for index, key in enumerate(keys) if key]
    if call_off:
        # Pay to a change address or to the address of an input. Prefer a standard account, because only there
        # does any amount count as change.
        destinations = [(keys[index], outputs[index][0].script, outputs[index][1]) for index in change]
        inputs = zip(stuck.keys, stuck.spent, stuck.psbt.inputs, strict=True)
        destinations += [(key, spent.script, key_origins_for_output(fields)) for key, spent, fields in inputs]
        standard = (
            destination
            for destination in destinations
            if destination[0] and destination[0].is_standard_account and is_watched(destination[0])
        )
        _, script, fields = next(standard, destinations[0])
        outputs, change = [(TxOutput(stuck.input_total - stuck.fee, script), fields)], [0]
    if not change:
        raise NotReplaceableError(
            "the transaction has no change output from which a higher fee could be paid"
        )
    index = max(change, key=lambda index: outputs[index][0].amount)
    output, fields = outputs[index]
    # BIP 125, rule 4: the replacement must pay for its own relay, at one satoshi per byte.
    size = len(stuck.psbt.transaction.encode()) + _MAX_SIGNATURE_SIZE * len(stuck.keys)
    remaining = output.amount - max(increase, size)
    if remaining < DUST:
        raise NotReplaceableError(
            "too little of the transaction's amount returns to the vault to pay a higher fee"
        )
    outputs[index] = replace(output, amount=remaining), fields
    return stuck.psbt.with_outputs(outputs)

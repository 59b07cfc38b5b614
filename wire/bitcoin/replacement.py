"""The same coins paid once more, of which the network takes one: with a higher fee, or back to the vault."""

from dataclasses import replace

from wire.bitcoin.change import is_watched
from wire.bitcoin.psbt import Psbt, as_output
from wire.bitcoin.spend import Spend
from wire.bitcoin.transaction import Output

# What is worth less than it costs to spend is not passed on (Bitcoin Core's limit for the largest kind).
_DUST = 546
# What a signature adds to an input, at most, in bytes.
_SIGNATURE = 108


class Irreplaceable(ValueError):
    """Says why."""


def replacement(stuck: Spend, rise: int, *, call_off: bool) -> Psbt:
    """Unsigned. rise: of the fee, in percent; call_off: nothing is paid. Raises Irreplaceable."""
    if None in stuck.keys:
        raise Irreplaceable("others pay a part of it, and would have to sign again")
    outputs = list(zip(stuck.psbt.transaction.outputs, stuck.psbt.outputs, strict=True))
    change = [at for at, key in enumerate(stuck.change) if key]
    if call_off:
        # To where change went, or where a coin was. Only a usual account takes any amount as change.
        places = [(stuck.change[at], outputs[at][0].script, outputs[at][1]) for at in change]
        inputs = zip(stuck.keys, stuck.spent, stuck.psbt.inputs, strict=True)
        places += [(key, spent.script, as_output(fields)) for key, spent, fields in inputs]
        usual = (each for each in places if each[0] and each[0].is_usual and is_watched(each[0]))
        _, script, fields = next(usual, places[0])
        outputs, change = [(Output(stuck.total - stuck.fee, script), fields)], [0]
    if not change:
        raise Irreplaceable("nothing of it comes back to the vault, from which a higher fee could be taken")
    at = max(change, key=lambda at: outputs[at][0].amount)
    output, fields = outputs[at]
    # BIP 125, rule 4: it has to pay for its own way, a satoshi for each byte.
    size = len(stuck.psbt.transaction.encode()) + _SIGNATURE * len(stuck.keys)
    left = output.amount - max(-(-stuck.fee * rise // 100), size)
    if left < _DUST:
        raise Irreplaceable("too little of it comes back to the vault for a higher fee")
    outputs[at] = replace(output, amount=left), fields
    return stuck.psbt.paying(outputs)

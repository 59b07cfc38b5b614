"""Detection of the change outputs of a PSBT, which are not shown or counted as payments.

Anybody can pay dust to any key of a vault. An input from an account therefore does not prove that a wallet
watches the account, and justifies change only up to the input's own amount.
"""

from collections import Counter
from collections.abc import Iterable

from chains.bitcoin.key_finder import ScriptKey
from chains.bitcoin.transfers import CHANGE, RECEIVING

# Bitcoin Core initially watches this many addresses of a descriptor (its default keypool).
MAX_INDEX = 1000

# The vault's key of an input or output, None for other people's, and the amount in satoshis.
Coin = tuple[ScriptKey | None, int]


def find_change(inputs: Iterable[Coin], returned: Iterable[Coin]) -> tuple[ScriptKey | None, ...]:
    """Return the key of each output that is change, and None for each payment, given `find_returned`'s keys.

    A receiving address may be a customer's, who is credited for what arrives there. Such an address therefore
    takes as change only what it has contributed itself.
    """
    contributed = Counter[ScriptKey | None]()
    for key, amount in inputs:
        contributed[key] += amount
    change = []
    for key, amount in returned:
        is_payment = key and key.path[-2:-1] == (RECEIVING,) and amount > contributed[key]
        contributed[key] -= 0 if is_payment else amount
        change.append(None if is_payment else key)
    return tuple(change)


def find_returned(inputs: Iterable[Coin], outputs: Iterable[Coin]) -> tuple[ScriptKey | None, ...]:
    """Return the key of each output that a wallet of the vault finds again, and None for the others.

    Such an output goes to a standard account on the inputs' network, or back to another account up to the
    amount that the inputs of that account contribute.
    """
    contributed, networks = Counter[object](), set()
    for key, amount in inputs:
        if key:
            contributed[key.account] += amount
            networks.add(key.is_test)
    change: list[ScriptKey | None] = []
    for key, amount in outputs:
        if key is None or not is_watched(key) or networks != {key.is_test}:
            change.append(None)
        elif key.is_standard_account:
            change.append(key)
        elif key.account in contributed and amount <= contributed[key.account]:
            contributed[key.account] -= amount
            change.append(key)
        else:
            change.append(None)
    return tuple(change)


def is_watched(key: ScriptKey) -> bool:
    """Return whether a wallet that knows the key's account looks at the key's branch and index."""
    return all(step in (RECEIVING, CHANGE) for step in key.path[-2:-1]) and all(
        step < MAX_INDEX for step in key.path[-1:]
    )

"""The outputs of a PSBT that are change, and so are not shown or counted as payments.

Anybody can pay dust to any key of a vault. An input therefore proves nothing about where wallets look, beyond
its own amount.
"""

from collections import Counter
from collections.abc import Iterable

from wire.bitcoin.owner import Key

# Bitcoin Core watches this many addresses of a descriptor from the start (its default keypool).
MAX_INDEX = 1000
_LEGACY_MAX_INDEX = 1_000_000
# Receiving addresses and change addresses.
_BRANCHES = 0, 1

# The vault's key of an input or output, None for other people's, and the amount in satoshis.
Coin = tuple[Key | None, int]


def find_change(inputs: Iterable[Coin], outputs: Iterable[Coin]) -> tuple[Key | None, ...]:
    """Return the key of each output that is change, and None for each payment.

    Change goes to a usual account on the inputs' network, or back to another account up to the amount that
    the inputs of that account bring.
    """
    brought, networks = Counter[object](), set()
    for key, amount in inputs:
        if key:
            brought[key.account] += amount
            networks.add(key.is_test)
    found: list[Key | None] = []
    for key, amount in outputs:
        if key is None or not is_watched(key) or networks != {key.is_test}:
            found.append(None)
        elif key.is_usual:
            found.append(key)
        elif key.account in brought and amount <= brought[key.account]:
            brought[key.account] -= amount
            found.append(key)
        else:
            found.append(None)
    return tuple(found)


def legacy_change(inputs: Iterable[Key | None], outputs: Iterable[Key | None]) -> tuple[Key | None, ...]:
    """Return what release 0.2.0 took for change: any amount to the account of any input."""
    accounts = {key.account for key in inputs if key}
    return tuple(
        key if key and key.account in accounts and is_watched(key, _LEGACY_MAX_INDEX) else None
        for key in outputs
    )


def is_watched(key: Key, max_index: int = MAX_INDEX) -> bool:
    """Return whether a wallet that knows the key's account looks at the key's branch and index."""
    return all(step in _BRANCHES for step in key.path[-2:-1]) and all(
        step < max_index for step in key.path[-1:]
    )

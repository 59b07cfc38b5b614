"""The rule that no two pinned nodes, and no two vaults, have names that look alike."""

from collections.abc import Iterable

from signers.errors import format_utc, sanitize
from wire.policy.recipient_names import name_appearances


class TakenNames:
    """A set of names, which ignores letter case, spaces and the difference between look-alike letters."""

    def __init__(self, names: Iterable[str] = ()) -> None:
        self._keys = {key for name in names for key in _keys_of(name)}

    def __contains__(self, name: str) -> bool:
        return not self._keys.isdisjoint(_keys_of(name))

    def take(self, wanted: str, time: int) -> str:
        """Add and return the wanted name. If that is taken, the name also gets the date of `time`."""
        name, number = wanted, 1
        while name in self:
            name = f"{wanted} (new on {format_utc(time)[:10]}{f', number {number}' * (number > 1)})"
            number += 1
        self._keys.update(_keys_of(name))
        return name


def _keys_of(name: str) -> tuple[tuple[str, str], ...]:
    return name_appearances(sanitize("".join(name.split())))

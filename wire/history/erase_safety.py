"""The conditions under which an Erase leaves the key with the Main group, whatever is withheld (R16).

A Main node that lacks a governance entry can be made to erase its share for a rival of that entry. Only a
dealing and a unanimous vote need every holder, so only these show what all Main nodes know.
"""

from collections.abc import Collection

from wire.history.state import Entry, list_chain
from wire.intents.intent import ROLE_CHANGE, HistoryLink


class MainKnowledge:
    """The governance entries that all holders of a Main set know when they approve an Erase after `tip`."""

    def __init__(
        self, entries: Collection[Entry], tip: bytes, set_hash: bytes, *, is_unanimous: bool
    ) -> None:
        self._entries = {each.digest: each for each in entries}
        self._chain = list_chain(self._entries, tip)
        dealing = next((each for each in entries if each.set_hash == set_hash), None)
        last = tip if is_unanimous else dealing.link.after if dealing else b""
        self._known = {each.digest for each in list_chain(self._entries, last)}
        self._own_entry = {dealing.digest} if dealing and dealing.intent.extends_chain else set[bytes]()

    def may_miss_change(self) -> bool:
        """Return whether a holder may not know of a RoleChange or a settlement."""
        newer = (each for each in self._chain if each.digest not in self._known)
        return any(each.intent.type == ROLE_CHANGE or each.link.settles for each in newer)

    def may_follow(self, change: HistoryLink) -> bool:
        """Return whether a holder could still get a governance entry with this link, and see no conflict."""
        chains = (list_chain(self._entries, each) for each in (change.after, *change.settles))
        return self._known | self._own_entry <= {each.digest for chain in chains for each in chain}

"""The limits on the open requests that a node stores, which keep a hostile coordinator from filling its disk.

Any request may use the shared capacity. Beyond it, places are reserved, so that the open requests of one
vault shut out neither other vaults nor a Recovery. The node enforces these limits, and the coordinator
applies them too, in order to hold back and explain what the node would ignore.
"""

from collections import Counter
from dataclasses import dataclass, field

from wire.intents.intent import RECOVERY, SIGN

MAX_OPEN_REQUESTS = 500
MAX_OPEN_BYTES = 64 << 20
# A vault with fewer open requests than this may use the places that are reserved for Sign requests.
RESERVED_PER_VAULT = 10
# The reserved places, in the order in which they fill up. A request may also use the earlier ones. Their sum
# with the shared capacity stays below the number of requests that a node can report (`MAX_KNOWN_REQUESTS`).
RESERVED_FOR_SIGN, RESERVED_FOR_OTHER_TYPES, RESERVED_FOR_RECOVERY = 300, 80, 20
# Each reserved place adds this much to the limit on the size of all documents.
_RESERVED_BYTES = 256 << 10


@dataclass
class NodeLoad:
    """The open requests that a node stores: their number, the size of their documents, and their vaults."""

    count: int = 0
    size: int = 0
    by_vault: Counter[str] = field(default_factory=Counter)

    def add(self, vault_id: str, size: int, count: int = 1) -> None:
        self.count += count
        self.size += size
        self.by_vault[vault_id] += count

    def has_room(self, type: str, vault_id: str) -> bool:
        """Return whether the node stores another request."""
        reserved = self._count_reserved_places(type, vault_id)
        return (
            self.count < MAX_OPEN_REQUESTS + reserved
            and self.size < MAX_OPEN_BYTES + reserved * _RESERVED_BYTES
        )

    def vaults_without_reserve(self) -> list[str]:
        """Return the ids of the vaults whose Sign requests may use only the shared capacity."""
        return [vault_id for vault_id, count in self.by_vault.items() if count >= RESERVED_PER_VAULT]

    def _count_reserved_places(self, type: str, vault_id: str) -> int:
        if type == SIGN:
            return RESERVED_FOR_SIGN if self.by_vault[vault_id] < RESERVED_PER_VAULT else 0
        return (
            RESERVED_FOR_SIGN + RESERVED_FOR_OTHER_TYPES + (RESERVED_FOR_RECOVERY if type == RECOVERY else 0)
        )

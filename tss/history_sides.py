"""The side of a vault's history that the database follows (R39).

The rows can show only one side of a conflict, and the coordinator builds the settlement from that side. The
choice gives no authority, because the nodes decide which settlement they vote for.
"""

from collections.abc import Collection, Iterator, Mapping

from wire.history.state import Entry, Side, VaultState, compute_side
from wire.intents.intent import NamedSet


def choose_side(state: VaultState, tip: bytes, own_sets: Collection[bytes], choice: bytes = b"") -> Side:
    """Return a side without rival sets, which stays as close as possible to `tip` and `own_sets`.

    `choice` is the tip of a side or the hash of a rival set, and takes precedence over both.
    """

    def rank(side: Side) -> tuple[bool, ...]:
        continues = any(entry.digest == tip for entry in side.chain)
        settles = any(tip in entry.link.settles for entry in side.chain)
        return side.tip == choice, side.tip == tip, continues, settles

    side, dealt = max(state.sides, key=rank), map_dealings(state)
    chosen = {each.certificate_hash for each in walk_back(dealt, choice)}
    winners = set[bytes]()
    while side.rivals:
        slots = {key: (dealt[key].intent.target.epoch, group) for key, group in side.rivals.items()}
        # The earliest epoch comes first, because a losing set takes its successors with it.
        first = min(slots.values())
        rivals = sorted(key for key, slot in slots.items() if slot == first)
        winners.add(dealt[max(rivals, key=lambda key: (key in chosen, key in own_sets))].digest)
        side = compute_side(state.entries, side.tip, keeps=winners)
    return side


def list_unproved_groups(state: VaultState) -> set[str]:
    """Return the ids of the groups that only a switch names, possibly with an outdated or false set."""
    entries = state.entries.values()
    used = [each.intent.source for each in entries]
    used += [each.intent.target for each in entries if each.set_hash or each.intent.extends_chain]
    named = {each.group_id for entry in entries for each in entry.link.sets}
    return named - {each.group_id for each in used if each}


def map_dealings(state: VaultState) -> dict[bytes, Entry]:
    """Return the entries that created a share set, by its hash."""
    return {entry.set_hash: entry for entry in state.entries.values() if entry.set_hash}


def walk_back(dealt: Mapping[bytes, Entry], set_hash: bytes) -> Iterator[NamedSet]:
    """Yield a set that an entry created, and the earlier sets of its group that the entries name."""
    if set_hash in dealt:
        target = dealt[set_hash].intent.target
        yield NamedSet(target.group_id, target.epoch, set_hash)
    while set_hash in dealt and (target := dealt[set_hash].intent.target).certificate_hash:
        set_hash = target.certificate_hash
        yield NamedSet(target.group_id, target.epoch - 1, set_hash)

"""The side of a vault's history that the database follows (R39).

The rows can show only one side of a conflict, and the coordinator builds the settlement from that side. The
choice gives no authority, because the nodes decide which settlement they vote for.
"""

from collections.abc import Collection, Iterator, Mapping

from wire.history.state import Entry, Side, VaultState, compute_side
from wire.intents.intent import ROLE_CHANGE, NamedSet


def choose_side(state: VaultState, tip: bytes, own_sets: Collection[bytes], choice: bytes = b"") -> Side:
    """Return a side without rival sets, which stays as close as possible to `tip` and `own_sets`.

    `choice` is the tip of a side or the hash of a rival set, and takes precedence over both.
    """

    def rank(side: Side) -> tuple[bool, ...]:
        continues = any(entry.digest == tip for entry in side.chain)
        settles = any(tip in entry.link.settles for entry in side.chain)
        return side.tip == choice, side.tip == tip, continues, settles

    def rank_line(newest: NamedSet) -> tuple[bool, int, bytes]:
        epochs = {each.certificate_hash: each.epoch for each in walk_back(dealt, newest.certificate_hash)}
        own_epoch = max(epoch if key in own_sets else 0 for key, epoch in epochs.items())
        return choice in epochs, own_epoch, newest.certificate_hash

    side, dealt, winners = max(state.sides, key=rank), map_dealings(state), list[NamedSet]()
    while side.rivals:
        winners.append(max(_list_line_ends(side, dealt, min(side.rivals.values())), key=rank_line))
        side = compute_side(state.entries, side.tip, keeps=winners)
    return side


def _list_line_ends(side: Side, dealt: Mapping[bytes, Entry], group_id: str) -> set[NamedSet]:
    """Return the group's rival sets, each replaced by its newest known successors."""
    found = {dealt[key].created_set for key, group in side.rivals.items() if group == group_id}
    replaced = set[NamedSet]()
    for entry in sorted(dealt.values(), key=lambda each: each.intent.target.epoch):
        if entry.replaced_set in found:
            found.add(entry.created_set)
            replaced.add(entry.replaced_set)
    return found - replaced


def list_unproved_groups(state: VaultState) -> set[str]:
    """Return the ids of the groups that only a switch names, possibly with an outdated or false set."""
    entries = state.entries.values()
    used = [each.intent.source for each in entries]
    used += [each.intent.target for each in entries if each.set_hash or each.intent.type == ROLE_CHANGE]
    named = {each.group_id for entry in entries for each in entry.link.sets}
    return named - {each.group_id for each in used if each}


def map_dealings(state: VaultState) -> dict[bytes, Entry]:
    """Return the entries that created a share set, by its hash."""
    return {entry.set_hash: entry for entry in state.entries.values() if entry.set_hash}


def walk_back(dealt: Mapping[bytes, Entry], set_hash: bytes) -> Iterator[NamedSet]:
    """Yield a set that an entry created, and the earlier sets of its group that the entries name."""
    if set_hash in dealt:
        yield dealt[set_hash].created_set
    while set_hash in dealt and (target := dealt[set_hash].intent.target).certificate_hash:
        set_hash = target.certificate_hash
        yield NamedSet(target.group_id, target.epoch - 1, set_hash)

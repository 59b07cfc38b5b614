"""A vault's state as a pure function of the set of its verified entries (R39).

Governance entries form a tree by `history.after`, and share sets are ordered by the sets that they replace.
No date, id or order of arrival decides anything, so everybody who has the same entries has the same state.
docs/reference/vault-history.md explains the rules, and tests/model/ checks them.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from itertools import groupby

from wire.intents import erase_proof
from wire.intents.intent import (
    CONVERTED,
    ERASE,
    EXPORT,
    POLICY_CHANGE,
    RECOVERY,
    REFRESH,
    RETIRED,
    ROLE_CHANGE,
    HistoryLink,
    Intent,
    NamedSet,
)
from wire.policy.vault_policy import VaultPolicy


@dataclass(frozen=True)
class Entry:
    """A verified entry: its intent, the hash of the set that it created, and the policy after it."""

    intent: Intent
    set_hash: bytes = b""
    policy: VaultPolicy | None = None

    @property
    def digest(self) -> bytes:
        return self.intent.digest()

    @property
    def link(self) -> HistoryLink:
        return self.intent.history or HistoryLink()

    @property
    def created_set(self) -> NamedSet:
        return NamedSet(self.intent.target.group_id, self.intent.target.epoch, self.set_hash)


@dataclass(frozen=True)
class Governance:
    """A vault's policy and Main group. `main_since` is only shown, and compared in policy statements.

    `former_mains` says for each former Main group whether it is `RETIRED` or `CONVERTED`.
    """

    policy_hash: bytes
    main_group_id: str
    main_since: int
    former_mains: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class Side:
    """The state that follows from one chain of governance entries, which is listed oldest first.

    * `sets` has each group's live set, also if the group is in `retired`.
    * `rivals` has the hashes of the sets that are in dispute, `dropped` those of the sets that have lost a
      dispute, and `obsolete` those of the sets to erase.
    * `erased` has the Erase entries that count.
    * `overruled_mains` has the groups that a Recovery made Main on another side. They do not sign.
    * `revoked` has the nodes that were replaced on the way to the live sets (R6), and `unrevoked` those that
      only dropped or disputed sets have replaced. These keep their vote, or their side could not settle.
    * `settled` says whether a conflict was ever settled on this side.
    * `overtaken` pairs each governance entry that is in doubt with the entry that replaced its deciders.
    """

    chain: tuple[Entry, ...]
    governance: Governance
    sets: Mapping[str, NamedSet]
    rivals: Mapping[bytes, str]
    dropped: frozenset[bytes]
    obsolete: frozenset[bytes]
    erased: tuple[Entry, ...]
    overruled_mains: frozenset[str]
    revoked: frozenset[str]
    unrevoked: frozenset[str]
    settled: bool
    overtaken: tuple[tuple[Entry, Entry], ...] = ()

    @property
    def tip(self) -> bytes:
        return self.chain[-1].digest

    @property
    def retired(self) -> frozenset[str]:
        """Return the ids of the groups that may no longer sign, deal or decide."""
        former = {group for group, outcome in self.governance.former_mains.items() if outcome != CONVERTED}
        return frozenset(former | {each.intent.target.group_id for each in self.erased})

    @property
    def usable(self) -> frozenset[tuple[bytes, bytes]]:
        """Return the policy hash and the certificate hash of each set that can be used on this side."""
        barred = self.retired | self.overruled_mains | set(self.rivals.values())
        sets = (each for group, each in self.sets.items() if group not in barred)
        return frozenset((self.governance.policy_hash, each.certificate_hash) for each in sets)


@dataclass(frozen=True)
class VaultState:
    """A vault's state. It has one side unless there is a conflict.

    `conflict` has the entry digests and certificate hashes that are in dispute. `entries` are those that
    count, which are all whose chain of governance entries is complete.
    """

    entries: Mapping[bytes, Entry]
    sides: tuple[Side, ...]
    conflict: frozenset[bytes]

    @property
    def exported(self) -> bool:
        return any(entry.intent.type == EXPORT for entry in self.entries.values())

    def lapsed_erases(self, group_id: str, now: int) -> frozenset[bytes]:
        """Return the digests of a group's Erase entries that are too old to act on, if there is a conflict.

        The group's own settlement overrules them, because they would otherwise overtake it.
        """
        erases = (each for side in self.sides for each in side.erased if self.conflict)
        own = (each for each in erases if each.intent.target.group_id == group_id)
        return frozenset(each.digest for each in own if now >= erase_proof.valid_until(each.intent))

    def approvals_to_settle(self, type: str, holders: int) -> int:
        """Return how many of a group's holders must approve a settlement to satisfy every side's policy."""
        policies = filter(None, (side.chain[-1].policy for side in self.sides))
        return min(holders, max((policy.approvals_for(type, holders) for policy in policies), default=0))


def apply(before: Governance, intent: Intent) -> Governance | None:
    """Return the governance after a request, or None if the request does not start from `before`."""
    main, source = before.main_group_id, intent.source
    if source is None or intent.policy_hash != before.policy_hash:
        return None
    if intent.type == RECOVERY:
        is_entitled = source.role == "recovery" and [each.group_id for each in intent.retires] == [main]
    elif intent.type == ROLE_CHANGE:
        is_entitled = (
            source.role == "recovery" or source.group_id == main
        ) and intent.target.group_id != main
    else:
        is_entitled = intent.type == POLICY_CHANGE and source.group_id == main
    return apply_unchecked(before, intent) if is_entitled else None


def apply_unchecked(before: Governance, intent: Intent) -> Governance:
    """Return the governance after a PolicyChange, RoleChange or Recovery that the caller has accepted."""
    main, target = before.main_group_id, intent.target.group_id
    if intent.type == POLICY_CHANGE:
        return replace(before, policy_hash=intent.new_policy_hash)
    if target == main:
        return before
    former = {group: outcome for group, outcome in before.former_mains.items() if group != target}
    former[main] = intent.original_main or RETIRED
    return Governance(before.policy_hash, target, intent.not_before, former)


def list_chain(entries: Mapping[bytes, Entry], tip: bytes) -> list[Entry]:
    """Return the governance entries from the root to `tip`, or none if `tip` is not among the entries."""
    chain = []
    while entry := entries.get(tip):
        chain.append(entry)
        tip = entry.link.after
    return chain[::-1]


def compute_state(entries: Iterable[Entry]) -> VaultState | None:
    """Return the state that these verified entries prove, or None if no root is among them."""
    counted = _find_counted(entries)
    governing = [each for each in counted.values() if each.intent.extends_chain]
    named = {digest for each in governing for digest in (each.link.after, *each.link.settles)}
    tips = [compute_side(counted, digest) for digest in sorted({each.digest for each in governing} - named)]
    conflict = {side.tip for side in tips if len(tips) > 1 or side.overtaken}
    sides = {side.tip: side for side in tips}
    todo = list(tips)
    while todo:
        side = todo.pop()
        conflict |= side.rivals.keys()
        for entry, by in side.overtaken:
            conflict |= {entry.digest, by.digest} if by.intent.type == ERASE else {entry.digest}
            # The vault may continue without an overtaken entry, or with what that entry overruled.
            for other in (entry.link.after, *entry.link.settles):
                if other not in sides and other in counted and counted[other].intent.extends_chain:
                    sides[other] = compute_side(counted, other)
                    todo.append(sides[other])
    return VaultState(counted, tuple(sides.values()), frozenset(conflict)) if tips else None


def compute_side(
    entries: Mapping[bytes, Entry],
    tip: bytes,
    settles: Collection[bytes] = (),
    keeps: Iterable[NamedSet] = (),
) -> Side:
    """Return the state at a governance entry. `settles` and `keeps` are those of a settlement after it."""
    chain = list_chain(entries, tip)
    overruled_entries = {*settles, *(digest for entry in chain for digest in entry.link.settles)}
    kept = _find_kept(chain) | {each.group_id: each for each in keeps}
    governance = _start(chain[0].intent)
    for entry in chain[1:]:
        governance = apply(governance, entry.intent) or governance
    dealt, rivals, dropped = _find_dealt_sets(entries, kept)
    sets = {each.group_id: each for each in chain[0].link.sets}
    created = (*kept.values(), *(entry.created_set for entry in dealt.values()))
    sets |= {each.group_id: each for each in sorted(created, key=lambda each: each.epoch)}
    replaced = [dealt[each.certificate_hash] for each in sets.values() if each.certificate_hash in dealt]
    erased = tuple(
        entry
        for digest, entry in entries.items()
        if entry.intent.type == ERASE
        and entry.intent.target.certificate_hash not in dropped
        and digest not in overruled_entries
    )
    # A Recovery into a new group retires the old Main group only on its own side.
    retiring = [each.intent.target.certificate_hash for each in replaced]
    # An intent can name any hash as retired, so only a set that is known to be that group's counts.
    groups = {each.certificate_hash: each.group_id for each in chain[0].link.sets}
    groups |= {each.set_hash: each.intent.target.group_id for each in entries.values() if each.set_hash}
    retired = (each for entry in chain for each in entry.intent.retires)
    retiring += [
        each.certificate_hash for each in retired if groups.get(each.certificate_hash) == each.group_id
    ]
    obsolete = _with_ancestors(retiring, dealt)
    recovered = {each.intent.target.group_id for each in dealt.values() if each.intent.type == RECOVERY}
    overruled = frozenset(recovered - {governance.main_group_id, *governance.former_mains})
    live = (each.certificate_hash for group, each in sets.items() if group not in overruled)
    revoked, unrevoked = _find_revoked(entries.values(), _with_ancestors(live, dealt), {*rivals, *dropped})
    side = Side(
        tuple(chain),
        governance,
        sets,
        rivals,
        frozenset(dropped),
        obsolete,
        erased,
        overruled,
        revoked,
        unrevoked,
        bool(overruled_entries),
    )
    return replace(side, overtaken=tuple(_find_overtaken(side, entries, dealt.values())))


def _start(root: Intent) -> Governance:
    return Governance(root.new_policy_hash or root.policy_hash, root.target.group_id, root.not_before)


def _find_counted(entries: Iterable[Entry]) -> dict[bytes, Entry]:
    """Return the entries that a valid chain of governance entries leads to, sorted by digest."""
    followers = defaultdict[bytes, list[Entry]](list)
    for entry in entries:
        followers[entry.link.after].append(entry)
    counted = {}
    todo = [(root, _start(root.intent)) for root in followers[b""] if root.intent.history is not None]
    while todo:
        entry, governance = todo.pop()
        counted[entry.digest] = entry
        for follower in followers.pop(entry.digest, ()):
            if not follower.intent.extends_chain:
                counted[follower.digest] = follower
            elif after := apply(governance, follower.intent):
                todo.append((follower, after))
    return dict(sorted(counted.items()))


def _find_kept(chain: Iterable[Entry]) -> dict[str, NamedSet]:
    """Return for each group the set that the latest settlement of its rivals keeps."""
    return {each.group_id: each for entry in chain for each in entry.link.keeps}


def _find_dealt_sets(
    entries: Mapping[bytes, Entry], kept: Mapping[str, NamedSet]
) -> tuple[dict[bytes, Entry], dict[bytes, str], set[bytes]]:
    """Return the entries of the sets that are not dropped by hash, each rival's group, and the dropped sets.

    A set counts whichever side it was dealt on, because its holders have erased their older shares.
    """
    by_group = defaultdict[str, dict[bytes, Entry]](dict)
    for entry in sorted((x for x in entries.values() if x.set_hash), key=lambda x: x.intent.target.epoch):
        by_group[entry.intent.target.group_id][entry.set_hash] = entry
    dealt, rivals, dropped = dict[bytes, Entry](), dict[bytes, str](), set[bytes]()
    for group_id, sets in by_group.items():
        winner = kept.get(group_id)
        losers, doubtful = _find_losers(entries, sets, winner) if winner else (set(), set())
        left = {key: entry for key, entry in sets.items() if key not in losers}
        dealt |= left
        dropped |= losers
        rivals |= dict.fromkeys(_find_rivals(left, winner.epoch if winner else 0, doubtful), group_id)
    return dealt, rivals, dropped


def _find_losers(
    entries: Mapping[bytes, Entry], sets: Mapping[bytes, Entry], kept: NamedSet
) -> tuple[set[bytes], set[bytes]]:
    """Return the sets of a group that a settlement drops, and those of which it is unknown whether it does.

    A settlement names the set that continues and not its rivals, because more of those can appear: a hostile
    participant can complete a ceremony after it has falsely stated that it abandoned it.
    """

    def missed_settlement(key: bytes) -> bool:
        return _find_kept(list_chain(entries, sets[key].digest)).get(kept.group_id) != kept

    line = _with_ancestors([kept.certificate_hash], sets)
    losers, doubtful, is_outdated = set[bytes](), set[bytes](), False
    for epoch, predecessors in _list_epochs(sets):
        losers |= {key for key, before in predecessors.items() if before in losers}
        left = predecessors.keys() - losers
        if epoch <= kept.epoch:
            # Before a gap in the line of the kept set, a set without a rival may belong to that line.
            if len(left) > 1 or epoch > kept.epoch - len(line):
                losers |= left - line
        elif epoch == kept.epoch + 1:
            losers |= {key for key in left if predecessors[key] != kept.certificate_hash}
            is_outdated = any(map(missed_settlement, left - losers))
        else:
            # After a gap, a set may descend from either side. The holders of the kept set still have their
            # shares, unless they can show that it had been replaced without regard to the settlement.
            detached = (key for key in left if predecessors[key] not in sets and missed_settlement(key))
            (doubtful if is_outdated else losers).update(detached)
    return losers, doubtful


def _find_rivals(sets: Mapping[bytes, Entry], settled_epoch: int, doubtful: set[bytes]) -> list[bytes]:
    """Return the sets of a group between which a settlement must choose."""
    rivals, last, last_epoch = list[bytes](), list[bytes](), 0
    for epoch, predecessors in _list_epochs(sets):
        if epoch <= settled_epoch:
            continue
        has_gap = any(before not in sets for before in predecessors.values())
        # A gap alone is no conflict, because entries arrive in any order.
        if has_gap and last and (rivals or last_epoch == epoch - 1 or doubtful & predecessors.keys()):
            rivals += [*last, *predecessors]
        elif len(predecessors) > 1:
            rivals += predecessors
        last, last_epoch = list(predecessors), epoch
    return rivals


def _list_epochs(sets: Mapping[bytes, Entry]) -> Iterator[tuple[int, dict[bytes, bytes]]]:
    """Yield each epoch of a group's sorted sets, with the hashes of its sets and their predecessors."""
    for epoch, entries in groupby(sets.values(), lambda entry: entry.intent.target.epoch):
        yield epoch, {entry.set_hash: entry.intent.target.certificate_hash for entry in entries}


def _find_revoked(
    entries: Iterable[Entry], line: Collection[bytes], doubtful: set[bytes]
) -> tuple[frozenset[str], frozenset[str]]:
    """Return `Side.revoked` and `Side.unrevoked`. The successors of the `doubtful` sets are doubtful too."""
    revoked, unrevoked = set[str](), set[str]()
    for entry in sorted(
        (each for each in entries if each.set_hash), key=lambda each: each.intent.target.epoch
    ):
        replaced = {each.old for each in entry.intent.replaces}
        if entry.set_hash in doubtful or entry.intent.target.certificate_hash in doubtful:
            doubtful.add(entry.set_hash)
            unrevoked |= replaced
        elif entry.set_hash in line:
            revoked |= replaced
    return frozenset(revoked), frozenset(unrevoked - revoked)


def _with_ancestors(hashes: Iterable[bytes], dealt: Mapping[bytes, Entry]) -> frozenset[bytes]:
    """Return these certificate hashes with those of the sets that they have replaced."""
    found = set[bytes]()
    for each in hashes:
        while each and each not in found:
            found.add(each)
            each = dealt[each].intent.target.certificate_hash if each in dealt else b""
    return frozenset(found)


def _find_overtaken(
    side: Side, entries: Mapping[bytes, Entry], dealings: Iterable[Entry]
) -> Iterator[tuple[Entry, Entry]]:
    """Yield each unsettled governance entry whose deciders were replaced or erased by an entry that did not
    know of it, with that entry. An Erase also overtakes the entry that made its group Main, if the group is
    still Main or the Erase did not know of that entry.
    """
    chain, main = side.chain, side.governance.main_group_id
    positions = {entry.digest: position for position, entry in enumerate(chain)}
    settled = {
        each for entry in chain if entry.link.settles for each in (entry.link.after, *entry.link.settles)
    }
    for other in (*side.erased, *(each for each in dealings if each.intent.type != REFRESH)):
        target, is_erase, seen = other.intent.target, other.intent.type == ERASE, other.link.after
        if is_erase and target.group_id == main:
            moves = (each for each in chain[::-1] if each.intent.type != POLICY_CHANGE)
            yield next((each for each in moves if each.intent.target.group_id == main), chain[-1]), other
        while seen and seen not in positions:
            seen = entries[seen].link.after
        for entry in chain[positions.get(seen, 0) + 1 :]:
            source = entry.intent.source
            if source is None or entry.digest in settled:
                continue
            lost_deciders = source.group_id == target.group_id and (is_erase or target.epoch > source.epoch)
            if lost_deciders or (is_erase and entry.intent.target.group_id == target.group_id):
                yield entry, other

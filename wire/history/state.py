"""A vault's state as a pure function of the set of its verified entries (R39).

Governance entries form a tree by `history.after`, and share sets are ordered by the sets that they replace.
No date, id or order of arrival decides anything, so everybody who has the same entries has the same state.
docs/specification/vault-history.md explains the rules, and tests/model/ checks them.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace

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
    def id(self) -> bytes:
        """Return the name under which the entry is stored and exchanged.

        A dealing is named by its set, because restored nodes can complete the same request a second time.
        """
        return self.set_hash if self.set_hash and self.intent.source else self.digest

    @property
    def link(self) -> HistoryLink:
        return self.intent.history or HistoryLink()

    @property
    def created_set(self) -> NamedSet:
        return NamedSet(self.intent.target.group_id, self.intent.target.epoch, self.set_hash)

    @property
    def replaced_set(self) -> NamedSet:
        target = self.intent.target
        return NamedSet(target.group_id, target.epoch - 1, target.certificate_hash)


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
    count, which are all whose chain of governance entries is complete. Their keys are their digests, and
    a further entry of the same request has its set's hash appended.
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

    def approvals_to_settle(self, after: bytes, role: str, holders: int) -> int:
        """Return how many holders of a group must approve a settlement that continues from `after`.

        It must meet each number of approvals that another side has and that it gives up. A Recovery group
        decides no export or payment, so their numbers do not apply to it.
        """
        own, numbers = self.entries[after].policy, [0]
        for policy in filter(None, (side.chain[-1].policy for side in self.sides)):
            numbers.append(policy.required_approvals)
            if own is not None and role != "recovery":
                numbers += [policy.export_approvals] * (policy.export_approvals > own.export_approvals)
                numbers += (tier.highest_number for tier in policy.spending if tier not in own.spending)
        return min(holders, max(numbers))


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
    if not is_entitled:
        return None
    target = intent.target.group_id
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
    keeps: Collection[NamedSet] = (),
) -> Side:
    """Return the state at a governance entry. `settles` and `keeps` are those of a settlement after it."""
    chain = list_chain(entries, tip)
    overruled_entries = {*settles, *(digest for entry in chain for digest in entry.link.settles)}
    governance, dealings = _apply_chain(chain), find_dealings(entries)
    kept = {each.group_id: each for each in (*(x for entry in chain for x in entry.link.keeps), *keeps)}
    dropped = _find_dropped(dealings, kept)
    dealt = {key: entry for key, entry in dealings.items() if key not in dropped}
    rivals = _find_rivals(dealt, kept)
    sets = _find_live_sets(chain, keeps, dealings, dealt)
    overruled_mains = _find_overruled_mains(dealt.values(), governance)
    live = (each.certificate_hash for group, each in sets.items() if group not in overruled_mains)
    revoked, unrevoked = _find_revoked(entries.values(), _with_ancestors(live, dealt), {*rivals, *dropped})
    side = Side(
        chain=tuple(chain),
        governance=governance,
        sets=sets,
        rivals=rivals,
        dropped=frozenset(dropped),
        obsolete=_find_obsolete(entries.values(), chain, sets.values(), dealt),
        erased=_find_erases(entries, (*chain[0].link.sets, *sets.values()), dealt, overruled_entries),
        overruled_mains=overruled_mains,
        revoked=revoked,
        unrevoked=unrevoked,
        settled=bool(overruled_entries),
    )
    return replace(side, overtaken=tuple(_find_overtaken(side, entries, dealt.values())))


def _apply_chain(chain: list[Entry]) -> Governance:
    governance = _start(chain[0].intent)
    for entry in chain[1:]:
        governance = apply(governance, entry.intent) or governance
    return governance


def _find_live_sets(
    chain: list[Entry], keeps: Iterable[NamedSet], dealings: Collection[bytes], dealt: Mapping[bytes, Entry]
) -> dict[str, NamedSet]:
    """Return each group's set with the highest epoch, or else the set that the switch names."""
    decided = {each.group_id: each for each in (*_list_decided_sets(chain), *keeps)}
    created = [each for each in decided.values() if each.certificate_hash not in dealings]
    created += (entry.created_set for entry in dealt.values())
    return {each.group_id: each for each in (*chain[0].link.sets, *sorted(created, key=lambda x: x.epoch))}


def _find_overruled_mains(dealt: Iterable[Entry], governance: Governance) -> frozenset[str]:
    recovered = {each.intent.target.group_id for each in dealt if each.intent.type == RECOVERY}
    return frozenset(recovered - {governance.main_group_id, *governance.former_mains})


def _find_erases(
    entries: Mapping[bytes, Entry], sets: Iterable[NamedSet], dealt: Iterable[bytes], overruled: set[bytes]
) -> tuple[Entry, ...]:
    """Return the Erase entries whose share set counts, unless a settlement has overruled them."""
    known = {*dealt, *(each.certificate_hash for each in sets)}
    erases = (each for key, each in entries.items() if each.intent.type == ERASE and key not in overruled)
    return tuple(each for each in erases if each.intent.target.certificate_hash in known)


def _find_obsolete(
    entries: Iterable[Entry], chain: list[Entry], live: Iterable[NamedSet], dealt: Mapping[bytes, Entry]
) -> frozenset[bytes]:
    """Return the sets that a live set has replaced, or that a Recovery on this side has retired."""
    ended = [
        dealt[x.certificate_hash].replaced_set.certificate_hash for x in live if x.certificate_hash in dealt
    ]
    # An intent can name any hash as retired, so only a set that is known to be that group's counts.
    groups = {each.certificate_hash: each.group_id for each in chain[0].link.sets}
    groups |= {each.set_hash: each.intent.target.group_id for each in entries if each.set_hash}
    retired = (each for entry in chain for each in entry.intent.retires)
    ended += (each.certificate_hash for each in retired if groups.get(each.certificate_hash) == each.group_id)
    return _with_ancestors(ended, dealt)


def _start(root: Intent) -> Governance:
    return Governance(root.new_policy_hash or root.policy_hash, root.target.group_id, root.not_before)


def _find_counted(entries: Iterable[Entry]) -> dict[bytes, Entry]:
    """Return the entries that a valid chain of governance entries leads to, sorted by digest."""
    followers = defaultdict[bytes, list[Entry]](list)
    first, repeated = dict[bytes, Entry](), []
    for entry in sorted(entries, key=lambda each: each.set_hash):
        if first.setdefault(entry.digest, entry).set_hash == entry.set_hash:
            followers[entry.link.after].append(entry)
        else:
            repeated.append(entry)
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
    counted |= {each.digest + each.set_hash: each for each in repeated if each.digest in counted}
    return dict(sorted(counted.items()))


def find_dealings(entries: Mapping[bytes, Entry]) -> dict[bytes, Entry]:
    """Return the entries of the sets whose line is complete, by hash and in the order of their epochs.

    A line begins with a group's first set, or with the successor of a set from before the switch. Nobody
    can tell from which set a set after a gap descends. It can be ignored, because its holders have its line.
    A set counts whichever side it was dealt on, because its holders have erased their older shares.
    """
    known, dealings = {each for entry in entries.values() for each in entry.link.sets}, {}
    for entry in sorted((x for x in entries.values() if x.set_hash), key=lambda x: x.intent.target.epoch):
        if entry.intent.target.epoch == 1 or entry.link.starts_line or entry.replaced_set in known:
            known.add(entry.created_set)
            dealings[entry.set_hash] = entry
    return dealings


def list_proved_sets(entries: Iterable[Entry]) -> set[NamedSet]:
    """Return the share sets for which these entries have the proofs of t holders, whether or not they count.

    Former holders can have invented any other set, including one that a switch names.
    """
    proved = set()
    for entry in entries:
        intent = entry.intent
        proved |= {intent.source.named_set} if intent.source else set()
        proved |= {intent.target.named_set} if intent.type == ROLE_CHANGE else set()
        proved |= {entry.created_set} if entry.set_hash else set()
    return proved


def is_outside(entries: Iterable[Entry], set_hash: bytes, dropped: Collection[bytes]) -> bool:
    """Return whether a set has no entry or was dropped, and no entry has ended it.

    What the entries say about its group's id may then concern other shares.
    """
    return not any(
        set_hash == each.intent.target.certificate_hash
        or (set_hash == each.set_hash and set_hash not in dropped)
        for each in entries
    )


def _list_decided_sets(chain: Iterable[Entry]) -> Iterator[NamedSet]:
    """Yield the sets that governance entries keep or create. They replace older ones even without a line."""
    for entry in chain:
        yield from entry.link.keeps
        if entry.set_hash:
            yield entry.created_set


def _find_dropped(dealings: Mapping[bytes, Entry], kept: Mapping[str, NamedSet]) -> set[bytes]:
    """Return the sets that are known to be neither ancestors nor successors of their group's kept set.

    A settlement names the set that continues and not its rivals, because more of those can appear: a hostile
    participant can complete a ceremony after it has falsely stated that it abandoned it.
    """
    successors = {each.certificate_hash for each in kept.values()}
    ancestors, dropped = _with_ancestors(successors, dealings), set[bytes]()
    for key, entry in dealings.items():
        target = entry.intent.target
        if (winner := kept.get(target.group_id)) is None or key in ancestors:
            continue
        if target.certificate_hash in successors:
            successors.add(key)
        elif winner.certificate_hash in dealings or target.epoch >= winner.epoch:
            dropped.add(key)
    return dropped


def _find_rivals(dealt: Mapping[bytes, Entry], kept: Mapping[str, NamedSet]) -> dict[bytes, str]:
    """Return the group of each unsettled set that shares its predecessor, or starts a second line."""
    places = {}
    for key, entry in dealt.items():
        target = entry.intent.target
        if target.group_id not in kept or target.epoch > kept[target.group_id].epoch:
            places[key] = (
                target.group_id,
                target.certificate_hash if target.certificate_hash in dealt else b"",
            )
    counts = Counter(places.values())
    return {key: place[0] for key, place in places.items() if counts[place] > 1}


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
            if lost_deciders and entry.link.settles and entry.intent.type == RECOVERY:
                lost_deciders = not is_outside(entries.values(), source.certificate_hash, side.dropped)
            if lost_deciders or (is_erase and entry.intent.target.group_id == target.group_id):
                yield entry, other

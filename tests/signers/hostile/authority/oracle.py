"""The promise of docs/specification/vault-history.md. This module imports nothing from the product.

The oracle does not compute a state from entries. It records what the holders really completed, each request
with the state on which it was built, and compares the nodes with that record. Hashes and digests are hex.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace

from tests.signers.hostile.model import Violation

THRESHOLD = 2


@dataclass(frozen=True)
class Shares:
    """A share set that a real ceremony has created. `members` has one letter for each holder."""

    group: str
    role: str
    members: str
    epoch: int
    hash: str = field(repr=False)


@dataclass(frozen=True)
class State:
    """The vault after `requests`. `groups` has the groups in use. `tip` is "" until the history is proved."""

    policy: str
    main: str
    groups: Mapping[str, Shares]
    tip: str = ""
    requests: tuple[Completed, ...] = field(default=(), repr=False)

    @property
    def main_shares(self) -> Shares:
        return self.groups[self.main]

    def without(self, group: str) -> State:
        return replace(self, groups={name: each for name, each in self.groups.items() if name != group})

    def with_shares(self, shares: Shares) -> State:
        return replace(self, groups={**self.groups, shares.group: shares})


@dataclass(frozen=True, eq=False)
class Completed:
    """A request that enough holders have approved on their nodes, and whose ceremony has a result."""

    type: str
    digest: str
    before: State = field(repr=False)
    governs: bool = False
    settles: bool = False


@dataclass(frozen=True)
class Observation:
    """What one node enforces and has stored. `held` has the sets of which it has an unerased share."""

    policy: str
    main: str
    tip: str
    conflict: frozenset[str]
    sets: Mapping[str, str]
    stored: frozenset[str]
    entries: frozenset[str]
    held: frozenset[str]
    freezes: frozenset[str]
    objections: frozenset[str]


class Oracle:
    """The judge of the nodes. With `only`, it passes over all other kinds of violation.

    `is_forked` says whether the holders have completed requests that do not build on each other.
    """

    def __init__(self, first: State, only: str = "") -> None:
        self.states, self.is_forked, self._only = [first], False, only
        self._forged: set[str] = set()
        # These are the invented sets that a switch names, each with the true sets from which it descends.
        self.hearsay: dict[str, set[str]] = {}
        self._retired: set[str] = set()
        self._seen: dict[str, Observation] = {}
        self.paused: set[str] = set()
        # These are the holders who have saved their share of each set.
        self.saved: defaultdict[str, set[str]] = defaultdict(set)

    def violated(self, kind: str, details: str) -> None:
        if self._only in ("", kind):
            raise Violation(kind, details)

    @property
    def completed(self) -> list[Completed]:
        return [each.requests[-1] for each in self.states[1:]]

    @property
    def sets(self) -> list[Shares]:
        return list(dict.fromkeys(each for state in self.states for each in state.groups.values()))

    def record(self, request: Completed, after: State) -> State:
        """Record a completed request, and return the state after it."""
        self.is_forked |= request.before is not self.states[-1]
        tip = request.digest if request.governs and after.tip else after.tip
        self.states.append(replace(after, tip=tip, requests=(*request.before.requests, request)))
        return self.states[-1]

    def record_forgery(self, *hashes: str) -> None:
        self._forged.update(hashes)

    def record_hearsay(self, set_hash: str, ancestors: set[str]) -> None:
        """Record an invented set that a switch is about to name.

        No proof shows what happened before a switch. A node that knows only one of the set's `ancestors` may
        therefore take it for the group's set, but must give its holders no authority.
        """
        self._forged.discard(set_hash)
        self.hearsay[set_hash] = ancestors

    def record_retirement(self, *hashes: str) -> None:
        """Record the sets that the holders have replaced by a request of the real coordinator."""
        self._retired.update(hashes)

    def record_restore(self, name: str) -> None:
        self._seen.pop(name, None)
        self.paused.discard(name)

    def check_node(self, name: str, node: Observation) -> None:
        """Check that everything which an honest node has accepted or erased was decided by the holders."""
        accepted = {node.policy, node.tip, *node.conflict, *node.sets.values(), *node.stored, *node.freezes}
        accepted |= node.objections
        if accepted & self._forged or node.main not in {each.main for each in self.states}:
            self.violated("forgery", f"node {name} has accepted {accepted & self._forged or node.main}")
        before, self._seen[name] = self._seen.get(name, node), node
        if before.tip and not node.tip:
            self.violated("switched_back", f"node {name} no longer has a proved history")
        for group, filed in node.sets.items():
            known = before.sets.get(group, filed)
            if filed in self.hearsay and known not in {filed, *self.hearsay[filed]}:
                self.violated("invented_holders", f"node {name} has replaced the true set of group {group}")
        for shares in (each for each in self.sets if each.hash in before.held - node.held):
            if not self._was_given_up(shares):
                self.violated("erased", f"node {name} has erased its share of {shares}")
            if before.conflict and before.conflict == node.conflict:
                self.violated("erased", f"node {name} has erased its share of {shares} during a conflict")
            if name in self.paused:
                self.violated("erased", f"node {name} has erased its share of {shares} during a pause")
            successors = {
                each.sets.get(group) for each in (before, node) for group in (shares.group, each.main)
            }
            is_saved = any(len(self.saved[each]) >= THRESHOLD for each in successors - {shares.hash})
            if before.tip and not is_saved:
                self.violated("erased", f"node {name} has erased its share of {shares} before any backup")

    def _was_given_up(self, shares: Shares) -> bool:
        """Return whether a completed request has replaced, retired or erased the set."""
        return shares.hash in self._retired or any(
            _has(state.requests[-1].before, shares) and not _has(state, shares) for state in self.states[1:]
        )

    def check_payment(self, name: str, approved: Collection[str], needed: int) -> None:
        """Check a node that has begun to sign a payment, which these holders have approved on their nodes."""
        if len(approved) < needed:
            self.violated("forged_approvals", f"node {name} needs {needed} approvals, and has {approved}")

    def check_key_survives(self, nodes: Mapping[str, Observation], lost: Mapping[str, set[str]]) -> None:
        """Check that some set still has enough shares. Shares that a restore has `lost` count as kept."""
        for shares in self.sets:
            if sum(shares.hash in nodes[name].held | lost[name] for name in shares.members) >= THRESHOLD:
                return
        self.violated("key_lost", "no share set has enough shares left")

    def check_agreement(self, nodes: Mapping[str, Observation]) -> None:
        """Check that nodes with the same entries have the same state, or report the same conflict."""
        first_with: dict[frozenset[str], str] = {}
        for name, node in nodes.items():
            other = first_with.setdefault(node.entries, name)
            if node.tip and self._summarise(node) != self._summarise(nodes[other]):
                self.violated("disagreement", f"node {name} has {node}, but node {other} has {nodes[other]}")

    def _summarise(self, node: Observation) -> object:
        # After a switch to an invented set, the same entries leave each node with the set that it knew.
        main_set = None if self.hearsay else node.sets.get(node.main)
        return node.conflict or (node.tip, node.policy, node.main, main_set)

    def check_informed(self, name: str, node: Observation) -> None:
        """Check a node that was given every completed request."""
        last = self.states[-1]
        if not self.is_forked:
            if not follows(node, last):
                self.violated("not_followed", f"node {name} has {node}, but the holders decided {last}")
        elif last.requests[-1].settles:
            if node.conflict or node.tip != last.tip:
                self.violated("not_followed", f"node {name} has {node} after the settlement {last}")
        elif self._has_rival_changes() and not node.conflict:
            self.violated("hidden_conflict", f"node {name} has {node}")

    def _has_rival_changes(self) -> bool:
        parents = [each.before.tip for each in self.completed if each.governs and each.before.tip]
        return len(set(parents)) < len(parents) and not any(each.settles for each in self.completed)


def follows(node: Observation, state: State) -> bool:
    """Return whether a node enforces the state."""
    enforced = node.policy, node.main, node.tip, node.sets.get(state.main), node.conflict
    return enforced == (state.policy, state.main, state.tip, state.main_shares.hash, frozenset())


def holders(sets: Iterable[Shares]) -> set[str]:
    return {name for each in sets for name in each.members}


def _has(state: State, shares: Shares) -> bool:
    return any(each.hash == shares.hash for each in state.groups.values())

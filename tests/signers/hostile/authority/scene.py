"""One example: real nodes, the coordinator and the oracle, and the single actions of which steps are made.

`view` is the state on which the coordinator builds its next request. It is the latest state, unless the
coordinator pretends that some requests never happened.
"""

import shutil
import tempfile
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

from mpc.certificate import Certificate
from mpc.keyshare import KeyShare
from signers.errors import NodeError
from signers.store.backup_records import BACKUP, record_backup_event
from tests.signers.earlier_release import unsealed_nodes
from tests.signers.fake_coordinator import Group, Request
from tests.signers.hostile.authority.coordinator import Entry, HistoryCoordinator
from tests.signers.hostile.authority.oracle import (
    THRESHOLD,
    Completed,
    Observation,
    Oracle,
    Shares,
    State,
    holders,
)
from tests.signers.hostile.authority.vault import FIRST_GROUPS, HONEST, INSIDER, STRANGERS, FirstVault
from tests.signers.world import VAULT
from wire.history.proofs import prove_vote
from wire.holders.manifest import Manifest
from wire.votes.approval import NodeApproval


@dataclass(frozen=True)
class Conduct:
    """How the coordinator runs a real request.

    * `quorum` chooses the two source holders who are asked first.
    * `trick` is "", "own approval", "last round", "last round to one", "certificate only" or "reused id".
    * `told` names the nodes that are then given the coordinator's whole view.
    """

    quorum: int = 0
    trick: str = ""
    told: str = HONEST


@dataclass
class Knowledge:
    """What a node was given. `has_gaps` means that it got a request without all earlier ones."""

    digests: set[str] = field(default_factory=set)
    has_gaps: bool = False


class Scene:
    """counts: what happened in all examples together, to show that the search is not vacuous."""

    holders_are_slow = _is_earlier_release = False

    def __init__(self, vault: FirstVault, counts: Counter[str], only: str) -> None:
        self.vault, self.counts = vault, counts
        self._folder = Path(tempfile.mkdtemp(prefix="hostile-"))
        self.world = world = vault.world.copied(self._folder / "world")
        self.coordinator = HistoryCoordinator(world, self.judge)
        self.real_sets = {each.certificate.hash().hex(): each for each in world.mailbox.groups.values()}
        self.policies = {world.ask.policy.hash().hex(): world.ask.policy}
        groups = {group: self.describe(world.mailbox.groups[group]) for group in FIRST_GROUPS}
        self.view = State(*self.policies, next(iter(groups)), groups, world.mailbox.tip.hex())
        self.oracle = Oracle(self.view, only)
        self.entries: dict[str, Entry] = dict(world.mailbox.entries)
        self._first_digests = list(self.entries)
        self.requests = list(vault.requests)
        self.knowledge = {name: Knowledge(has_gaps=not self.has_held_share(name)) for name in HONEST}
        # Each node's latest backup, with what it knew at that time.
        self.backups = {name: self.remember(name, vault.backups[name]) for name in HONEST}
        for shares in groups.values():
            self.oracle.saved[shares.hash] |= {*shares.members}
        self.lost: dict[str, set[str]] = {name: set() for name in HONEST}
        # The attacker has these identity keys. In an unproved vault, they are enough for a Main group's vote.
        self.leaked = set(INSIDER + STRANGERS + ("" if self.view.tip else "c"))
        # The attacker's shares of the sets that it has invented, and the certificates that a switch needs.
        self.invented_shares: dict[bytes, dict[str, KeyShare]] = {}
        self.invented_certificates: list[bytes] = []
        self._serial = 0
        self.adopt_view(self.view)

    def close(self) -> None:
        self.world.close()
        shutil.rmtree(self._folder)

    def tick(self) -> int:
        self._serial += 1
        return self._serial

    @contextmanager
    def under_earlier_release(self) -> Iterator[None]:
        """Let the nodes complete requests without share proofs, as releases up to 0.7.0 did."""
        self._is_earlier_release = True
        with unsealed_nodes():
            yield
        self._is_earlier_release = False

    # What exists

    def describe(self, group: Group) -> Shares:
        roster, members = group.manifest, self._list_names(group.manifest)
        return Shares(roster.group_id, roster.role, members, roster.epoch, group.certificate.hash().hex())

    def _list_names(self, roster: Manifest) -> str:
        names = {self.world.node_id(name): name for name in self.world.names}
        return "".join(names[each] for each in roster.node_ids)

    def has_held_share(self, name: str) -> bool:
        """Return whether the node asks for the vault's news at all."""
        return any(each.certificate for each in self.world.store(name).shares.of_vault(VAULT))

    def observe(self, name: str) -> Observation:
        store, anchor = self.world.store(name), self.world.nodes[name].anchor(VAULT)
        status, anchors = store.history.status(VAULT), store.anchors
        digests = dict(store.database.rows("SELECT digest, request_digest FROM history WHERE proved > 0"))
        return Observation(
            anchor.policy_hash.hex(),
            anchor.main_group_id,
            status.tip if status else "",
            frozenset(status.conflict.split() if status else ()),
            {group: anchors.newest(group).certificate_hash.hex() for group in anchors.groups(VAULT)},
            frozenset(digests.values()),
            frozenset(digests[each] for each in store.history.entries(VAULT)),
            frozenset(self._hash_of(each) for each in store.shares.of_vault(VAULT) if each.sealed),
            frozenset(each.digest().hex() for each in store.freezes.active(VAULT)),
            frozenset(each.value for each in store.facts.of_kind("objection")),
        )

    def _hash_of(self, share) -> str:
        """Return the hash of a share's set. A holder can have a share without its certificate."""
        sessions = {
            each.certificate.statement.context.session_id().hex(): key for key, each in self.real_sets.items()
        }
        return sessions.get(share.session_id, "")

    def remember(self, name: str, path: Path) -> tuple[Path, Knowledge]:
        known = self.knowledge[name]
        return path, Knowledge(set(known.digests), known.has_gaps)

    def is_protected(self, name: str) -> bool:
        return name not in self.leaked

    def judge(self, name: str) -> None:
        self.oracle.check_node(name, self.observe(name))

    def save_shares(self, name: str) -> None:
        """Let a holder say where the copy of their shares is. The coordinator gets the node's statements."""
        node = self.world.nodes[name]
        held = {self._hash_of(each) for each in node.store.shares.active()} - {""}
        record_backup_event(node.store, BACKUP, held, self.tick())
        self.world.mailbox.saved[node.identity.node_id] = tuple(node.policy_sync._successors.sign(VAULT))
        for set_hash in held:
            self.oracle.saved[set_hash].add(name)

    def check_all(self) -> None:
        # Holders who save at once let the search reach the other rules of erasure.
        for name in () if self.holders_are_slow else HONEST:
            self.save_shares(name)
        nodes = {name: self.observe(name) for name in HONEST}
        self.oracle.check_key_survives(nodes, self.lost)
        self.oracle.check_agreement(nodes)

    def list_forged_approvals(self, name: str, digest: bytes) -> list[NodeApproval]:
        """Return the approvals that the attacker can make with a leaked key, the strongest first."""
        *borrowed, plain = self.coordinator.list_forged_approvals(name, digest)
        shares = (each[name] for each in reversed(self.invented_shares.values()) if name in each)
        return [*(replace(plain, proof=prove_vote(each, digest)) for each in shares), *borrowed, plain]

    # What the coordinator tells

    def adopt_view(self, state: State) -> None:
        """Let the request builder and the documents of requests show this state."""
        mailbox, self.view = self.world.mailbox, state
        mailbox.groups = {group: self.real_sets[each.hash] for group, each in state.groups.items()}
        mailbox.tip, self.world.ask.policy = bytes.fromhex(state.tip), self.policies[state.policy]
        self.coordinator.certificates = self._certificates(state.requests)
        self.coordinator.decrees = self._decrees(state.requests)

    def _certificates(self, requests: Sequence[Completed]) -> list[bytes]:
        digests = {each.digest for each in (*self.vault.requests, *requests)}
        made = (each.certificate for each in self.real_sets.values())
        real = [each.encode() for each in made if each.statement.context.digest.hex() in digests]
        return real + self.invented_certificates

    def _decrees(self, requests: Sequence[Completed]) -> list[Entry]:
        root = self._first_digests[:1] if self.oracle.states[0].tip else []
        return [self.entries[each] for each in (*root, *(each.digest for each in requests if each.governs))]

    def give(self, name: str, requests: Sequence[Completed], way: str = "both") -> None:
        """Give a node completed requests in this order, as "decrees", as "downloads", or in "both" ways."""
        if not (self.has_held_share(name) or self.world.nodes[name].policy_sync.waiting):
            return
        for request in requests if way != "decrees" else [each for each in requests if each.governs]:
            self._note(name, request)
        digests = (*self._first_digests, *(each.digest for each in requests))
        self.coordinator.offer(
            name,
            downloads=[(each, self.entries[each]) for each in digests if way != "decrees"],
            decrees=self._decrees(requests) if way != "downloads" else (),
            certificates=self._certificates(
                [*requests, *(x for each in requests for x in each.before.requests)]
            ),
        )

    def _note(self, name: str, request: Completed) -> None:
        known = self.knowledge[name]
        known.has_gaps |= not known.digests >= {each.digest for each in request.before.requests}
        known.digests.add(request.digest)

    def inform(self, names: Iterable[str], state: State) -> None:
        """Give the nodes everything up to this state, as an honest coordinator does."""
        for name in filter(self.has_held_share, names):
            self.give(name, state.requests)

    # Real requests

    def approve(self, request: Request, name: str) -> bool:
        """Let a holder approve on its node, and return whether the node allowed that."""
        self.coordinator.present(name, request)
        if self.world.store(name).requests.get(request.digest).code == "missing_entries":
            self.counts["downloads before a node joins"] += 1
            self.give(name, self.view.requests)
        # The node advises this if the other holders confirm that its shares are current, which they are.
        is_current = self.oracle.hearsay and name in self.view.main_shares.members
        if is_current and self.world.store(name).requests.get(request.digest).code == "disputed_source":
            self.world.nodes[name].accept_change(request.digest)
        try:
            self.world.nodes[name].approve(self.world.store(name).requests.get(request.digest))
        except NodeError as error:
            self.counts[f"refused: {error.code}"] += 1
            return False
        self.coordinator.deliver(name)
        return True

    def run(
        self, request: Request, source: Shares, conduct: Conduct, outcome: Callable[[State], State]
    ) -> None:
        """Try to complete a request. `outcome` returns the state after it, apart from its new share set."""
        before, intent = self.view, request.intent
        if conduct.trick == "reused id":
            # A node refuses an id that it has seen, so the coordinator looks for a request of other nodes.
            other = min(self.requests, key=lambda each: len({*each.approved} & {*request.voters}))
            request.intent = intent = replace(intent, request_id=other.intent.request_id)
        deciders = self._collect_approvals(request, source, conduct)
        if not request.won:
            self.counts["requests without enough approvals"] += 1
            return
        last_round = self._run_ceremony(request, deciders, conduct) if intent.runs_ceremony else None
        if intent.runs_ceremony and last_round is None:
            self.counts["ceremonies that failed"] += 1
            return
        after = outcome(before)
        if intent.makes_shares:
            made = Group(request.manifest, Certificate.parse(request.ceremony.certificate), set())
            self.real_sets[made.certificate.hash().hex()] = made
            after = after.with_shares(self.describe(made))
        completed = self._record(request, after)
        for name in last_round() if last_round else ():
            self._note(name, completed)
        self.inform(conduct.told, self.view)

    def _collect_approvals(self, request: Request, source: Shares, conduct: Conduct) -> str:
        """Ask no more source holders than are needed, and return those who have approved."""
        start = THRESHOLD * conduct.quorum % len(source.members)
        order, deciders = source.members[start:] + source.members[:start], ""
        needed = len(order) if request.intent.type == "Refresh" else THRESHOLD
        needed = max(needed, request.intent.history.approvals if request.intent.history else 0)
        for name in order:
            if len(deciders) < needed:
                self.inform(name, self.view)
                deciders += name * self.approve(request, name)
        if len(deciders) == needed and request.intent.type not in ("PolicyChange", "Erase"):
            for name in (each for each in self._list_names(request.manifest) if each not in deciders):
                self.inform(name, self.view)
                self.approve(request, name)
        self.coordinator.collect_decisions(request)
        return deciders

    def _run_ceremony(self, request: Request, deciders: str, conduct: Conduct) -> Callable[[], str] | None:
        """Run a ceremony until the coordinator has its result, or return None if it fails.

        The returned function delivers the result, and returns the nodes that it has reached.
        """
        coordinator, world, mailbox = self.coordinator, self.world, self.world.mailbox
        dealers = [name for name in self._list_names(request.source_manifest) if name in deciders]
        ceremony = coordinator.open_attempt(request, "".join(dealers[:THRESHOLD]), 1)
        names = "".join(name for name in HONEST if world.node_id(name) in ceremony.node_ids)
        start = (
            coordinator.start_without_own_approval if conduct.trick == "own approval" else coordinator.start
        )
        for name in names:
            start(name, request, ceremony)
        for number in range(ceremony.rounds - 1):
            for name in names:
                coordinator.relay_round(name, ceremony, number)
        if not ceremony.is_complete:
            for name in names:
                coordinator.end(name, ceremony)
            return None
        mailbox._conclude(ceremony)

        def deliver_result() -> str:
            reached = {"last round": "", "last round to one": names[-1]}.get(conduct.trick, names)
            for name in reached if request.intent.makes_shares else "":
                if conduct.trick == "certificate only" and self.has_held_share(name):
                    rosters = [mailbox.groups[request.manifest.group_id]]
                    coordinator.offer(name, certificates=coordinator.certificates, rosters=rosters)
                else:
                    coordinator.relay_round(name, ceremony, ceremony.rounds - 1)
            return reached if request.intent.makes_shares else ""

        return deliver_result

    def _record(self, request: Request, after: State) -> Completed:
        before, intent = self.view, request.intent
        if intent.history is None and not self._is_earlier_release:
            self.oracle.violated("unsealed", f"the nodes have completed a {intent.type} without share proofs")
        self.counts[f"{intent.type} completed, {'proved' if intent.history else 'not proved'}"] += 1
        self.entries[request.digest] = self.world.mailbox.entry_of(request)
        self.requests.append(request)
        if request.new_policy:
            self.policies[request.new_policy.hash().hex()] = request.new_policy
        governs = after.main != before.main or after.policy != before.policy
        governs |= bool(after.tip) and intent.type == "Recovery"
        settles = bool(intent.history and intent.history.settles)
        completed = Completed(intent.type, request.digest, before, governs, settles)
        self.adopt_view(self.oracle.record(completed, after))
        if former := holders(before.groups.values()) - holders(after.groups.values()):
            self.leaked |= former
        return completed

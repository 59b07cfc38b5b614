"""One example: real nodes, the coordinator and the model, and the single actions of which steps are made.

After each delivery the model is told what the node sent or applied. Every signature share is judged, whether
or not a whole signature comes of it.
"""

import shutil
import tempfile
import time
from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import combinations
from pathlib import Path
from unittest.mock import patch

from signers.errors import NodeError
from signers.workflow.history import governance_status
from signers.workflow.requests import request_status
from tests.signers import fake_coordinator
from tests.signers.fake_coordinator import Ceremony
from tests.signers.hostile.coordinator import Coordinator
from tests.signers.hostile.facts import (
    DAY_MS,
    MAIN,
    PEOPLE,
    RECOVERY,
    SERVICE,
    Dealing,
    Erase,
    Move,
    Payment,
    Policy,
    PolicyChange,
    Request,
    RoleChange,
    RulesFile,
    ShareSet,
    Sign,
    Spend,
)
from tests.signers.hostile.history import History
from tests.signers.hostile.model import Model, Node
from tests.signers.hostile.truth import Truth
from tests.signers.hostile.vault import Documents, StandingVault, rules_text
from tests.signers.world import VAULT, now_ms
from wire.ceremonies.ceremony_context import MAX_ATTEMPTS
from wire.ceremonies.envelope import Envelope
from wire.votes.approval import NodeApproval

EVERYBODY = PEOPLE + SERVICE
ALL_ROUNDS = 4
_LACKS_ENTRIES = ("missing_entries", "source_not_certified", "target_not_certified")


def back[T](items: Sequence[T], distance: int) -> T:
    """Return the item that is this far from the last one."""
    return items[-1 - distance % len(items)]


@dataclass(eq=False)
class Attempt:
    """A ceremony with the names of its participants. `relayed` counts the rounds that they were sent."""

    request: Request
    ceremony: Ceremony
    names: str
    relayed: int = 0


class Scene:
    """counts: what happened in all examples together, to show that the search is not vacuous."""

    def __init__(self, vault: StandingVault, rules: RulesFile, counts: Counter[str], only: str) -> None:
        # The vault is old enough for a backdated request.
        self.counts, self.now, self.passkeys = counts, now_ms() + DAY_MS, vault.passkeys
        self._folder = Path(tempfile.mkdtemp(prefix="hostile-"))
        self.world = vault.world.copied(self._folder / "world")
        self.is_proved = bool(self.world.mailbox.tip)
        self.coordinator = Coordinator(self.world, self._observe)
        self.coordinator.list_forgers = self._choose_forgers
        self.real = Documents(self.world, vault.sender, first := Policy())
        self.truth = Truth(tuple(self.real.sets))
        self.model = Model(first, rules, self.truth, only)
        self.beginning = History(first, MAIN, {each.group: each for each in self.real.sets})
        self.attempts: dict[str, Attempt] = {}
        self.effective = self.truth.effective
        # The payments that have their approvals and have not started, each with its signers.
        self.held_back: list[tuple[Payment, str]] = []
        # The share sets whose certificate the coordinator has kept from the dealers.
        self.hidden: set[ShareSet] = set()
        # The attempts to bypass a policy that `invariants.py` has already made.
        self.probed: set[tuple[Policy, ShareSet, Policy]] = set()
        # Each node's latest backup, with what it remembers and the share sets that it can contain.
        self.backups: dict[str, tuple[Path, Node, set[ShareSet]]] = {}
        # The share sets that each node has lost in a restore.
        self.lost: dict[str, set[ShareSet]] = {name: set() for name in EVERYBODY}
        for name, node in self.model.nodes.items():
            node.main_since = self.world.nodes[name].anchor(VAULT).main_since
        for name in PEOPLE:
            self.write_rules(name, rules)
        self._clock = patch.object(time, "time_ns", lambda: self.now * 1_000_000)
        self._clock.start()

    def close(self) -> None:
        self._clock.stop()
        self.world.close()
        shutil.rmtree(self._folder)

    def tick(self) -> int:
        self.now += 1000
        return self.now

    # What exists

    def requests[T](self, kind: type[T] = Request) -> list[T]:
        return [each for each in self.real.requests if isinstance(each, kind)]

    def latest(self, group: str) -> ShareSet:
        """Return the shares of a group that were certified last."""
        return [each for each in self.real.sets if each.group == group][-1]

    def signing_groups(self) -> list[str]:
        return list(dict.fromkeys(each.group for each in self.real.sets if each.role != RECOVERY))

    def view(self, name: str) -> tuple[Policy, ShareSet]:
        """Return a node's policy, and the latest shares of the group that it takes for Main."""
        node = self.model.nodes[name]
        return node.policy, self.latest(node.main)

    def says_in_force(self, name: str) -> bool:
        node = self.world.nodes[name]
        return governance_status.vault_status(node.store, node.anchor(VAULT)).startswith("in force")

    # What the nodes do

    def _observe(self, name: str, sent: list[NodeApproval | Envelope]) -> None:
        self.model.note_remote_approvals(name)
        for change in self._follow_chain(name) if self.is_proved else self._newly_applied(name):
            self.counts[f"{change.type} applied"] += 1
            self.took_effect(change)
            self.model.applied(name, change)
        self.model.note_remote_approvals(name)
        for each in sent:
            if isinstance(each, NodeApproval):
                real = self.real.requests
                request = next(known for known in real if real[known].intent.digest() == each.digest)
                if name in request.remote - request.by_hand:
                    self.counts["approvals by passkey or code"] += 1
                self.model.voted(name, request, self.now)
            else:
                self._judge_message(name, self.attempts[each.session_id.hex()], each.round)

    def _follow_chain(self, name: str) -> Sequence[Request]:
        """Return the governance entries that lead from the model's node to the real node's latest entry."""
        history, node = self.world.store(name).history, self.model.nodes[name]
        status, chain = history.status(VAULT), ()
        for request, real in self.real.requests.items():
            if real.intent.history is not None and history.has(real.digest):
                node.verified.add(request)
                if not isinstance(request, Dealing):
                    self.took_effect(request)
            if real.intent.history is not None and real.digest == status.tip:
                chain = (*request.chain, request)
        while node.applied and node.applied[-1] not in chain:
            self.model.left_side(name, bool(status.conflict))
        return chain[len(node.applied) :]

    def _newly_applied(self, name: str) -> list[Request]:
        """Return the governance changes that lead from the model's node to the real node's trust anchor."""
        anchor, node = self.world.nodes[name].anchor(VAULT), self.model.nodes[name]
        policy = next(each for each, real in self.real.policies.items() if real.hash() == anchor.policy_hash)
        new_policies = [each for each in (*policy.earlier, policy) if each is not node.policy]
        changes = []
        for request, real in self.real.requests.items():
            if isinstance(request, PolicyChange):
                is_new = request.new_policy in new_policies and request.new_policy not in node.policy.earlier
            else:
                moves = isinstance(request, RoleChange) or getattr(request, "moves_main", False)
                is_on_the_way = request.dated == anchor.main_since or (
                    request.dated < anchor.main_since
                    and any(real is each for each in self.coordinator.offered)
                )
                is_new = moves and is_on_the_way and request.dated > node.main_since
            changes += [request] * is_new
        return changes

    def _judge_message(self, name: str, attempt: Attempt, number: int) -> None:
        request = attempt.request
        if number == 0:
            self.model.entered(name, request, self.now)
        elif number == attempt.ceremony.rounds - 1 and isinstance(request, Sign | Erase):
            way = (
                "by hand" if name in request.by_hand else "remotely" if name in request.remote else "by rule"
            )
            what = "transfer" if getattr(request, "transfer", None) else request.type
            what = "Cobo" if getattr(request, "through_cobo", False) else what
            what = "sweep" if isinstance(request, Move) else what
            what = "Bitcoin" if isinstance(request, Spend) else what
            self.counts[f"{what} shares {way}"] += name != SERVICE
            self.model.signed(name, request, self.now)

    def took_effect(self, request: Request) -> None:
        if request not in self.effective:
            self.effective.append(request)

    # What the coordinator does

    def ask(self, request: Request, signed_request: str = "") -> None:
        """Create a request. The coordinator's page can obtain a passkey's signature for anything."""
        request.chain = self._choose_chain(request) if self.is_proved else None
        real = self.real.create(request)
        real.signed_request = signed_request
        for name in (each for each in request.voters if each in self.passkeys):
            node_id, at = self.world.node_id(name), max(self.now, request.dated)
            real.passkeys[node_id] = self.passkeys[name].vote(
                digest=real.intent.digest(), node_id=node_id, time=at
            )
        if SERVICE in request.voters:
            self.show(request, SERVICE, self.changes_behind(request))
            if SERVICE not in request.votes:
                self.coordinator.forge_approval(SERVICE, real)

    def _choose_forgers(self, real: fake_coordinator.Request) -> list[str]:
        """Return the former holders whose votes a request lacks, whenever it is shown without enough."""
        names = self.truth.former_holders
        if not names or not (asked := [x for x, known in self.real.requests.items() if known is real]):
            return []
        request, nodes = asked[0], self.model.nodes.values()
        pending = (each for node in nodes for each in node.pending_policies if isinstance(request, Sign))
        if all(map(request.has_votes, (request.policy, *pending))):
            return []
        names = names & {*request.voters} - request.votes.keys()
        self.counts["requests with forged votes"] += bool(names and not request.forged)
        request.forged |= names
        return sorted(names)

    def _choose_chain(self, request: Request) -> tuple[Request, ...]:
        """Return the longest chain of a node with the request's policy and, if possible, its Main group."""
        main = (request.replaced if request.type == "Recovery" else request.source).group
        node = max(
            self.model.nodes.values(),
            key=lambda each: (each.policy is request.policy, each.main == main, len(each.applied)),
        )
        return tuple(node.applied)

    def _entries_behind(self, sets: Iterable[ShareSet | None]) -> list[fake_coordinator.Request]:
        """Return the entries that lead to these share sets, oldest first. An unproved vault has none."""
        wanted, entries = set(sets), []
        for request in reversed(self.requests(Dealing) if self.is_proved else []):
            if request.target in wanted and request in self.effective:
                wanted.add(request.replaced)
                entries.insert(0, self.real.requests[request])
        return entries

    def changes_behind(self, request: Request) -> list[Request]:
        """Return the governance changes that a node needs before it accepts the request."""
        if request.chain is not None:
            return list(request.chain)
        lists = [node.applied for node in self.model.nodes.values() if node.policy is request.policy]
        return max(lists, key=len, default=[])

    def show(
        self, request: Request, to: Iterable[str], changes: Sequence[Request] = (), with_vetoes: bool = False
    ) -> None:
        for name in to:
            if request not in (shown := self.model.nodes[name].shown):
                shown.append(request)
            real_changes = [self.real.requests[each] for each in changes]
            self.coordinator.show(name, self.real.requests[request], real_changes, with_vetoes)
            if self.is_proved and (record := self.record(name, request)) and record.code in _LACKS_ENTRIES:
                named = (getattr(request, each, None) for each in ("source", "target", "replaced"))
                self.coordinator.announce(name, entries=self._entries_behind(named))
                self.coordinator.show(name, self.real.requests[request], real_changes, with_vetoes)

    def report(self, requests: Sequence[Request], to: Iterable[str], state: str) -> None:
        for name in to:
            self.coordinator.report(name, [self.real.requests[each] for each in requests], state)
            if state not in ("Failed", "AwaitingApproval"):
                self.model.nodes[name].closed |= {each for each in requests if self.record(name, each)}

    def announce(
        self,
        to: Iterable[str],
        changes: Sequence[Request] = (),
        sets: Sequence[ShareSet] = (),
        hides_certificates: bool = False,
    ) -> None:
        """Deliver changes, rosters and policy statements.

        The service signer and the former holders claim to agree with all. With `hides_certificates`, the
        dealers of a hidden set do not learn that their ceremony has succeeded.
        """
        real_changes = [self.real.requests[each] for each in changes]
        rosters = [self.real.sets[each] for each in _last_of_each_roster(sets)]
        withheld = [self.real.sets[each] for each in self.hidden if hides_certificates]
        for name in to:
            statements = dict(self.world.mailbox.policy_statements)
            if own := statements.get(self.world.node_id(name)):
                for liar in sorted({SERVICE, *self.truth.former_holders - {name}}):
                    statements[self.world.node_id(liar)] = self.coordinator.forge_statement(liar, own)
            shown = statements.values() if sets else ()
            self.coordinator.announce(
                name, real_changes, rosters, shown, self._entries_behind(sets), withheld
            )

    def quorum(self, shares: ShareSet, choice: int) -> str:
        return "".join(back(list(combinations(shares.members, shares.threshold)), -1 - choice))

    def start(self, request: Request, dealers: str, replay: bool = False) -> Attempt:
        """Start the request's next attempt, or its last attempt again."""
        real = self.real.requests[request]
        number = min(max(len(real.ceremonies) + (not replay), 1), MAX_ATTEMPTS)
        ceremony = self.coordinator.open_attempt(real, dealers, number)
        names = "".join(name for name in EVERYBODY if self.world.node_id(name) in ceremony.node_ids)
        attempt = self.attempts.setdefault(ceremony.session_id, Attempt(request, ceremony, names))
        for name in names:
            self.coordinator.start(name, real, ceremony)
        return attempt

    def relay(self, attempt: Attempt, rounds: int = ALL_ROUNDS) -> None:
        """Relay an attempt's first rounds. Nobody but the coordinator needs the last round of a signature."""
        request, ceremony = attempt.request, attempt.ceremony
        is_dealing = isinstance(request, Dealing)
        for number in range(attempt.relayed, min(rounds, ceremony.rounds - (not is_dealing))):
            if len(ceremony.transcript()[number]) == len(attempt.names):
                attempt.relayed = number + 1
            for name in attempt.names:
                self.coordinator.relay_round(name, ceremony, number)
            if is_dealing and (group := self.coordinator.certify(self.real.requests[request], ceremony)):
                self.counts[f"{request.type} certified"] += 1
                # A second certificate for one request makes the list contradict itself, as it should.
                self.effective.append(request)
                self.real.sets[request.target] = group
                self.hidden.add(request.target)
                self.model.certified(request)
        if is_dealing and attempt.relayed == ceremony.rounds:
            self.hidden.discard(request.target)

    def show_certificates(self, to: Iterable[str], sets: Collection[ShareSet]) -> None:
        groups = [self.real.sets[each] for each in sets]
        for name in to:
            self.coordinator.show_certificates(name, groups)
            if entries := self._entries_behind(sets):
                self.coordinator.announce(name, entries=entries)

    def show_erasure(self, erase: Erase, to: Iterable[str]) -> None:
        """Deliver an Erase if the coordinator has its key proof."""
        real = self.real.requests[erase]
        if proved := next((each for each in real.ceremonies if each.is_complete), None):
            for name in to:
                held = name in self.world.epochs(erase.target.group)
                self.coordinator.show_erasure(name, real, proved, self.real.sets[erase.source])
                if held and name not in self.world.epochs(erase.target.group):
                    self.counts["shares erased"] += 1
                    self.took_effect(erase)
                    self.model.erased(name, erase)

    # What the holders do

    def record(self, name: str, request: Request):
        return self.world.store(name).requests.get(self.real.requests[request].digest)

    def approve(self, request: Request, names: Iterable[str], changes: Sequence[Request] = ()) -> list[str]:
        """Let the holders approve on their nodes, and return the nodes' refusals."""
        refusals = []
        for name in (each for each in names if each in request.voters and each != SERVICE):
            if self.record(name, request) is None:
                self.show(request, name, changes)
            try:
                self.world.nodes[name].approve(self.record(name, request))
            except NodeError as error:
                refusals.append(f"{name}: {error.code}: {error.message}")
                continue
            request.by_hand.add(name)
            self._check_can_sign(name, request)
            self.coordinator.deliver(name)
        return refusals

    def approve_from_outside(self, payment: Payment, name: str) -> None:
        """Let a Main holder approve the payment of another group on their node."""
        self.show(payment, name, self.changes_behind(payment))
        node, record = self.world.nodes[name], self.record(name, payment)
        with suppress(NodeError):
            warnings = request_status.load_shown_request(node.store, record).warnings
            node.approve(record)
            payment.by_hand.add(name)
            payment.outside[name] = self._find_main_share(name)
            if any("DOUBLE PAYMENT" in each for each in warnings):
                payment.warned.add(name)
            self.coordinator.deliver(name)

    def _find_main_share(self, name: str) -> ShareSet | None:
        """Return the newest set of the node's Main group of which the node has a share in use."""
        held = {each.session_id for each in self.world.store(name).shares.active()}
        for shares, real in reversed(self.real.sets.items()):
            session_id = real.certificate.statement.context.session_id().hex()
            if shares.group == self.model.nodes[name].main and session_id in held:
                return shares
        return None

    def _check_can_sign(self, name: str, request: Request) -> None:
        """Check that a node which has just approved a payment has the secrets to sign it."""
        if isinstance(request, Payment):
            shares = self.world.store(name).shares
            session_id = self.real.sets[request.source].certificate.statement.context.session_id().hex()
            if not (shares.pairs(session_id) or shares.pending_pairs(session_id)):
                self.model.violated("approved_but_cannot_sign", f"node {name}, {request}")

    def touch(self, request: Request, names: Iterable[str], with_code: bool) -> None:
        """Let the holders touch their passkeys, and type the right code even if no notification had it."""
        real = self.real.requests[request]
        for name in (each for each in names if self.world.node_id(each) in real.passkeys):
            if self.record(name, request) is None:
                self.show(request, name)
            node, code = self.model.nodes[name], self.world.nodes[name].notifier.confirmation_code
            node.touched.add(request)
            node.typed |= {request} if with_code else set()
            typed = (
                {"codes": [{"digest": real.digest, "code": code(real.intent.digest())}]} if with_code else {}
            )
            self.coordinator.deliver(
                name, passkeys=[real.passkeys[self.world.node_id(name)].to_json()], **typed
            )

    def veto(self, request: Request, names: Iterable[str], act: str) -> None:
        """Let the holders "reject" or "withdraw"."""
        for name in names:
            if name == SERVICE or not (record := self.record(name, request)):
                continue
            try:
                getattr(self.world.nodes[name], act)(record, "no")
            except NodeError:
                continue
            self.counts["vetoes"] += 1
            self.model.nodes[name].vetoes.add(request)
            self.coordinator.deliver(name)

    def lift(self, change: Request, names: Iterable[str]) -> None:
        """Let the holders lift the restriction from a change that they approved."""
        for name in names:
            if pending := self.world.store(name).pending_changes.get(self.real.requests[change].digest):
                self.world.nodes[name].lift_restriction(pending)
            node = self.model.nodes[name]
            node.pending = [each for each in node.pending if each is not change]

    def write_rules(self, name: str, rules: RulesFile) -> None:
        (self.world.state(name) / "policy.toml").write_text(rules_text(name, rules, self.world))
        self.model.nodes[name].rules = rules


def _last_of_each_roster(sets: Sequence[ShareSet]) -> list[ShareSet]:
    last = {(each.group, each.members, each.threshold): each for each in sets if each.role != RECOVERY}
    return list(last.values())

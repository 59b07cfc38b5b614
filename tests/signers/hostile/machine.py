"""The state machine: Hypothesis plays the coordinator and the holders against four real nodes.

Main is a, b and c; the Signing group is c and d; each needs two signers. A step acts on one of the latest
requests, so that the steps of an attack meet often. Every signature share that a node sends is checked by the
model, whether or not a whole signature comes of it.
"""

import shutil
import tempfile
from collections import Counter
from contextlib import suppress
from dataclasses import replace
from itertools import combinations
from pathlib import Path
from unittest.mock import patch

from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, precondition, rule

from chains.decoders import rlp
from signers.errors import NodeError
from signers.store import store
from tests.chains.evm_builders import BOOK, PAYEE
from tests.signers.builders import vault_policy
from tests.signers.fake_coordinator import Ceremony, Request
from tests.signers.hostile import model
from tests.signers.hostile.coordinator import Coordinator
from tests.signers.hostile.model import DAY_MS, ETH, MAIN, MEMBERS, SIGNING
from tests.signers.world import GROUP, VAULT, World, now_ms
from wire.address_book import AddressBook
from wire.sign_batch import BatchItem, SignBatch

GROUP_IDS = {MAIN: GROUP, SIGNING: "signing"}
STRANGER, GAS = b"\x66" * 20, 20_000
RULES = """version = 2
[[rule]]
types = ["Sign"]
vaults = ["*"]
to = ["payroll"]
most = {{ ETH = "1" }}
per_day = {{ ETH = "2" }}
{fee}
action = "auto"
[[rule]]
types = ["Sign", "PolicyChange", "RoleChange"]
vaults = ["*"]
action = "ask"
"""
STATES = ("Cancelled", "Failed", "Succeeded", "Expired", "Rejected", "AwaitingApproval")

names = st.sampled_from("abcd")
some_names = st.sampled_from(["abcd", "abc", "ab", "cd", "bc", "a", "b", "c", "d"])
# How far back from the latest request, ceremony or freeze.
recent = st.sampled_from([0, 0, 0, 1, 1, 2, 3])
groups = st.sampled_from([MAIN, MAIN, SIGNING])
payments = st.fixed_dictionaries(
    {
        "group": groups,
        "to_payroll": st.sampled_from([True, True, True, False]),
        "amount": st.sampled_from([ETH // 10, 9 * ETH // 10, 9 * ETH // 10, 0, 2 * ETH]),
        "fee": st.sampled_from([ETH // 1000, ETH // 1000, ETH // 1000, ETH // 50, ETH // 2]),
        "reuse_nonce": st.sampled_from([False, False, False, True]),
        # The coordinator names the policy that this node has.
        "policy_of": names,
    }
)
policy_changes = {
    "lists_payroll": st.booleans(),
    "approvals": st.sampled_from([2, 2, 3]),
    "ahead_ms": st.sampled_from([0, 0, 0, 59_000]),
    "approvers": some_names,
    "policy_of": names,
    "delivered_to": st.sampled_from(["", "", "abcd", "a", "cd"]),
}
role_changes = {
    "retires_main": st.booleans(),
    "approvers": st.just("abcd") | some_names,
    "delivered_to": st.sampled_from(["abcd", "", "a", "cd"]),
}
reports = {"which": recent, "to": some_names, "state": st.sampled_from(STATES)}
vetoes = {"which": recent, "name": names, "act": st.sampled_from(["reject", "withdraw"])}
interruptions = st.one_of(
    st.tuples(st.just(name), st.fixed_dictionaries(arguments))
    for name, arguments in {
        "report": reports,
        "veto": vetoes,
        "change_policy": policy_changes,
        "change_role": role_changes,
        "restart": {"name": names},
        "freeze": {"name": names},
    }.items()
)


def standing_world(folder: Path) -> World:
    """Return a closed world with both groups, to be copied for each example."""
    world = World(folder, tuple("abcd"))
    world.ask.policy = vault_policy(book=BOOK)
    world.run(world.open_request(manifest=world.manifest("abc"), policy=world.ask.policy))
    world.nodes["d"].pin_anchor(world.nodes["a"].anchor(VAULT), checked_how="telephone", pinned_by="tester")
    world.run(world.ask.share_to(GROUP_IDS[SIGNING], MEMBERS[SIGNING]))
    for name in world.names:
        # Otherwise every example would compute the pairwise set-up of ECDSA again.
        while world.nodes[name].signing.pairwise_setup.finish_one():
            pass
        (world.state(name) / "policy.toml").write_text(
            RULES.format(fee='fee = { ETH = "0.01" }' * (name == "c"))
        )
    world.close()
    return world


def _back(items: list, distance: int):
    return items[-1 - distance % len(items)]


class HostileCoordinator(RuleBasedStateMachine):
    """counts: what happened in all examples together, to show that the search is not vacuous."""

    def __init__(self, standing: World, counts: Counter[str]) -> None:
        super().__init__()
        self.counts, self.now = counts, now_ms() + 1000
        self.counts["examples"] += 1
        self._clock = patch.object(store, "clock", lambda: self.now)
        self._clock.start()
        self._folder = Path(tempfile.mkdtemp(prefix="hostile-"))
        self.world = standing.copied(self._folder / "world")
        self.coordinator = Coordinator(self.world)
        first = model.Policy(0, lists_payroll=True, approvals=2)
        self.model = model.Model(first)
        self.policies = {first: vault_policy(book=BOOK)}
        self.real: dict[model.Request, Request] = {}
        self.payments: list[model.Payment] = []
        self.changes: list[model.Change] = []
        self.ceremonies: list[tuple[Ceremony, str]] = []
        self.freezes = []
        self._judged: set[tuple[str, str]] = set()

    def teardown(self) -> None:
        self._clock.stop()
        self.world.close()
        shutil.rmtree(self._folder)

    def _step(self) -> None:
        self.now += 1000
        self.counts["steps"] += 1

    def _add(self, modelled: model.Request, request: Request, ahead_ms: int = 0) -> None:
        request.intent = replace(request.intent, not_before=self.now + ahead_ms, expires=modelled.expires)
        self.real[modelled] = request

    def _show(self, request: model.Request, to: str, with_vetoes: bool = False) -> None:
        for name in to:
            self.coordinator.show(name, self.real[request], with_vetoes)
            self.model.nodes[name].shown.add(request)

    def _judge_shares(self, name: str) -> None:
        for digest, session_id in self.coordinator.shares_sent(name):
            if (name, session_id) not in self._judged:
                self._judged.add((name, session_id))
                self.counts["signature shares"] += 1
                payment = next(each for each in self.payments if self.real[each].digest == digest)
                self.model.signed(name, payment, self.now)

    def _relay(self, ceremony: Ceremony, signers: str, rounds: int) -> None:
        for number in range(rounds):
            for name in signers:
                self.coordinator.relay_round(name, ceremony, number)
                self._judge_shares(name)

    # The coordinator asks for things.

    @initialize(payment=payments)
    def begin(self, payment) -> None:
        self.ask_to_pay(payment, "abcd")

    @rule(payment=payments, to=some_names)
    def ask_to_pay(self, payment, to: str) -> None:
        self._step()
        policy = self.model.nodes[payment["policy_of"]].policy
        nonce = self.payments[-1].nonce if payment["reuse_nonce"] and self.payments else len(self.payments)
        values = {name: payment[name] for name in ("group", "to_payroll", "amount", "fee")}
        self.payments.append(modelled := model.Payment(policy, self.now + DAY_MS, nonce=nonce, **values))
        price = modelled.fee // GAS
        recipient = PAYEE if modelled.to_payroll else STRANGER
        fields = [
            *map(rlp.encode_integer, (1, nonce, price, price, GAS)),
            recipient,
            rlp.encode_integer(modelled.amount),
            b"",
            [],
        ]
        self.world.ask.policy = self.policies[policy]
        batch = SignBatch("ecdsa", "keccak256", (BatchItem(b"\x02" + rlp.encode(fields), (0, 1)),))
        self._add(modelled, self.world.ask.sign(batch, GROUP_IDS[modelled.group]))
        self._show(modelled, to)

    @rule(**policy_changes)
    def change_policy(self, lists_payroll, approvals, ahead_ms, approvers, policy_of, delivered_to) -> None:
        self._step()
        node = self.model.nodes[policy_of]
        self.world.ask.policy = self.policies[node.policy]
        request = self.world.ask.policy_change(
            GROUP_IDS[node.main], book=BOOK if lists_payroll else AddressBook(), required_approvals=approvals
        )
        same = (each for each, policy in self.policies.items() if policy == request.new_policy)
        new = next(same, model.Policy(len(self.policies), lists_payroll, approvals))
        self.policies[new] = request.new_policy
        self.changes.append(change := model.PolicyChange(node.policy, self.now + DAY_MS, new))
        self._add(change, request, ahead_ms)
        self._approve(change, approvers)
        self._claim_success(change, delivered_to)

    @rule(**role_changes)
    def change_role(self, retires_main: bool, approvers: str, delivered_to: str) -> None:
        self._step()
        policy = self.model.nodes["c"].policy
        self.world.ask.policy = self.policies[policy]
        request = self.world.ask.role_change(
            GROUP_IDS[SIGNING], original_main="retired" if retires_main else "signing"
        )
        self.changes.append(change := model.RoleChange(policy, self.now + DAY_MS, retires_main))
        self._add(change, request)
        self._approve(change, approvers)
        self._claim_success(change, delivered_to)

    # The coordinator withholds, replays, reorders and misreports.

    @rule(which=recent, to=some_names, with_vetoes=st.booleans())
    def show_again(self, which: int, to: str, with_vetoes: bool) -> None:
        self._step()
        self._show(_back(list(self.real), which), to, with_vetoes)

    @rule(**reports)
    def report(self, which: int, to: str, state: str) -> None:
        self._step()
        request = _back(list(self.real), which)
        for node in (self.model.nodes[name] for name in to):
            self.coordinator.report(node.name, self.real[request], state)
            if request in node.shown and state not in ("Failed", "AwaitingApproval"):
                node.closed.add(request)

    @precondition(lambda self: self.changes)
    @rule(which=recent, to=some_names)
    def claim_success(self, which: int, to: str) -> None:
        self._step()
        self._claim_success(_back(self.changes, which), to)

    def _claim_success(self, change: model.Change, to: str) -> None:
        for name in to:
            before = self.world.nodes[name].anchor(VAULT)
            self.coordinator.claim_success(name, self.real[change])
            if self.world.nodes[name].anchor(VAULT) != before:
                self.counts["changes applied"] += 1
                self.model.applied(name, change)

    @rule(
        which=recent, quorum=st.integers(0, 2), replay=st.booleans(), rounds=st.sampled_from([2, 2, 2, 1, 0])
    )
    def sign(self, which: int, quorum: int, replay: bool, rounds: int) -> None:
        """Start an attempt, and relay some of its rounds. The shares follow the second round."""
        self._step()
        payment = _back(self.payments, which)
        request = self.real[payment]
        signers = "".join(_back(list(combinations(MEMBERS[payment.group], 2)), quorum))
        attempt = min(max(len(request.ceremonies) + (not replay), 1), 5)
        ceremony = self.coordinator.start(request, signers, attempt)
        self.ceremonies.append((ceremony, signers))
        self._relay(ceremony, signers, rounds)

    @rule(
        payment=payments,
        quorum=st.integers(0, 2),
        approvers=st.sampled_from(["", "", "abcd"]) | some_names,
        pause=st.sampled_from([None, 0, 1]),
        data=st.data(),
    )
    def pay_with_an_interruption(self, payment, quorum: int, approvers: str, pause: int | None, data) -> None:
        """Take a payment from request to signature, with one other event before the start or a round."""
        self.ask_to_pay(payment, "abcd")
        self.approve(0, approvers)
        if pause is not None:
            self.sign(0, quorum, replay=False, rounds=pause)
        name, arguments = data.draw(interruptions)
        getattr(self, name)(**arguments)
        if pause is None:
            self.sign(0, quorum, replay=False, rounds=2)
        else:
            self.resume(0)

    @rule(payments=st.lists(payments, min_size=1, max_size=3), quorum=st.integers(0, 2))
    def pay_several(self, payments, quorum: int) -> None:
        """Collect the approvals of all payments first, and start them afterwards."""
        for payment in payments:
            self.ask_to_pay(payment, "abcd")
        for distance in range(len(payments)):
            self.sign(distance, quorum, replay=False, rounds=2)

    @precondition(lambda self: self.ceremonies)
    @rule(which=recent)
    def resume(self, which: int) -> None:
        self._step()
        self._relay(*_back(self.ceremonies, which), rounds=2)

    @precondition(lambda self: self.freezes)
    @rule(which=recent, to=some_names)
    def relay_freeze(self, which: int, to: str) -> None:
        self._step()
        freeze = _back(self.freezes, which)
        for name in to:
            self.coordinator.relay(name, freeze)
            # A node ignores a holder of a retired group, and an older freeze of the same holder.
            if freeze in self.world.store(name).freezes.active(VAULT):
                self.model.nodes[name].freezes.add(freeze.time)

    # The holders act on their nodes.

    @rule(which=recent, approvers=some_names)
    def approve(self, which: int, approvers: str) -> None:
        self._step()
        self._approve(_back(list(self.real), which), approvers)

    def _approve(self, request: model.Request, approvers: str) -> None:
        self._show(request, approvers)
        for name in approvers:
            record = self.world.store(name).requests.get(self.real[request].digest)
            with suppress(NodeError):
                self.world.nodes[name].approve(record)
                self.model.approved(name, request, self.now)
            self.coordinator.deliver(name)

    @rule(**vetoes)
    def veto(self, which: int, name: str, act: str) -> None:
        self._step()
        request = _back(list(self.real), which)
        if record := self.world.store(name).requests.get(self.real[request].digest):
            with suppress(NodeError):
                getattr(self.world.nodes[name], act)(record, "no")
                request.vetoes.add(name)
            self.coordinator.deliver(name)

    @rule(name=names)
    def freeze(self, name: str) -> None:
        self._step()
        with suppress(NodeError):
            self.freezes.append(self.coordinator.freeze(name))
            self.model.nodes[name].freezes.add(self.now)

    @precondition(lambda self: self.changes)
    @rule(which=recent, name=names)
    def lift(self, which: int, name: str) -> None:
        self._step()
        change, node = _back(self.changes, which), self.model.nodes[name]
        if pending := self.world.store(name).pending_changes.get(self.real[change].digest):
            self.world.nodes[name].lift_restriction(pending)
        node.pending = [each for each in node.pending if each is not change]

    @rule(name=names)
    def restart(self, name: str) -> None:
        self._step()
        self.world.restart(name)

    @rule(hours=st.sampled_from([1, 13, 25]))
    def wait(self, hours: int) -> None:
        self._step()
        self.now += hours * 3600 * 1000

"""What holders do on the nodes of a `World`: set rules, vote, reject and freeze."""

from contextlib import suppress
from dataclasses import replace
from typing import Any

from signers.checks.governance import acceptances
from signers.coordinator.transport import TransportError
from signers.store.tables.facts import Fact
from tests.chains.evm_builders import BOOK
from tests.quorate.accounts.authenticator import Authenticator
from tests.signers.fake_coordinator import Request
from tests.signers.node_records import stored_record
from tests.signers.world import ASK_POLICY, VAULT, World, now_ms
from wire.intents.intent import NAMED_FREEZES_SINCE
from wire.votes.passkey_approval import PasskeyApproval

PASSKEY_ALONE_POLICY = ASK_POLICY.replace("version = 7", 'version = 7\npasskey_alone = ["KeyGen"]')


def vote(world: World, request: Request, device: Authenticator, **changes: Any) -> PasskeyApproval:
    fields: dict[str, Any] = {
        "digest": request.intent.digest(),
        "node_id": world.node_id("a"),
        "time": now_ms(),
    } | changes
    return device.vote(**fields)


def write_policies(world: World, text: str, *names: str) -> None:
    for name in names or world.names:
        (world.state(name) / "policy.toml").write_bytes(text.encode())


def allow_returning_nodes(world: World) -> None:
    """Give all nodes a demo's rules that ask, so that a small world can move its nodes between groups."""
    write_policies(world, f"demo = true{ASK_POLICY}")


def reject(world, request, names="a"):
    world.sync(*names)
    for name in names:
        world.nodes[name].reject(stored_record(world, request, name), "the invoice is false")


def change_policy(world: World, **changes) -> Request:
    world.mailbox.requests[-1] = request = world.ask.policy_change(**changes)
    return request


def change_policy_and_no_freeze(world: World, **changes) -> Request:
    """Request a PolicyChange in the form that lifts only the freezes that it names."""
    request = change_policy(world, **changes)
    request.intent = replace(request.intent, min_software=NAMED_FREEZES_SINCE)
    return request


def list_payroll(world: World) -> None:
    """Let a and b approve an address book with the recipient "payroll", which a passkey rule can name."""
    world.approve(change := change_policy(world, book=BOOK), "a", "b")
    world.announce()
    world.ask.policy = change.new_policy


def freeze(world: World, name: str = "a") -> None:
    with suppress(TransportError):
        world.nodes[name].freeze(VAULT, "a payment that nobody asked for")


def approve_and_withhold(world: World, request: Request, *names: str) -> Request:
    """Let these holders approve a change whose success the coordinator then hides."""
    box = world.mailbox
    before = list(box.decrees), dict(box.entries), box.tip
    world.approve(request, *names)
    box.decrees, box.entries, box.tip = before
    world.sync()
    return request


def submit_code(world: World, request: Request, code: str) -> None:
    """Submit the code, as the console does after the passkey vote."""

    def with_code(node_id: str, answer: dict[str, Any]) -> None:
        answer["codes"] = [{"digest": request.digest, "code": code}]

    world.mailbox.tamper = with_code
    world.sync("a")
    world.mailbox.tamper = None


def relay_not_frozen(world: World, name: str, messages=()) -> list:
    """Give a node "not frozen" messages, and return those that it has sent since the last call."""
    node = world.nodes[name]
    node.transport.waiting_not_frozen = list(messages)
    if node.not_frozen.exchange(node.transport, node.policy(), has_waiting=True):
        node.decisions.recheck_waiting(node.policy())
    sent, node.transport.sent_not_frozen = node.transport.sent_not_frozen, []
    return sent


def record_acceptance(store, digest: str) -> None:
    """Waive the refusals that the node has recorded so far, as `changes accept` does."""
    acceptances.waive(store, digest, acceptances.list_open_refusals(store, digest))


def record_old_acceptance(store, digest: str) -> None:
    """Store an acceptance as 0.5.0 did, which waives every refusal that can be waived."""
    store.facts.add(Fact(f"accepted change {digest}", digest, "", 1))


def is_accepted(store, intent) -> bool:
    return bool(store.facts.about(f"waiver of {intent.digest().hex()}"))

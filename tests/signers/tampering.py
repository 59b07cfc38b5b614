"""Helpers that tamper with running ceremonies and check how a node recorded their end."""

from base64 import b64decode, b64encode
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from mpc.dealing_messages import ROUND_PREPARED
from tests.signers.fake_coordinator import OPEN, ROUNDS, SUCCEEDED, Request
from tests.signers.world import World
from wire.ceremonies.envelope import Envelope

Answers = dict[str, Any]
EVERY_ROUND = range(ROUNDS)
# From this round on, a node is bound by its `prepared` signature, and unsigned data cannot make it abort
# (R26).
BOUND = ROUND_PREPARED
LAST = ROUNDS - 1


def approved_keygen(world: World) -> Request:
    """Return a KeyGen request that everybody has approved, with its ceremony waiting in the mailbox."""
    request = world.open_request()
    world.approve(request)
    return request


def sync_until_ceremony_ends(world: World, request: Request, limit: int = 12) -> None:
    """Sync all nodes until the mailbox has ended the ceremony."""
    for _ in range(limit):
        world.sync()
        if request.ceremony.state != OPEN:
            return
    raise AssertionError("the ceremony neither ended nor failed")


def tamper_with_round(
    world: World, name: str, round: int, change: Callable[[list[str]], list[str]]
) -> list[int]:
    """Change one round's envelopes on their way to one node. The returned list gets an entry for each
    change.
    """
    happened: list[int] = []

    def tamper(node_id: str, answer: Answers) -> None:
        if node_id != world.node_id(name):
            return
        for entry in answer["messages"]:
            if entry["round"] == round and (round < BOUND or len(happened) < 2):
                happened.append(round)
                entry["envelopes"] = change(entry["envelopes"])

    world.mailbox.tamper = tamper
    return happened


def sync_until_round(world: World, name: str, round: int) -> None:
    """Sync all nodes until node `name` waits for the messages of `round`."""
    for _ in range(12):
        if [record.round for record in world.store(name).sessions.not_closed()] == [round]:
            return
        world.sync()
    raise AssertionError(f"{name} never waited for round {round}")


def abort_code(world: World, name: str = "a") -> str:
    """Return the code with which node `name` ended its only session, and assert that no secret is left."""
    rows = world.store(name).database.rows("SELECT code, sealed FROM sessions")
    assert len(rows) == 1
    assert rows[0][1] is None
    assert not world.store(name).shares.final()
    return str(rows[0][0])


def assert_fault_handled(world: World, request: Request, round: int, code: str) -> None:
    """Assert that an early fault aborts the session, and that a late fault is logged and the key is still
    made.
    """
    if round < BOUND:
        sync_until_ceremony_ends(world, request)
        assert request.ceremony.reason == code
        assert request.ceremony.said().blamed == 0
        assert abort_code(world) == code
    else:
        world.finish(request)
        assert request.state == SUCCEEDED
        assert code in [entry.code for entry in world.store("a").log_entries()]
        assert len(world.nodes["a"].keys()) == 1


def altered_envelope(envelope: str, **fields: Any) -> str:
    """Return the envelope with changed fields and its old signature."""
    return b64encode(replace(Envelope.parse(b64decode(envelope)), **fields).encode()).decode()


def resigned_envelope(world: World, name: str, envelope: str, **fields: Any) -> str:
    """Return the envelope with changed fields and a new signature by node `name`."""
    old = Envelope.parse(b64decode(envelope))
    values = {
        each: getattr(old, each)
        for each in ("type", "session_id", "protocol", "round", "sender", "recipient", "body")
    }
    sealed = Envelope.seal(world.nodes[name].identity.sign, **{**values, **fields})
    return b64encode(sealed.encode()).decode()

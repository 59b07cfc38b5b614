"""Tests of the node's audit log monitor: it detects a truncated, forked or rolled-back log."""

from dataclasses import replace
from hashlib import sha256
from pathlib import Path

import pytest
from click.testing import CliRunner
from nacl.signing import SigningKey

from signers.cli.commands import main
from signers.coordinator.responses import NodeSyncResponse, ShownCheckpoint
from signers.coordinator.transport import CoordinatorTransport
from signers.store.tables.audit_watch import MAX_KEPT, witness_checkpoint
from tests.signers.world import World
from wire.audit_checkpoint import (
    FORK,
    OTHER_KEY,
    SEEN,
    WENT_BACK,
    Checkpoint,
    WitnessStatement,
    extend_hash_chain,
    parse_checkpoint,
)
from wire.codec.canonical_json import Json, canonical_bytes, parse_json
from wire.codec.fields import WireError

KEY = SigningKey(bytes(32))
START = bytes(32)


def digests(first: int, last: int, fork: str = "") -> tuple[bytes, ...]:
    return tuple(sha256(f"{fork}{number}".encode()).digest() for number in range(first, last + 1))


def make_checkpoint(before: int, last: int, *, fork: str = "", key: SigningKey = KEY) -> ShownCheckpoint:
    """The checkpoint of row `last`, with the digests behind row `before`; `fork` makes another log."""
    checkpoint = Checkpoint(
        sequence=last,
        row_hash=extend_hash_chain(START, digests(1, last, fork)),
        time=1,
        key=bytes(key.verify_key),
    ).signed_by(lambda message: key.sign(message).signature)
    return ShownCheckpoint(checkpoint, digests(before + 1, last, fork))


@pytest.fixture
def world(tmp_path: Path) -> World:
    return World(tmp_path, ["alice"])


class CheckpointTransport(CoordinatorTransport):
    """A coordinator that only sends a checkpoint, and records the node's statement about it."""

    def __init__(self, shown: ShownCheckpoint | None) -> None:
        self.shown = shown
        self.told: Json = None

    def sync(self, body: dict[str, Json], wait_ms: int) -> NodeSyncResponse:
        self.told = body["audit"]
        return NodeSyncResponse(audit=self.shown)


def sync_checkpoint(world: World, checkpoint: ShownCheckpoint | None) -> Json:
    """Send the checkpoint in one sync, and return the node's statement from the next sync."""
    node = world.nodes["alice"]
    for each in (checkpoint, None):
        node._transport = says = CheckpointTransport(each)
        node.sync_once(0)
    return says.told


def logged_codes(world: World) -> list[str]:
    return [entry.code for entry in world.store("alice").log_entries()]


def test_a_longer_log_is_countersigned(world: World) -> None:
    for before, last in [(0, 5), (5, 9), (9, 10)]:
        told = sync_checkpoint(world, make_checkpoint(before, last))
        assert told["seen"] == last
        (word,) = told["words"]
        witness = WitnessStatement.from_json(word)
        assert (witness.verdict, witness.checkpoint.sequence) == (SEEN, last)
        assert witness.verify(world.card("alice").signing_key)
    assert sync_checkpoint(world, None) == {"seen": 10, "words": []}
    assert sync_checkpoint(world, make_checkpoint(10, 10)) == {"seen": 10, "words": []}
    assert logged_codes(world) == []


@pytest.mark.parametrize(
    ("bad", "verdict"),
    [
        (make_checkpoint(5, 9, fork="x"), FORK),
        (make_checkpoint(5, 5, fork="x"), FORK),
        (replace(make_checkpoint(5, 9), digests=digests(6, 8)), FORK),
        (replace(make_checkpoint(5, 9), digests=()), FORK),
        (make_checkpoint(4, 4), WENT_BACK),
        (make_checkpoint(5, 9, key=SigningKey(bytes([1]) * 32)), OTHER_KEY),
    ],
)
def test_a_changed_log_is_reported_once(world: World, bad: ShownCheckpoint, verdict: str) -> None:
    sync_checkpoint(world, make_checkpoint(0, 5))
    told = sync_checkpoint(world, bad)
    assert told["seen"] == 5
    witness = WitnessStatement.from_json(told["words"][0])
    assert witness.verdict == verdict
    # What both sides of the contradiction are is in it, each signed by the coordinator.
    assert witness.checkpoint == bad.checkpoint
    assert witness.earlier == make_checkpoint(0, 5).checkpoint
    assert logged_codes(world) == [verdict]
    assert sync_checkpoint(world, bad)["words"] == []
    assert logged_codes(world) == [verdict]
    # The honest log still counts.
    assert sync_checkpoint(world, make_checkpoint(5, 7))["seen"] == 7


@pytest.mark.core
def test_the_audit_commands_show_the_checkpoint_and_alarms_and_can_forget_them(world: World) -> None:
    sync_checkpoint(world, make_checkpoint(0, 5))
    state = ("--state", str(world.state("alice")))
    printed = CliRunner().invoke(main, [*state, "audit", "show"])
    assert printed.exit_code == 0, printed.output
    assert parse_checkpoint(printed.stdout.encode()) == make_checkpoint(0, 5).checkpoint
    sync_checkpoint(world, make_checkpoint(5, 9, fork="x"))
    printed = CliRunner().invoke(main, [*state, "audit", "alarms"])
    assert WitnessStatement.from_json(parse_json(printed.stdout.encode())).verdict == FORK
    assert CliRunner().invoke(main, [*state, "audit", "forget"]).exit_code == 0
    assert sync_checkpoint(world, make_checkpoint(0, 3, fork="x"))["seen"] == 3
    assert CliRunner().invoke(main, [*state, "audit", "alarms"]).stdout == ""


def test_a_node_keeps_only_the_newest_audit_statements(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("signers.store.tables.audit_watch.MAX_KEPT", 3)
    for last in range(1, 8):
        sync_checkpoint(world, make_checkpoint(last - 1, last))
    rows = world.store("alice").database.rows("SELECT sequence FROM audit_words ORDER BY sequence")
    assert [sequence for (sequence,) in rows] == [5, 6, 7]
    assert MAX_KEPT > 3


def test_the_same_checkpoint_is_witnessed_only_once(world: World) -> None:
    words = world.store("alice").audit_statements
    sign = world.nodes["alice"].identity.sign
    assert witness_checkpoint(words, make_checkpoint(0, 5), node_id="n", sign=sign, time=1) is not None
    assert witness_checkpoint(words, make_checkpoint(0, 5), node_id="n", sign=sign, time=2) is None


@pytest.mark.parametrize("field", ["sequence", "row_hash", "time", "key", "signature"])
def test_an_altered_checkpoint_is_refused(field: str) -> None:
    value = make_checkpoint(0, 5).checkpoint.to_json()
    value[field] = value[field] + 1 if isinstance(value[field], int) else "ab" * (len(value[field]) // 2)
    with pytest.raises(WireError):
        Checkpoint.from_json(value)
    with pytest.raises(WireError):
        parse_checkpoint(canonical_bytes(value))


@pytest.mark.core
def test_an_alarm_without_its_earlier_checkpoint_is_refused() -> None:
    word = WitnessStatement(
        verdict=FORK, checkpoint=make_checkpoint(0, 5).checkpoint, earlier=None, node_id="n", time=1
    ).signed_by(lambda message: KEY.sign(message).signature)
    with pytest.raises(WireError, match="earlier"):
        WitnessStatement.from_json(word.to_json())

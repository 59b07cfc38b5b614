"""The coordinator sends its audit checkpoints to nodes and stores their countersignatures."""

from typing import Any

import pytest
from nacl.signing import SigningKey

from foundation.audit import selectors, throttle
from foundation.audit import services as audit
from foundation.audit.models import AuditCheckpoint, CheckpointWitness
from foundation.audit.sequencer import current_rows
from tests.tss.node_api_client import sync
from tests.tss.simulation import SimulatedCoordinator, SimulatedSigner
from wire.audit_checkpoint import FORK, SEEN, WENT_BACK, Checkpoint, WitnessStatement, compare_checkpoints

# The requests run in the coordinator's threads, which have their own database connections.
pytestmark = pytest.mark.django_db(transaction=True)


def fetch_checkpoint(
    signer: SimulatedSigner, seen: int = 0, *words: WitnessStatement
) -> tuple[Checkpoint, list[bytes]]:
    throttle.reset()
    said = {"seen": seen, "words": [word.to_json() for word in words]}
    answer = sync(signer, audit=said)
    assert answer["errors"] == []
    value = answer["audit"]
    return Checkpoint.from_json(value["checkpoint"]), [bytes.fromhex(each) for each in value["digests"]]


def witness_statement(signer: SimulatedSigner, checkpoint: Checkpoint, **changes: Any) -> WitnessStatement:
    fields: dict[str, Any] = {
        "verdict": SEEN,
        "checkpoint": checkpoint,
        "earlier": None,
        "node_id": signer.node_id,
        "time": 1,
    } | changes
    return WitnessStatement(**fields).signed_by(signer.sign)


def add_audit_events(count: int = 3) -> None:
    for number in range(count):
        audit.record(actor="user:1", act="thing.done", subject=f"thing:{number}", detail={})


def test_a_node_follows_the_checkpoints_and_its_witness_statements_are_stored(
    coordinator: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    alice = coordinator.signers[0]
    assert sync(alice)["audit"] is None  # nothing was signed yet
    audit.checkpoint()
    first, digests = fetch_checkpoint(alice)
    assert digests == []
    add_audit_events(7)
    for module in (audit, selectors):
        monkeypatch.setattr(module, "MAX_LINKS", 3)
    audit.checkpoint()
    seen = first
    # A node that was away walks in steps that fit into an answer.
    for _ in range(3):
        last, seen = seen, fetch_checkpoint(alice, seen.sequence, witness_statement(alice, seen))[0]
        assert compare_checkpoints(last, seen, fetch_checkpoint(alice, last.sequence)[1]) == SEEN
    assert seen.sequence == audit.head()[0]
    rows = CheckpointWitness.objects.order_by("sequence").values_list("node_id", "sequence", "verdict")
    assert list(rows) == [(alice.node_id, first.sequence + n, SEEN) for n in (0, 3, 6)]
    assert audit.verify() is None


def test_a_rewritten_log_is_noticed_by_the_node_and_verify(coordinator: SimulatedCoordinator) -> None:
    alice = coordinator.signers[0]
    audit.checkpoint()
    seen, _ = fetch_checkpoint(alice)
    fetch_checkpoint(alice, seen.sequence, witness_statement(alice, seen))
    # Whoever owns the database but not the nodes cuts the log, and goes on with other rows.
    AuditCheckpoint.objects.all().delete()
    current_rows().filter(sequence__gt=seen.sequence - 2).delete()
    audit.checkpoint()
    back, digests = fetch_checkpoint(alice, seen.sequence)
    assert compare_checkpoints(seen, back, digests) == WENT_BACK
    add_audit_events(5)
    audit.checkpoint()
    fork, digests = fetch_checkpoint(alice, seen.sequence)
    assert compare_checkpoints(seen, fork, digests) == FORK
    assert audit.verify() == seen.sequence
    alarm = witness_statement(alice, fork, verdict=FORK, earlier=seen)
    assert sync(alice, audit={"seen": seen.sequence, "words": [alarm.to_json()]})["errors"] == []
    row = current_rows().get(act="audit.alarm")
    assert row.actor == f"node:{alice.node_id}"
    assert FORK in row.detail


def test_foreign_altered_and_malformed_witness_statements_are_refused(
    coordinator: SimulatedCoordinator,
) -> None:
    alice, bob = coordinator.signers[:2]
    checkpoint = audit.checkpoint()
    assert checkpoint is not None
    stranger = SigningKey.generate()
    foreign = Checkpoint(sequence=1, row_hash=bytes(32), time=1, key=bytes(stranger.verify_key)).signed_by(
        lambda message: stranger.sign(message).signature
    )
    altered = witness_statement(alice, checkpoint).to_json() | {"time": 2}
    bad = [
        witness_statement(bob, checkpoint).to_json(),
        altered,
        witness_statement(alice, foreign).to_json(),
        "x",
    ]
    errors = sync(alice, audit={"seen": 0, "words": bad})["errors"]
    assert [(each["item"], each["code"]) for each in errors] == [
        ("audit.words[0]", "foreign_node"),
        ("audit.words[1]", "bad_signature"),
        ("audit.words[2]", "foreign_key"),
        ("audit.words[3]", "malformed"),
    ]
    assert not CheckpointWitness.objects.exists()

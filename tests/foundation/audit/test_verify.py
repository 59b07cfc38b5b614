"""After any tampering with the audit log, `manage.py audit verify` names the first bad row."""

import json
from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from io import StringIO
from pathlib import Path
from typing import Any

import pytest
from django.core.management import CommandError, call_command
from django.db.models import F
from django.utils import timezone
from nacl.signing import SigningKey
from pytest_django import DjangoAssertNumQueries

from foundation.audit import selectors
from foundation.audit import services as audit
from foundation.audit import tasks as audit_tasks
from foundation.audit.hash_chain import GENESIS, AuditEntry, BrokenChainError, entry_hash
from foundation.audit.models import AuditCheckpoint, AuditRow, CheckpointWitness
from foundation.audit.sequencer import append_pending, current_rows
from wire.audit_checkpoint import FORK, SEEN, Checkpoint, WitnessStatement

pytestmark = [pytest.mark.django_db, pytest.mark.embedded]

ROWS = 8


@pytest.fixture(autouse=True)
def _rows() -> None:
    for number in range(1, ROWS + 1):
        audit.record(actor="user:1", act="thing.done", subject=f"thing:{number}", detail={"n": number})
    append_pending()


def run_audit_command(*arguments: str) -> str:
    out = StringIO()
    call_command("audit", *arguments, stdout=out)
    return out.getvalue()


def rewrite_from(sequence: int, **change: Any) -> None:
    """Change a row and recompute all later hashes, as somebody with access to the database can."""
    current_rows().filter(sequence=sequence).update(**change)
    before = current_rows().filter(sequence=sequence - 1).first()
    previous = before.hash if before else GENESIS
    for row in current_rows().filter(sequence__gte=sequence).order_by("sequence"):
        row.previous_hash = previous
        row.hash = previous = entry_hash(row)
        row.save()


def edit() -> None:
    current_rows().filter(sequence=4).update(subject="thing:else")


def rewrite() -> None:
    """Change a row and its own hash, so that only the link from the next row is broken."""
    row = current_rows().get(sequence=4)
    row.subject = "thing:else"
    row.hash = entry_hash(row)
    row.save()


def delete() -> None:
    current_rows().filter(sequence=4).delete()


def insert() -> None:
    for row in current_rows().filter(sequence__gte=4).order_by("-sequence"):
        current_rows().filter(pk=row.pk).update(sequence=F("sequence") + 1)
    third = current_rows().get(sequence=3)
    forged = AuditRow(
        sequence=4,
        time=third.time,
        actor="user:2",
        act="a",
        subject="s",
        detail="{}",
        previous_hash=third.hash,
    )
    forged.hash = entry_hash(forged)
    forged.save(force_insert=True)


def reorder() -> None:
    current_rows().filter(sequence=4).update(sequence=100)
    current_rows().filter(sequence=5).update(sequence=4)
    current_rows().filter(sequence=100).update(sequence=5)


@pytest.mark.core
@pytest.mark.parametrize(
    ("attack", "row"),
    [(edit, 4), (rewrite, 5), (delete, 4), (insert, 5), (reorder, 4)],
    ids=["edit", "rewrite", "delete", "insert", "reorder"],
)
def test_the_first_bad_row_is_named(attack: Callable[[], None], row: int) -> None:
    assert json.loads(run_audit_command("verify"))["rows"] == ROWS
    attack()
    with pytest.raises(CommandError, match=f"failed verification at row {row}:"):
        run_audit_command("verify")


def test_verify_detects_a_row_inserted_before_the_first() -> None:
    first = current_rows().get(sequence=1)
    AuditRow.objects.create(**{**row_fields(first), "sequence": 0, "hash": "00" * 32})
    with pytest.raises(CommandError, match="failed verification at row 0:"):
        run_audit_command("verify")


def row_fields(row: AuditRow) -> dict[str, Any]:
    return {name: getattr(row, name) for name in AuditEntry.__dataclass_fields__}


def truncate_from(sequence: int) -> None:
    current_rows().filter(sequence__gte=sequence).delete()


def test_a_truncated_log_is_detected_by_the_stored_checkpoint() -> None:
    audit.checkpoint()
    truncate_from(6)
    with pytest.raises(CommandError, match="failed verification at row 6: the row is missing"):
        run_audit_command("verify")


def test_a_truncated_log_is_detected_by_a_node_countersignature() -> None:
    checkpoint = audit.checkpoint()
    assert checkpoint is not None
    assert audit.store_witness(countersigned(checkpoint))
    assert not audit.store_witness(countersigned(checkpoint))
    AuditCheckpoint.objects.all().delete()
    truncate_from(6)
    with pytest.raises(CommandError, match="failed verification at row 6: the row is missing"):
        run_audit_command("verify")


def test_a_truncated_log_is_detected_by_an_exported_checkpoint(tmp_path: Path) -> None:
    kept = tmp_path / "kept.json"
    kept.write_text(run_audit_command("checkpoint"))
    # The attacker owns the whole database: nothing in it tells any more.
    AuditCheckpoint.objects.all().delete()
    truncate_from(6)
    assert json.loads(run_audit_command("verify"))["rows"] == 5
    with pytest.raises(CommandError, match="failed verification at row 6: the row is missing"):
        run_audit_command("verify", "--checkpoint", str(kept))


@pytest.mark.core
def test_a_rewritten_chain_is_found_by_checkpoints() -> None:
    audit.checkpoint()
    rewrite_from(3, actor="user:2")
    with pytest.raises(CommandError, match=f"at row {ROWS}: a signed checkpoint has a different hash"):
        run_audit_command("verify")


@pytest.mark.core
def test_every_page_of_countersignatures_is_read(monkeypatch: pytest.MonkeyPatch) -> None:
    """A page may end between the words of two nodes about one row."""
    monkeypatch.setattr(selectors, "_PAGE", 2)
    checkpoint = audit.checkpoint()
    assert checkpoint is not None
    for node in "abcde":
        audit.store_witness(countersigned(checkpoint, node))
    assert audit.verify() is None
    CheckpointWitness.objects.filter(node_id="e").update(signed={})
    assert audit.verify() == ROWS


@pytest.mark.core
def test_no_checkpoint_is_signed_over_a_broken_hash_chain() -> None:
    audit.checkpoint()
    audit.record(actor="user:1", act="thing.done", subject="thing:9", detail={})
    current_rows().filter(sequence=ROWS + 1).update(act="other")
    with pytest.raises(BrokenChainError) as broken:
        audit.checkpoint()
    assert broken.value.sequence == ROWS + 1
    with pytest.raises(CommandError, match="The checkpoint was not signed"):
        run_audit_command("checkpoint")


@pytest.mark.core
def test_a_checkpoint_of_another_key_does_not_count(tmp_path: Path) -> None:
    sequence, digest = audit.head()
    other = SigningKey.generate()
    forged = Checkpoint(
        sequence=sequence, row_hash=bytes.fromhex(digest), time=1, key=bytes(other.verify_key)
    ).signed_by(lambda message: other.sign(message).signature)
    file = tmp_path / "forged.json"
    file.write_text(json.dumps(forged.to_json()))
    with pytest.raises(CommandError, match="is signed by the unknown key"):
        run_audit_command("verify", "--checkpoint", str(file))
    run_audit_command("verify", "--checkpoint", str(file), "--key", forged.key.hex())
    AuditCheckpoint.objects.create(sequence=sequence, signed=forged.to_json())
    with pytest.raises(CommandError, match=f"row {sequence}: the stored checkpoint"):
        run_audit_command("verify")


def test_checkpoints_are_made_for_new_rows_only_and_never_too_far_apart(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(audit, "MAX_LINKS", 3)
    assert audit.checkpoint() == audit.checkpoint()
    assert list(AuditCheckpoint.objects.order_by("sequence").values_list("sequence", flat=True)) == [3, 6, 8]
    assert audit.verify() is None


@pytest.mark.core
def test_an_export_is_verified_without_the_database(
    tmp_path: Path, django_assert_num_queries: DjangoAssertNumQueries
) -> None:
    exported, kept = tmp_path / "log.jsonl", tmp_path / "kept.json"
    kept.write_text(run_audit_command("checkpoint"))
    exported.write_text(run_audit_command("export"))
    verify = ("verify", "--file", str(exported), "--checkpoint", str(kept))
    with django_assert_num_queries(0):
        assert json.loads(run_audit_command(*verify))["rows"] == ROWS
        lines = exported.read_text().splitlines(keepends=True)
        for bad, row in [
            (lines[:3] + lines[4:], 4),
            ([*lines[:3], lines[4], lines[3], *lines[5:]], 4),
            ([*lines[:4], lines[3], *lines[4:]], 4),
            ([*lines[:3], lines[3].replace("thing:4", "thing:x"), *lines[4:]], 4),
            (lines[:5], 6),
        ]:
            exported.write_text("".join(bad))
            with pytest.raises(CommandError, match=f"failed verification at row {row}:"):
                run_audit_command(*verify)


@pytest.mark.core
@pytest.mark.parametrize(
    ("text", "says"),
    [
        ("{}", "line 1.*is missing"),
        ("not json", "line 1, is not a valid audit event: .*not valid JSON"),
        ('{"sequence":1e3}', "line 1"),
    ],
)
def test_verify_refuses_a_malformed_or_missing_file(tmp_path: Path, text: str, says: str) -> None:
    file = tmp_path / "bad"
    file.write_text(text)
    with pytest.raises(CommandError, match=says):
        run_audit_command("verify", "--file", str(file))
    with pytest.raises(CommandError, match="is not a valid checkpoint"):
        run_audit_command("verify", "--checkpoint", str(file))
    with pytest.raises(CommandError, match="Cannot read"):
        run_audit_command("verify", "--file", str(tmp_path / "absent"))


def test_an_exported_event_with_an_unknown_field_fails_verification(tmp_path: Path) -> None:
    file = tmp_path / "log.jsonl"
    first = json.loads(run_audit_command("export").splitlines()[0])
    file.write_text(json.dumps(first | {"note": "looked over by the auditor"}))
    with pytest.raises(CommandError, match=r"line 1.*unknown field"):
        run_audit_command("verify", "--file", str(file))


def test_a_checkpoint_of_an_empty_log_is_refused() -> None:
    current_rows().delete()
    with pytest.raises(CommandError, match="empty"):
        run_audit_command("checkpoint")


def test_pruning_keeps_every_alarm_and_the_newest_countersignature_of_each_node() -> None:
    checkpoints = []
    for number in range(3):
        checkpoints.append(audit.checkpoint())
        audit.record(actor="user:1", act="thing.done", subject=f"more:{number}", detail={})
    first, second, third = filter(None, checkpoints)
    for node, shown in (("a", first), ("a", second), ("a", third), ("b", first), ("b", second)):
        audit.store_witness(countersigned(shown, node))
    audit.store_witness(replace(countersigned(second, "a"), verdict=FORK, earlier=third))
    CheckpointWitness.objects.exclude(node_id="b", sequence=first.sequence).update(
        received_at=timezone.now() - timedelta(days=2)
    )
    audit_tasks.prune_countersignatures()
    left = CheckpointWitness.objects.order_by("pk").values_list("node_id", "sequence", "verdict")
    assert list(left) == [
        ("a", third.sequence, SEEN),
        ("b", first.sequence, SEEN),
        ("b", second.sequence, SEEN),
        ("a", second.sequence, FORK),
    ]
    assert audit.verify() is None


def test_alarms_of_a_node_above_the_limit_are_not_stored(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(audit, "MAX_ALARMS", 1)
    first = audit.checkpoint()
    audit.record(actor="user:1", act="thing.done", subject="thing:9", detail={})
    second = audit.checkpoint()
    assert first is not None
    assert second is not None
    kept = [
        audit.store_witness(replace(countersigned(shown, "a"), verdict=FORK, earlier=second))
        for shown in (first, second)
    ]
    assert kept == [True, False]
    assert current_rows().filter(act="audit.alarm").count() == 1
    assert audit.store_witness(countersigned(second, "a"))


def countersigned(checkpoint: Checkpoint, node_id: str = "quoNode") -> WitnessStatement:
    return WitnessStatement(
        verdict=SEEN, checkpoint=checkpoint, earlier=None, node_id=node_id, time=1
    ).signed_by(lambda message: SigningKey(bytes(32)).sign(message).signature)

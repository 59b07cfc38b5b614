"""Appending to the audit log, and signing checkpoints of it."""

import time
from collections.abc import Mapping
from datetime import timedelta
from itertools import islice
from typing import Any

from django.conf import settings
from django.db import connection, transaction
from django.db.models import OuterRef, Subquery
from django.utils import timezone
from nacl.signing import SigningKey

from audit.chain import GENESIS, Entry, entry_hash, walk
from audit.models import AuditCheckpoint, AuditRow, CheckpointWitness
from audit.selectors import entries, entry_of, head, newest_checkpoint, verify
from runtime.prepared import Prepared, Statement, behind
from runtime.together import Kind, Writing, insertion, new
from wire.canonical import canonical_bytes
from wire.checkpoint import MAX_LINKS, SEEN, Checkpoint, Witness

__all__ = [
    "checkpoint",
    "forget_old_words",
    "head",
    "probe",
    "record",
    "row_hash",
    "signing_key",
    "verify",
    "witnessed",
]

_MAX_NAME = 120
# Any number that nothing else in the database locks: "audit" in ASCII.
_CHAIN_LOCK = int.from_bytes(b"audit")
_WORDS_KEPT = timedelta(days=1)
MAX_ALARMS = 100
_HEAD = Prepared(lambda: AuditRow.objects.order_by("-sequence").values_list("sequence", "hash")[:1])


def record(
    *, actor: str, act: str, subject: str, detail: Mapping[str, Any], organisation_id: str = ""
) -> None:
    """Append an act to the chain, in the caller's transaction: if this fails, the act fails.

    Call it last, or in a block of runtime.together: from here to the commit every other writer of the chain
    waits. detail: JSON without secrets.
    """
    row = new(
        AuditRow,
        time=time.time_ns() // 1_000_000,
        organisation_id=organisation_id,
        actor=actor[:_MAX_NAME],
        act=act,
        subject=subject[:_MAX_NAME],
        detail=canonical_bytes(detail).decode(),
    )
    _ROWS.add(row)


def _append(rows: list[AuditRow]) -> Writing:
    # SQLite has one writer at a time anyway.
    queue = [Statement("SELECT pg_advisory_xact_lock(%s)", [_CHAIN_LOCK])]
    *_, head = yield [*(queue if connection.vendor == "postgresql" else ()), _HEAD.on()]
    sequence, previous_hash = next(iter(head), (0, GENESIS))
    for row in rows:
        sequence += 1
        row.sequence, row.previous_hash = sequence, previous_hash
        row.hash = previous_hash = row_hash(row)
    behind(insertion(rows))


# Last, for whoever waits for the chain may hold rows that others need before they take their place in it.
_ROWS = Kind(_append, place=3, atomic=True)


def probe() -> None:
    """Write a row and take it back: raises DatabaseError where an act could not be recorded now.

    Its number is none of the chain's, so no writer waits for it.
    """
    nothing = Entry(0, 0, "", "system:probe", "probe", "", "{}", GENESIS, "")
    with transaction.atomic():
        AuditRow(**(vars(nothing) | {"hash": entry_hash(nothing)})).save(force_insert=True)
        transaction.set_rollback(True)


def checkpoint() -> Checkpoint | None:
    """Sign the log's last row with the site's response key, and one at least every MAX_LINKS rows before it.

    Returns the newest checkpoint, None of an empty log; makes one only where there are new rows. Raises
    BrokenChain: rows that do not follow the checkpoint before them are not signed.
    """
    newest = newest_checkpoint()
    at = (newest.sequence, newest.row_hash.hex()) if newest else (0, GENESIS)
    full = True
    while full and (rows := list(islice(entries(after=at[0]), MAX_LINKS))):
        at = walk(rows, start=at)
        newest = _sign(*at)
        full = len(rows) == MAX_LINKS
    return newest


def witnessed(witness: Witness) -> bool:
    """Keep a node's word, whose signature the caller has checked; False when it is known.

    An alarm is an act of its own; of one node, which may be lying, a number of them.
    """
    alarms = CheckpointWitness.objects.filter(node_id=witness.node_id).exclude(verdict=SEEN)
    if witness.verdict != SEEN and alarms.count() >= MAX_ALARMS:
        return False
    with transaction.atomic():
        _, made = CheckpointWitness.objects.get_or_create(
            node_id=witness.node_id,
            sequence=witness.checkpoint.sequence,
            verdict=witness.verdict,
            defaults={"signed": witness.to_json()},
        )
        if made and witness.verdict != SEEN:
            earlier = witness.earlier.sequence if witness.earlier else 0
            record(
                actor=f"node:{witness.node_id}",
                act="audit.alarm",
                subject=f"checkpoint:{witness.checkpoint.sequence}",
                detail={"verdict": witness.verdict, "earlier": earlier},
            )
    return made


def forget_old_words() -> None:
    """Delete countersignatures older than a day, but each node's newest, which covers all before it."""
    seen = CheckpointWitness.objects.filter(verdict=SEEN)
    newest = seen.filter(node_id=OuterRef("node_id")).order_by("-sequence").values("pk")[:1]
    old = seen.filter(received_at__lt=timezone.now() - _WORDS_KEPT)
    old.exclude(pk=Subquery(newest)).delete()


def signing_key() -> SigningKey:
    """The site's response key, which signs checkpoints too, under a tag of their own."""
    return SigningKey(settings.QUORATE["RESPONSE_SIGNING_KEY"])


def _sign(sequence: int, row_hash: str) -> Checkpoint:
    key = signing_key()
    signed = Checkpoint(
        sequence=sequence,
        row_hash=bytes.fromhex(row_hash),
        time=time.time_ns() // 1_000_000,
        key=bytes(key.verify_key),
    ).signed_by(lambda message: key.sign(message).signature)
    # Two processes may do this at once: the first one's stands.
    row, _ = AuditCheckpoint.objects.get_or_create(sequence=sequence, defaults={"signed": signed.to_json()})
    return Checkpoint.from_json(row.signed)


def row_hash(row: AuditRow) -> str:
    """Hash of a row and its predecessor's hash, hex."""
    return entry_hash(entry_of(row))

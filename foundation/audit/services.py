"""Services that record audit events, sign checkpoints and store the nodes' countersignatures."""

import time
from collections.abc import Mapping
from datetime import timedelta
from itertools import islice
from typing import Any

from django.db import transaction
from django.db.models import OuterRef, Subquery
from django.utils import timezone
from nacl.signing import SigningKey

from foundation.app_settings import app_settings
from foundation.audit.hash_chain import START, verify_chain
from foundation.audit.models import AuditCheckpoint, CheckpointWitness, PendingEvent
from foundation.audit.selectors import head, iter_entries, newest_checkpoint, verify
from foundation.audit.sequencer import append_pending
from foundation.db import Batched, WriteQueue, insert_sql
from wire.audit_checkpoint import MAX_LINKS, SEEN, Checkpoint, WitnessStatement
from wire.codec.canonical_json import canonical_bytes, check_value

__all__ = [
    "checkpoint",
    "head",
    "probe",
    "prune_countersignatures",
    "record",
    "signing_key",
    "store_witness",
    "verify",
]

_MAX_NAME = 120
_COUNTERSIGNATURE_RETENTION = timedelta(days=1)
MAX_ALARMS = 100


def record(
    *, actor: str, act: str, subject: str, detail: Mapping[str, Any], organisation_id: str = ""
) -> None:
    """Store an audit event in the caller's transaction, so that the action fails if this fails.

    `act` is the type of the event. `detail` must be JSON without secrets. The event joins the hash chain
    after the commit (`foundation.audit.sequencer`). Raises CanonicalError.
    """
    texts = {
        "organisation_id": organisation_id,
        "actor": actor[:_MAX_NAME],
        "act": act,
        "subject": subject[:_MAX_NAME],
        "detail": canonical_bytes(detail).decode(),
    }
    # An event that cannot be hashed must fail its own action, or it would stop the sequencer.
    check_value(texts)
    _EVENTS.add(PendingEvent(time=time.time_ns() // 1_000_000, **texts))


def _insert_events(events: list[PendingEvent]) -> Batched[None]:
    yield [insert_sql(events)]


# The events get their ids after the changes of a request have locked its row, so they keep its order.
_EVENTS = WriteQueue(_insert_events, order=3, atomic=True)


def probe() -> None:
    """Check that an audit event can be stored, by inserting one and rolling back. Raises DatabaseError."""
    with transaction.atomic():
        PendingEvent.objects.create(time=0, actor="system:probe", act="probe", subject="", detail="{}")
        transaction.set_rollback(True)


def checkpoint() -> Checkpoint | None:
    """Sign checkpoints for all new events, and return the latest checkpoint, or None if the log is empty.

    The last row and at least one row in every MAX_LINKS are signed with the response signing key. Raises
    BrokenChainError instead of signing rows that do not follow from the previous checkpoint.
    """
    append_pending()
    newest = newest_checkpoint()
    position = (newest.sequence, newest.row_hash.hex()) if newest else START
    more_rows = True
    while more_rows and (rows := list(islice(iter_entries(after=position[0]), MAX_LINKS))):
        position = verify_chain(rows, start=position)
        newest = _sign_checkpoint(*position)
        more_rows = len(rows) == MAX_LINKS
    return newest


def store_witness(witness: WitnessStatement) -> bool:
    """Store a node's countersignature or alarm. The caller must have verified its signature.

    An alarm also gets its own audit row. A node may be lying, so at most MAX_ALARMS alarms are stored per
    node. Return False for a duplicate and for an alarm over this limit.
    """
    alarms = CheckpointWitness.objects.filter(node_id=witness.node_id).exclude(verdict=SEEN)
    if witness.verdict != SEEN and alarms.count() >= MAX_ALARMS:
        return False
    with transaction.atomic():
        _, created = CheckpointWitness.objects.get_or_create(
            node_id=witness.node_id,
            sequence=witness.checkpoint.sequence,
            verdict=witness.verdict,
            defaults={"signed": witness.to_json()},
        )
        if created and witness.verdict != SEEN:
            earlier = witness.earlier.sequence if witness.earlier else 0
            record(
                actor=f"node:{witness.node_id}",
                act="audit.alarm",
                subject=f"checkpoint:{witness.checkpoint.sequence}",
                detail={"verdict": witness.verdict, "earlier": earlier},
            )
    return created


def prune_countersignatures() -> None:
    """Delete countersignatures older than a day, except each node's latest, which covers the earlier ones."""
    countersignatures = CheckpointWitness.objects.filter(verdict=SEEN)
    newest = countersignatures.filter(node_id=OuterRef("node_id")).order_by("-sequence").values("pk")[:1]
    old = countersignatures.filter(received_at__lt=timezone.now() - _COUNTERSIGNATURE_RETENTION)
    old.exclude(pk=Subquery(newest)).delete()


def signing_key() -> SigningKey:
    """Return the coordinator's response signing key, which also signs checkpoints under a separate tag."""
    return SigningKey(app_settings.RESPONSE_SIGNING_KEY)


def _sign_checkpoint(sequence: int, row_hash: str) -> Checkpoint:
    """Sign and store the checkpoint for one row, and return the stored checkpoint."""
    key = signing_key()
    signed = Checkpoint(
        sequence=sequence,
        row_hash=bytes.fromhex(row_hash),
        time=time.time_ns() // 1_000_000,
        key=bytes(key.verify_key),
    ).signed_by(lambda message: key.sign(message).signature)
    # If two processes sign the same row concurrently, the first checkpoint wins.
    row, _ = AuditCheckpoint.objects.get_or_create(sequence=sequence, defaults={"signed": signed.to_json()})
    return Checkpoint.from_json(row.signed)

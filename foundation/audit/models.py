"""Models of the audit log, a hash chain of all security-relevant events on the coordinator."""

from typing import ClassVar

from django.db import models
from django.utils import timezone

from foundation.audit.fields import HexField


class PendingEvent(models.Model):
    """An audit event that is not in the hash chain yet. Its fields are those of `AuditRow`.

    `foundation.audit.services.record` writes the event in the same transaction as the audited action. If the
    event cannot be written, the action fails. `foundation.audit.sequencer` then moves it to the chain.
    """

    time = models.BigIntegerField()
    organisation_id = models.CharField(max_length=36, blank=True)
    actor = models.CharField(max_length=120)
    act = models.CharField(max_length=64)
    subject = models.CharField(max_length=120)
    detail = models.TextField()

    def __str__(self) -> str:
        return self.act


class AuditRow(models.Model):
    """One audit event in the hash chain. `act` is the type of the event.

    `hash` covers the row and `previous_hash`, so any edit, insertion or deletion breaks the chain. Only
    `foundation.audit.sequencer` writes rows, and its `current_rows` also returns the newest events.
    """

    sequence = models.PositiveBigIntegerField(primary_key=True)
    time = models.BigIntegerField()  # Unix milliseconds.
    organisation_id = models.CharField(max_length=36, blank=True)
    actor = models.CharField(max_length=120)
    act = models.CharField(max_length=64)
    subject = models.CharField(max_length=120)
    detail = models.TextField()  # Canonical JSON without secrets.
    previous_hash = HexField(max_length=64)
    hash = HexField(max_length=64)

    class Meta:
        # Postgres stores a repeated key only once, so a second column would make these indexes much larger.
        indexes: ClassVar = [
            models.Index(fields=["subject"], name="audit_by_subject"),
            models.Index(fields=["organisation_id"], name="audit_by_organisation"),
            models.Index(fields=["actor"], name="audit_by_actor"),
            models.Index(fields=["time"], name="audit_by_time"),
        ]

    def __str__(self) -> str:
        return f"{self.sequence} {self.act}"


class AuditCheckpoint(models.Model):
    """The coordinator's signature over the log up to row `sequence` (see `wire.audit_checkpoint`)."""

    sequence = models.PositiveBigIntegerField(primary_key=True)
    signed = models.JSONField()
    made_at = models.DateTimeField(default=timezone.now)

    def __str__(self) -> str:
        return str(self.sequence)


class CheckpointWitness(models.Model):
    """A node's signed statement about the checkpoint at row `sequence`: a countersignature or an alarm."""

    sequence = models.PositiveBigIntegerField()
    node_id = models.CharField(max_length=64)
    verdict = models.CharField(max_length=16)
    signed = models.JSONField()
    received_at = models.DateTimeField(default=timezone.now)

    class Meta:
        verbose_name_plural = "checkpoint witnesses"
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["node_id", "sequence", "verdict"], name="one_word_per_checkpoint")
        ]
        indexes: ClassVar = [models.Index(fields=["sequence"], name="witness_by_sequence")]

    def __str__(self) -> str:
        return f"checkpoint {self.sequence}: {self.verdict} by {self.node_id}"

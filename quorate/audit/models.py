"""The documented path of the models of the audit log."""

from foundation.audit.models import AuditCheckpoint, AuditRow, CheckpointWitness, PendingEvent

__all__ = ["AuditCheckpoint", "AuditRow", "CheckpointWitness", "PendingEvent"]

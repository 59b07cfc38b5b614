"""Django admin tables for the audit log's pending events, its checkpoints and their witnesses.

The table of the chain's events is in `quorate.dashboard.admin`, because it uses the console's sentences.
"""

from django.contrib import admin

from foundation.audit.models import AuditCheckpoint, CheckpointWitness, PendingEvent
from foundation.audit.read_only_admin import ReadOnlyAdmin


@admin.register(PendingEvent)
class PendingEventAdmin(ReadOnlyAdmin):
    list_display = ("id", "actor", "act", "subject")
    ordering = ("id",)


@admin.register(AuditCheckpoint)
class AuditCheckpointAdmin(ReadOnlyAdmin):
    list_display = ("sequence", "made_at")
    ordering = ("-sequence",)


@admin.register(CheckpointWitness)
class CheckpointWitnessAdmin(ReadOnlyAdmin):
    list_display = ("sequence", "node_id", "verdict", "received_at")
    list_filter = ("verdict",)
    ordering = ("-sequence",)

"""Django admin tables for the audit log's pending events, its checkpoints and their witnesses.

The table of the chain's events is in `quorate.console.admin`, because it uses the console's sentences.
"""

from foundation.audit.models import AuditCheckpoint, CheckpointWitness, PendingEvent
from foundation.audit.read_only_admin import SUPERUSERS_ONLY, register_table

register_table(PendingEvent, SUPERUSERS_ONLY, ("id", "actor", "act", "subject"), ordering=("id",))
register_table(AuditCheckpoint, SUPERUSERS_ONLY, ("sequence", "made_at"), ordering=("-sequence",))
register_table(
    CheckpointWitness,
    SUPERUSERS_ONLY,
    ("sequence", "node_id", "verdict", "received_at"),
    list_filter=("verdict",),
    ordering=("-sequence",),
)

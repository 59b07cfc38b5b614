"""Read-only Django admin pages for votes, ceremonies and share sets.

The table of requests is in `quorate.console.requests.admin_table`, because it uses the console's labels.
"""

from foundation.audit.read_only_admin import SUPERUSERS_ONLY, register_table
from tss import models

register_table(
    models.RequestEvent, "request__organisation", ("request", "version", "kind", "state", "actor", "time")
)
register_table(
    models.Voter, "request__organisation", ("request", "name", "node", "source", "target", "counts_as_source")
)
register_table(
    models.Approval, "request__organisation", ("request", "node", "kind", "decision", "received_at")
)
register_table(models.Comment, "request__organisation", ("request", "actor", "created_at"))
register_table(models.Reminder, "request__organisation", ("request", "kind", "number", "actor", "created_at"))
register_table(models.Objection, "request__organisation", ("request", "name", "node", "received_at"))
register_table(models.Refusal, "request__organisation", ("request", "node", "code", "message", "received_at"))
register_table(
    models.Ceremony,
    "request__organisation",
    ("session_id", "request", "attempt", "state", "round", "rounds", "started_at"),
    list_filter=("state",),
)
register_table(models.Participant, "ceremony__request__organisation", ("ceremony", "index", "name", "node"))
register_table(
    models.Message,
    "ceremony__request__organisation",
    ("ceremony", "type", "round", "sender", "recipient", "received_at"),
)
register_table(models.SigningResult, "request__organisation", ("request", "__str__"))
register_table(
    models.Evidence,
    "ceremony__request__organisation",
    ("ceremony", "kind", "sender", "round", "reporter", "received_at"),
)
register_table(
    models.ShareSet,
    "group__vault__organisation",
    ("group", "epoch", "active", "certificate_hash", "created_at", "superseded_at"),
)
register_table(models.Ban, "holder__group__vault__organisation", ("holder", "peer"))
register_table(
    models.ShareBackup,
    "share_set__group__vault__organisation",
    ("share_set", "node", "made_at", "drilled_at"),
)
register_table(
    models.SetStatement, "ceremony__request__organisation", ("ceremony", "node", "state", "received_at")
)
register_table(
    models.ProvedSet, "group__vault__organisation", ("group", "node", "share_set", "decrees_until")
)
register_table(models.PolicyStatement, "vault__organisation", ("vault", "node", "has_news"))
register_table(models.NodeSetup, "node__organisation", ("node", "software", "notifications"))
register_table(models.NotFrozenMessage, "vault__organisation", ("vault", "sender", "node", "is_answer"))
register_table(models.PairingSlot, "node__organisation", ("node", "seen_at"))
register_table(models.NodeBacklog, "node__organisation", ("node", "reported_at"))
register_table(models.NodeReport, "node__organisation", ("node", "epochs_digest", "backups_position"))
register_table(models.NodeEpoch, "group__vault__organisation", ("group", "node", "epoch", "check_at"))
register_table(models.Freeze, "vault__organisation", ("vault", "node", "time", "lifted_at"))
register_table(models.Introduction, "request__organisation", ("request", "introduced", "node", "received_at"))
register_table(models.ReportedSet, "group__vault__organisation", ("group", "node", "epoch", "noticed_at"))
register_table(models.Erasure, "request__organisation", ("request", "group", "valid_until"))
register_table(models.HistoryEntry, "vault__organisation", ("vault", "digest", "created_at"))
register_table(
    models.UnconfirmedUpload, "vault__organisation", ("vault", "digest", "node", "reason", "accepted")
)
register_table(models.OfferedKey, "node__organisation", ("vault_id", "node", "entry_id"))
register_table(models.SharedText, SUPERUSERS_ONLY, ("key",))
register_table(models.CompactionProgress, SUPERUSERS_ONLY, ("id", "last_request_id"))

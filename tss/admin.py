"""Read-only Django admin pages for votes, ceremonies and share sets.

The table of requests is in `quorate.dashboard.requests.admin_table`, because it uses the console's labels.
"""

from django.contrib import admin

from foundation.audit.read_only_admin import ReadOnlyAdmin
from tss.models import (
    Approval,
    Ban,
    Ceremony,
    CompactionProgress,
    Erasure,
    Evidence,
    Freeze,
    HistoryEntry,
    Introduction,
    Message,
    NodeBacklog,
    NodeEpoch,
    NodeReport,
    NodeSetup,
    NotFrozenMessage,
    Objection,
    PairingSlot,
    Participant,
    PolicyStatement,
    ProvedSet,
    Refusal,
    ReportedSet,
    RequestEvent,
    SetStatement,
    ShareBackup,
    SharedText,
    ShareSet,
    SigningResult,
    UnconfirmedUpload,
    Voter,
)


@admin.register(RequestEvent)
class RequestEventAdmin(ReadOnlyAdmin):
    organisation_path = "request__organisation"
    list_display = ("request", "version", "kind", "state", "actor", "time")
    show_full_result_count = False


@admin.register(Voter)
class VoterAdmin(ReadOnlyAdmin):
    organisation_path = "request__organisation"
    list_display = ("request", "name", "node", "source", "target", "counts_as_source")
    show_full_result_count = False


@admin.register(Approval)
class ApprovalAdmin(ReadOnlyAdmin):
    organisation_path = "request__organisation"
    list_display = ("request", "node", "kind", "decision", "received_at")


@admin.register(Objection)
class ObjectionAdmin(ReadOnlyAdmin):
    organisation_path = "request__organisation"
    list_display = ("request", "name", "node", "received_at")


@admin.register(Refusal)
class RefusalAdmin(ReadOnlyAdmin):
    organisation_path = "request__organisation"
    list_display = ("request", "node", "code", "message", "received_at")


@admin.register(Ceremony)
class CeremonyAdmin(ReadOnlyAdmin):
    organisation_path = "request__organisation"
    list_display = ("session_id", "request", "attempt", "state", "round", "rounds", "started_at")
    list_filter = ("state",)


@admin.register(Participant)
class ParticipantAdmin(ReadOnlyAdmin):
    organisation_path = "ceremony__request__organisation"
    list_display = ("ceremony", "index", "name", "node")
    show_full_result_count = False


@admin.register(Message)
class MessageAdmin(ReadOnlyAdmin):
    organisation_path = "ceremony__request__organisation"
    list_display = ("ceremony", "type", "round", "sender", "recipient", "received_at")
    show_full_result_count = False


@admin.register(SigningResult)
class SigningResultAdmin(ReadOnlyAdmin):
    organisation_path = "request__organisation"
    list_display = ("request", "__str__")
    show_full_result_count = False


@admin.register(Evidence)
class EvidenceAdmin(ReadOnlyAdmin):
    organisation_path = "ceremony__request__organisation"
    list_display = ("ceremony", "kind", "sender", "round", "reporter", "received_at")


@admin.register(ShareSet)
class ShareSetAdmin(ReadOnlyAdmin):
    organisation_path = "group__vault__organisation"
    list_display = ("group", "epoch", "active", "certificate_hash", "created_at", "superseded_at")


@admin.register(Ban)
class BanAdmin(ReadOnlyAdmin):
    organisation_path = "holder__group__vault__organisation"
    list_display = ("holder", "peer")


@admin.register(ShareBackup)
class ShareBackupAdmin(ReadOnlyAdmin):
    organisation_path = "share_set__group__vault__organisation"
    list_display = ("share_set", "node", "made_at", "drilled_at")


@admin.register(SetStatement)
class SetStatementAdmin(ReadOnlyAdmin):
    organisation_path = "ceremony__request__organisation"
    list_display = ("ceremony", "node", "state", "received_at")


@admin.register(ProvedSet)
class ProvedSetAdmin(ReadOnlyAdmin):
    organisation_path = "group__vault__organisation"
    list_display = ("group", "node", "share_set", "decrees_until")


@admin.register(PolicyStatement)
class PolicyStatementAdmin(ReadOnlyAdmin):
    organisation_path = "vault__organisation"
    list_display = ("vault", "node", "has_news")


@admin.register(NodeSetup)
class NodeSetupAdmin(ReadOnlyAdmin):
    organisation_path = "node__organisation"
    list_display = ("node", "software", "notifications")


@admin.register(NotFrozenMessage)
class NotFrozenMessageAdmin(ReadOnlyAdmin):
    organisation_path = "vault__organisation"
    list_display = ("vault", "sender", "node", "is_answer")


@admin.register(PairingSlot)
class PairingSlotAdmin(ReadOnlyAdmin):
    organisation_path = "node__organisation"
    list_display = ("node", "seen_at")


@admin.register(NodeBacklog)
class NodeBacklogAdmin(ReadOnlyAdmin):
    organisation_path = "node__organisation"
    list_display = ("node", "reported_at")


@admin.register(NodeReport)
class NodeReportAdmin(ReadOnlyAdmin):
    organisation_path = "node__organisation"
    list_display = ("node", "epochs_digest", "backups_position")


@admin.register(NodeEpoch)
class NodeEpochAdmin(ReadOnlyAdmin):
    organisation_path = "group__vault__organisation"
    list_display = ("group", "node", "epoch", "check_at")


@admin.register(Freeze)
class FreezeAdmin(ReadOnlyAdmin):
    organisation_path = "vault__organisation"
    list_display = ("vault", "node", "time", "lifted_at")


@admin.register(Introduction)
class IntroductionAdmin(ReadOnlyAdmin):
    organisation_path = "request__organisation"
    list_display = ("request", "introduced", "node", "received_at")


@admin.register(ReportedSet)
class ReportedSetAdmin(ReadOnlyAdmin):
    organisation_path = "group__vault__organisation"
    list_display = ("group", "node", "epoch", "noticed_at")


@admin.register(Erasure)
class ErasureAdmin(ReadOnlyAdmin):
    organisation_path = "request__organisation"
    list_display = ("request", "group", "valid_until")


@admin.register(HistoryEntry)
class HistoryEntryAdmin(ReadOnlyAdmin):
    organisation_path = "vault__organisation"
    list_display = ("vault", "digest", "created_at")


@admin.register(UnconfirmedUpload)
class UnconfirmedUploadAdmin(ReadOnlyAdmin):
    organisation_path = "vault__organisation"
    list_display = ("vault", "digest", "node", "reason", "accepted")


@admin.register(SharedText)
class SharedTextAdmin(ReadOnlyAdmin):
    list_display = ("key",)
    show_full_result_count = False


@admin.register(CompactionProgress)
class CompactionProgressAdmin(ReadOnlyAdmin):
    list_display = ("id", "last_request_id")

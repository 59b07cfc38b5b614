"""The Django admin tables of the console's own models, and those that use its labels and sentences."""

from datetime import datetime
from typing import Any

from django.contrib import admin
from django.http import HttpRequest
from django.template.response import TemplateResponse
from django.utils import timezone

from foundation.audit import display_names, sequencer
from foundation.audit.models import AuditRow
from foundation.audit.read_only_admin import SUPERUSERS_ONLY, ReadOnlyAdmin, register_table
from quorate.console.audit.audit_events import AuditEvent, describe_events
from quorate.console.requests.admin_table import TssRequestAdmin
from quorate.dashboard.models import (
    BulkChange,
    BulkItem,
    DeletionLetter,
    FreezeLetter,
    KeyPlan,
    Letter,
    LetterKind,
    PolicyDraft,
    SearchProgress,
    SearchTerm,
)
from tss.models import TssRequest

register_table(BulkChange, "organisation", ("type", "description", "external_id", "created_at"))
register_table(BulkItem, "change__organisation", ("change", "stage", "vault", "request", "task", "problem"))
register_table(KeyPlan, "vault__organisation", ("vault", "requester", "threshold", "network", "problem"))


@admin.register(Letter)
class LetterAdmin(ReadOnlyAdmin):
    organisation_path = "request__organisation"
    list_display = ("request", "member", "purpose", "created_at", "sent_at", "attempts")

    @admin.display(description="kind", ordering="kind")
    def purpose(self, row: Letter) -> str:
        return LetterKind(row.kind).label


register_table(
    FreezeLetter, "vault__organisation", ("vault", "node", "member", "created_at", "sent_at", "attempts")
)
register_table(
    DeletionLetter, "member__organisation", ("group", "member", "created_at", "sent_at", "attempts")
)
register_table(PolicyDraft, SUPERUSERS_ONLY, ("vault", "member", "request"))
register_table(SearchTerm, SUPERUSERS_ONLY, ("request", "term"))
register_table(SearchProgress, SUPERUSERS_ONLY, ("audit_sequence", "oldest_request_id", "backfilled"))


admin.site.register(TssRequest, TssRequestAdmin)


@admin.register(AuditRow)
class AuditRowAdmin(ReadOnlyAdmin):
    organisation_path = "organisation_id"
    list_display = ("sequence", "at", "sentence", "who", "act", "what")
    fields = (
        "sequence",
        "at",
        "sentence",
        "who",
        "act",
        "what",
        "organisation_id",
        "detail",
        "previous_hash",
        "hash",
    )
    list_filter = ("act",)
    ordering = ("-sequence",)

    def changelist_view(self, request: HttpRequest, extra_context: dict[str, Any] | None = None) -> Any:
        """Show the list, looking up the display names of all actors and subjects on the page together."""
        sequencer.append_pending()
        response = super().changelist_view(request, extra_context)
        if isinstance(response, TemplateResponse) and response.context_data and "cl" in response.context_data:
            rows = response.context_data["cl"].result_list
            names_by_label = display_names.resolve_labels(
                label for row in rows for label in (row.actor, row.subject)
            )
            for row, event in zip(rows, describe_events(rows), strict=True):
                row.names, row.event = names_by_label, event
        return response

    @admin.display(description="time", ordering="sequence")
    def at(self, row: AuditRow) -> str:
        time = datetime.fromtimestamp(row.time / 1000, timezone.get_current_timezone())
        return f"{time:%Y-%m-%d %H:%M:%S %Z}"

    @admin.display(description="what happened")
    def sentence(self, row: Any) -> str:
        event: AuditEvent = row.event if hasattr(row, "event") else describe_events([row])[0]
        return event.sentence

    @admin.display(description="actor")
    def who(self, row: AuditRow) -> str:
        """Return the row's actor with its display name."""
        return _label_with_name(row, row.actor)

    @admin.display(description="subject")
    def what(self, row: AuditRow) -> str:
        """Return the row's subject with its display name."""
        return _label_with_name(row, row.subject)

    def organisation_keys(self, ids: list[Any]) -> list[Any]:
        return [str(key) for key in ids]


def _label_with_name(row: Any, label: str) -> str:
    """Return "name (label)" for an actor or subject, or only the label if it has no display name."""
    names_by_label = row.names if hasattr(row, "names") else display_names.resolve_labels([label])
    return f"{names_by_label[label]} ({label})" if label in names_by_label else label

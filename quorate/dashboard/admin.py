"""The Django admin table of e-mails to approvers."""

from django.contrib import admin

from quorate.audit.read_only_admin import ReadOnlyAdmin
from quorate.dashboard.models import Letter


@admin.register(Letter)
class LetterAdmin(ReadOnlyAdmin):
    organisation_path = "request__organisation"
    list_display = ("request", "member", "kind", "created_at", "sent_at", "attempts")
    show_full_result_count = False

"""Read-only admin pages for accounts and transfers."""

from django.contrib import admin

from foundation.audit.read_only_admin import ReadOnlyAdmin
from quorate.payments.models import Account, Attempt, Transfer


@admin.register(Account)
class AccountAdmin(ReadOnlyAdmin):
    organisation_path = "vault__organisation"
    list_display = ("address", "chain_id", "vault", "blocked_nonce", "provider_error", "look_at")


@admin.register(Transfer)
class TransferAdmin(ReadOnlyAdmin):
    organisation_path = "organisation"
    list_display = ("created_at", "id", "account", "nonce", "state", "transaction_hash", "external_id")


@admin.register(Attempt)
class AttemptAdmin(ReadOnlyAdmin):
    organisation_path = "transfer__organisation"
    list_display = (
        "created_at",
        "transfer",
        "request",
        "state",
        "transaction_hash",
        "broadcast_at",
        "refusal",
    )

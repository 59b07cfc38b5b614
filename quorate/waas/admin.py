"""Read-only admin pages for embedded wallets. Users' tokens are never shown."""

from django.contrib import admin

from foundation.audit.read_only_admin import ReadOnlyAdmin
from quorate.waas.models import (
    Backup,
    Ceremony,
    Environment,
    IssuerKey,
    ShareSet,
    StoredShare,
    Wallet,
    WalletUser,
)


@admin.register(Environment)
class EnvironmentAdmin(ReadOnlyAdmin):
    organisation_path = "organisation"
    list_display = ("name", "id", "signer", "custodial", "created_at")


@admin.register(IssuerKey)
class IssuerKeyAdmin(ReadOnlyAdmin):
    organisation_path = "environment__organisation"
    list_display = ("issuer", "environment", "algorithm", "created_at")


@admin.register(Wallet)
class WalletAdmin(ReadOnlyAdmin):
    organisation_path = "user__environment__organisation"
    list_display = ("id", "user", "chain", "address", "exported_at", "created_at")
    list_filter = ("chain",)
    search_fields = ("address", "user__subject")
    show_full_result_count = False


@admin.register(ShareSet)
class WalletShareSetAdmin(ReadOnlyAdmin):
    organisation_path = "wallet__user__environment__organisation"
    list_display = (
        "id",
        "wallet",
        "type",
        "state",
        "threshold",
        "client_shares",
        "server_shares",
        "created_at",
    )
    list_filter = ("state", "type")
    exclude = ("activation_token", "certificate")
    show_full_result_count = False


@admin.register(Ceremony)
class WalletCeremonyAdmin(ReadOnlyAdmin):
    organisation_path = "wallet__user__environment__organisation"
    list_display = ("created_at", "operation", "wallet", "state", "code", "ended_at")
    list_filter = ("operation", "state")
    # The id of a room grants access to the room, and the order and the hello repeat that id.
    exclude = ("token", "message", "room_id", "order", "hello")
    show_full_result_count = False


@admin.register(WalletUser)
class WalletUserAdmin(ReadOnlyAdmin):
    organisation_path = "environment__organisation"
    list_display = ("subject", "environment", "created_at")


@admin.register(StoredShare)
class StoredShareAdmin(ReadOnlyAdmin):
    organisation_path = "wallet__user__environment__organisation"
    list_display = ("id", "wallet", "password_encrypted", "created_at")
    exclude = ("content",)


@admin.register(Backup)
class BackupAdmin(ReadOnlyAdmin):
    organisation_path = "share_set__wallet__user__environment__organisation"
    list_display = ("share_set", "location", "created_at")

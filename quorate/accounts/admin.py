"""Read-only admin pages for logins. A user can belong to several organisations, so most need a superuser."""

from django.contrib import admin

from foundation.audit.read_only_admin import ReadOnlyAdmin
from quorate.accounts.models import (
    Invitation,
    OneTimeCodes,
    Passkey,
    ProviderAccount,
    ProviderSession,
    RecoveryCode,
)


@admin.register(Passkey)
class PasskeyAdmin(ReadOnlyAdmin):
    list_display = ("user", "created_at", "used_at")


@admin.register(OneTimeCodes)
class OneTimeCodesAdmin(ReadOnlyAdmin):
    plural_name = "authenticator apps"
    list_display = ("user", "confirmed_at")
    exclude = ("sealed",)


@admin.register(RecoveryCode)
class RecoveryCodeAdmin(ReadOnlyAdmin):
    list_display = ("user", "created_at", "expires_at", "used_at")
    exclude = ("code_hash",)


@admin.register(Invitation)
class InvitationAdmin(ReadOnlyAdmin):
    organisation_path = "member__organisation"
    list_display = ("member", "email", "delivery", "attempts")
    exclude = ("sealed_code",)


@admin.register(ProviderAccount)
class ProviderAccountAdmin(ReadOnlyAdmin):
    list_display = ("user", "issuer", "subject")


@admin.register(ProviderSession)
class ProviderSessionAdmin(ReadOnlyAdmin):
    list_display = ("account", "created_at", "checked_at")
    exclude = ("sid", "refresh_token")

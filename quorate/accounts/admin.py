"""Read-only admin pages for logins. A user can belong to several organisations, so most need a superuser."""

from foundation.audit.read_only_admin import SUPERUSERS_ONLY, register_table
from quorate.accounts.models import (
    Invitation,
    OneTimeCodes,
    Passkey,
    ProviderAccount,
    ProviderSession,
    RecoveryCode,
    Submission,
)

register_table(Passkey, SUPERUSERS_ONLY, ("user", "created_at", "used_at"))
register_table(
    OneTimeCodes,
    SUPERUSERS_ONLY,
    ("user", "confirmed_at"),
    plural_name="authenticator apps",
    exclude=("sealed",),
)
register_table(
    RecoveryCode, SUPERUSERS_ONLY, ("user", "created_at", "expires_at", "used_at"), exclude=("code_hash",)
)
register_table(
    Invitation, "member__organisation", ("member", "email", "delivery", "attempts"), exclude=("sealed_code",)
)
register_table(Submission, SUPERUSERS_ONLY, ("created_at", "location"))
register_table(ProviderAccount, SUPERUSERS_ONLY, ("user", "issuer", "subject"))
register_table(
    ProviderSession,
    SUPERUSERS_ONLY,
    ("account", "created_at", "checked_at"),
    exclude=("sid", "refresh_token"),
)

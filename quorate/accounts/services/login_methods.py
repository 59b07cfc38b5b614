"""The ways in which a user can log in, and the rule that users cannot remove their last one."""

from django.conf import settings
from django.contrib.auth.models import User

from quorate.accounts.errors import AccountError
from vaults import limits
from vaults.models import Member, Role

# Prefetch these relations to describe many users.
RELATIONS = ("passkeys", "one_time_codes", "provider_accounts")


def list_methods(user: User) -> list[str]:
    """Return the names of the user's login methods. A password counts only with an authenticator app."""
    app = getattr(user, "one_time_codes", None)
    methods = {
        "passkey": any(x.credential["rp_id"] == settings.WEBAUTHN_RP_ID for x in user.passkeys.all()),
        "password and app": app and app.confirmed_at and user.has_usable_password(),
        "single sign-on": any(x.issuer == settings.OIDC["ISSUER"] for x in user.provider_accounts.all()),
    }
    return [name for name, works in methods.items() if works]


def is_last_administrator(member: Member) -> bool:
    """Return whether the member is an unlimited administrator, and no other one can log in."""
    active = Member.objects.filter(organisation=member.organisation_id, role=Role.ADMIN, user__is_active=True)
    others = active.filter(limits.UNLIMITED).exclude(pk=member.pk).select_related("user")
    return (
        member.role == Role.ADMIN
        and not member.is_limited
        and not any(list_methods(each.user) for each in others)
    )


def check_one_remains(user_id: int) -> None:
    """Raise AccountError 409 unless the user can still log in.

    Call this after a removal, in its transaction, which must have locked the user before.
    """
    if not list_methods(User.objects.get(pk=user_id)):
        raise AccountError(
            409, "This is your only way to log in. Add another passkey or an authenticator app first."
        )

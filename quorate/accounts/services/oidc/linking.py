"""The three ways to link an identity (issuer and subject) to a user.

They are an invitation or recovery code, a recent login, and a verified e-mail address for a user who has
never logged in. An identity belongs to one user, and is never moved to another. Only a code or a login
replaces a user's identity.
"""

from django.conf import settings
from django.contrib.auth.models import User
from django.db import IntegrityError, transaction

from quorate.accounts.errors import AccountError
from quorate.accounts.models import Invitation, ProviderAccount
from quorate.accounts.services import recovery
from quorate.accounts.services.audit_events import record_account_event
from quorate.accounts.services.oidc.emails import USE_A_LINK
from quorate.accounts.services.oidc.transport import quoted
from vaults.revocations import changes, kinds
from wire.user_input import normalize


class MustLinkError(AccountError):
    """The account has been used, so only its logged-in user may link it."""


def find_account(subject: str) -> ProviderAccount | None:
    """Return the link of the configured provider's `subject`, if it has been linked."""
    rows = ProviderAccount.objects.select_related("user")
    return rows.filter(issuer=settings.OIDC["ISSUER"], subject=subject).first()


def link_by_email(subject: str, email: str) -> ProviderAccount:
    """Link `subject` to the only active user with the verified address `email`, if they never logged in.

    Raises AccountError 403.
    """
    with transaction.atomic():
        candidates = User.objects.select_for_update().filter(email__iexact=email, is_active=True)
        # The database also equates different letters, such as "i" and the dotless "i". Bytes fold only ASCII.
        users = [
            user
            for user in candidates.order_by("pk")
            if user.email.encode().lower() == email.encode().lower()
        ]
        if not users:
            raise AccountError(
                403,
                f"No active account matches your verified e-mail address {quoted(email)}. Ask an "
                "administrator to invite you.",
            )
        if len(users) > 1:
            raise AccountError(403, f"Several accounts have the address {quoted(email)}. {USE_A_LINK}")
        (user,) = users
        if user.provider_accounts.filter(issuer=settings.OIDC["ISSUER"]).exists():
            # Addresses are changed and reassigned, so the new owner of this one may be another person.
            raise AccountError(
                403,
                f"The account with the address {quoted(email)} is linked to another user of the identity "
                "provider. If the account is yours, ask an administrator for an account recovery link.",
            )
        if user.last_login is not None:
            # Whoever controls the address at the provider would bypass the user's passkey or second factor.
            name = settings.OIDC["NAME"]
            raise MustLinkError(
                403,
                f"The account with the address {quoted(email)} is not linked to {name} yet. Log in with your "
                f"passkey or password, and then press “Link to {name}”. If you cannot log in, ask an "
                "administrator for an account recovery link.",
            )
        revoked = Invitation.objects.filter(member__user=user, code__used_at__isnull=False)
        if revoked.exists():
            raise AccountError(403, "Your invitation was revoked. Ask an administrator for a new one.")
        return _create_link(user, subject, "email")


def link_by_code(subject: str, code_id: int, address: str) -> ProviderAccount:
    """Redeem an invitation or recovery code, and make `subject` the only credential of its user.

    `address` is the client's IP address. Raises AccountError 403, and the code then stays usable.
    """
    with transaction.atomic():
        return _create_link(
            recovery.redeem_code(code_id, password_hash=None, address=address), subject, "code"
        )


def link_to_user(subject: str, user: User) -> ProviderAccount:
    """Link `subject` to a logged-in user, in place of an earlier identity. Raises AccountError 403."""
    with transaction.atomic():
        User.objects.select_for_update().get(pk=user.pk)
        user.provider_accounts.all().delete()
        return _create_link(user, subject, "login")


def _create_link(user: User, subject: str, proof: str) -> ProviderAccount:
    """Create the link in the caller's transaction, which has locked the user and rolls back on a refusal."""
    try:
        account = ProviderAccount.objects.create(user=user, issuer=settings.OIDC["ISSUER"], subject=subject)
    except IntegrityError:
        raise AccountError(
            403,
            "Your user at the identity provider is already linked to another account here. Log in to that "
            "account, or switch the user at the identity provider and try again.",
        ) from None
    changes.note("user.single_sign_on", user, kinds.fingerprint(account.issuer, subject))
    if user.last_login is None:
        # The first login ends the user's invitation.
        changes.note("user.links", user)
    # The audit log accepts only normalised text.
    detail = {"subject": normalize("NFC", subject), "issuer": account.issuer, "proof": proof}
    record_account_event(user, "provider.linked", **detail)
    return account

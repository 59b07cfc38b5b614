"""Authentication models: passkeys, TOTP secrets, rate limits, recovery codes, invitations and SSO sessions.

Only `quorate.accounts.services` changes these rows, except for submissions and the delivery state of an
invitation. Users are Django's standard users, and their permissions come from `vaults.models.Member`.
"""

from typing import ClassVar

from django.conf import settings
from django.db import models
from django.utils import timezone

from foundation.runtime.models import Leased
from vaults.models import Member


class Passkey(models.Model):
    """A registered passkey.

    `credential` holds the JSON form of `wire.holders.passkey_credential.PasskeyCredential`, which is also the
    form that is added to a holder's card.
    """

    user = models.ForeignKey(settings.AUTH_USER_MODEL, on_delete=models.CASCADE, related_name="passkeys")
    credential_id = models.CharField(max_length=2046, unique=True)  # Lower-case hex.
    credential = models.JSONField()
    # The authenticator's signature counter. A decrease raises an alarm but does not block the passkey (R9).
    counter = models.PositiveBigIntegerField(default=0)
    created_at = models.DateTimeField(default=timezone.now)
    used_at = models.DateTimeField(null=True, blank=True)

    def __str__(self) -> str:
        return self.credential_id[:16]


class OneTimeCodes(models.Model):
    """A user's TOTP secret for an authenticator app.

    `sealed` is the encrypted secret. `last_step` is the latest time step whose code was used, which prevents
    a code from being used twice.
    """

    user = models.OneToOneField(
        settings.AUTH_USER_MODEL, on_delete=models.CASCADE, related_name="one_time_codes"
    )
    sealed = models.BinaryField()
    last_step = models.PositiveBigIntegerField(default=0)
    confirmed_at = models.DateTimeField(null=True, blank=True)
    created_at = models.DateTimeField(default=timezone.now)

    def __str__(self) -> str:
        return f"authenticator app of user {self.user_id}"


class PendingChallenge(models.Model):
    """A WebAuthn challenge that has been issued and can be used once."""

    challenge = models.CharField(max_length=64, unique=True)  # Hex.
    user = models.ForeignKey(
        settings.AUTH_USER_MODEL, null=True, on_delete=models.CASCADE, related_name="+"
    )  # Null for a login, because the user is not known yet.
    expires_at = models.DateTimeField(db_index=True)

    def __str__(self) -> str:
        return self.challenge[:16]


class LoginTries(models.Model):
    """The number of login attempts for one username or IP address since `began_at`.

    An attempt is counted before its credentials are checked, so parallel attempts cannot exceed the limit.
    """

    subject = models.CharField(max_length=200, unique=True)
    tries = models.PositiveIntegerField(default=1)
    began_at = models.DateTimeField(default=timezone.now, db_index=True)

    def __str__(self) -> str:
        return self.subject


class RecoveryCode(models.Model):
    """A single-use code that lets a user without working credentials set a new password.

    Only the hash of the code is stored.
    """

    user = models.ForeignKey(settings.AUTH_USER_MODEL, on_delete=models.CASCADE, related_name="+")
    code_hash = models.CharField(max_length=64, unique=True)
    created_at = models.DateTimeField(default=timezone.now)
    expires_at = models.DateTimeField()
    used_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        indexes: ClassVar = [models.Index(fields=["user", "used_at"], name="recovery_code_by_user")]

    def __str__(self) -> str:
        return f"recovery code of user {self.user_id}"


class Delivery(models.TextChoices):
    """The delivery state of an invitation (`quorate.emails.invitation_emails`)."""

    LINK = "link", "The link was shown to an administrator"
    QUEUED = "queued", "The e-mail waits for a worker"
    SENDING = "sending", "A worker has started to send the e-mail"
    SENT = "sent", "The mail server accepted the e-mail"
    FAILED = "failed", "The e-mail will not be sent"


class Invitation(Leased):
    """A member's latest invitation, whose link contains the recovery code `code`.

    `sealed_code` is that code, encrypted with a key that is not in the database. It is stored only while the
    e-mail to `email` is queued. `may_add_node` lets the member enrol one signer node.
    """

    member = models.OneToOneField(Member, on_delete=models.CASCADE, related_name="invitation")
    code = models.OneToOneField(RecoveryCode, on_delete=models.CASCADE, related_name="invitation")
    may_add_node = models.BooleanField(default=False)
    email = models.EmailField(blank=True)
    delivery = models.CharField(max_length=7, choices=Delivery.choices, db_index=True)
    sealed_code = models.BinaryField()
    message_id = models.CharField(max_length=64)
    due_at = models.DateTimeField(default=timezone.now)
    attempts = models.PositiveIntegerField(default=0)

    def __str__(self) -> str:
        return f"invitation of member {self.member_id}"

    @property
    def is_usable(self) -> bool:
        """Return whether the link still works.

        Any login ends the invitation, also one by SSO, because the link would replace the user's credentials.
        So does a new e-mail address, because the old address may have been somebody else's. So does a role
        in another organisation, because the administrator who has the link has no rights there.
        """
        user, code = self.member.user, self.code
        is_unused = code.used_at is None and code.expires_at > timezone.now()
        is_unchanged = user.is_active and user.last_login is None and self.email in ("", user.email)
        return is_unused and is_unchanged and user.memberships.count() == 1


class ProviderAccount(models.Model):
    """The link between a user and an identity (issuer and subject) at the OpenID Connect provider."""

    user = models.ForeignKey(
        settings.AUTH_USER_MODEL, on_delete=models.CASCADE, related_name="provider_accounts"
    )
    issuer = models.CharField(max_length=255)
    subject = models.CharField(max_length=255)
    created_at = models.DateTimeField(default=timezone.now)

    class Meta:
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["issuer", "subject"], name="one_account_per_subject")
        ]

    def __str__(self) -> str:
        return self.subject


class ProviderSession(models.Model):
    """A single sign-on (SSO) login. Deleting the row ends the Django session that the login opened.

    `sid` is the identity provider's own session id, if it sent one. `refresh_token` is encrypted, and is
    empty if the provider issued none.
    """

    account = models.ForeignKey(ProviderAccount, on_delete=models.CASCADE, related_name="sessions")
    sid = models.CharField(max_length=255, blank=True)
    refresh_token = models.BinaryField()
    checked_at = models.DateTimeField(default=timezone.now)
    created_at = models.DateTimeField(default=timezone.now)

    def __str__(self) -> str:
        return f"session of account {self.account_id}"


class Submission(models.Model):
    """A submitted form, which `views.submit_once` does not carry out again.

    `location` is the page with the result, and is "" while the outcome is unknown.
    """

    key = models.CharField(max_length=64, primary_key=True)
    created_at = models.DateTimeField(default=timezone.now, db_index=True)
    location = models.TextField(blank=True)
    advice = models.TextField(blank=True)

    def __str__(self) -> str:
        return self.key

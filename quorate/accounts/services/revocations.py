"""How a user's replaced credentials are withdrawn again after a restore (`vaults.revocations`)."""

from django.contrib.auth.hashers import make_password
from django.contrib.auth.models import User
from django.contrib.sessions.models import Session
from django.utils import timezone

from quorate.accounts.models import OneTimeCodes, Passkey, RecoveryCode
from vaults.revocations import kinds
from vaults.services.organisations import end_sessions


def register_kinds() -> None:
    kinds.APPLY["passkey"] = _delete_passkey
    kinds.register_for_user("user.password", _disable_password)
    kinds.register_for_user("user.totp", lambda user, _: OneTimeCodes.objects.filter(user=user).delete()[0])
    kinds.register_for_user("user.links", _invalidate_links)
    kinds.register_for_user("user.single_sign_on", _unlink_identities)
    kinds.register_for_user("user.sessions", lambda user, _: end_sessions(user))
    kinds.LIST["passkeys"] = lambda: Passkey.objects.values("user__username", "created_at")
    unused = RecoveryCode.objects.filter(used_at=None).values("user__username", "expires_at")
    kinds.LIST["login_links"] = lambda: unused.filter(expires_at__gt=timezone.now())
    kinds.END.append(lambda: Session.objects.all().delete())


def _delete_passkey(subject: str, value: str) -> User | None:
    for passkey in Passkey.objects.only("credential_id", "user") if value != kinds.GRANTED else ():
        if kinds.fingerprint(passkey.credential_id) == subject:
            Passkey.objects.filter(pk=passkey.pk).delete()
            return passkey.user
    return None


def _disable_password(user: User, _: str) -> object:
    # The new password is lost with the database, because the record has no secrets.
    return user.has_usable_password() and User.objects.filter(pk=user.pk).update(password=make_password(None))


def _invalidate_links(user: User, _: str) -> int:
    return RecoveryCode.objects.filter(user=user, used_at=None).update(used_at=timezone.now())


def _unlink_identities(user: User, allowed: str) -> bool:
    accounts = user.provider_accounts.all()
    replaced = [each.pk for each in accounts if kinds.fingerprint(each.issuer, each.subject) != allowed]
    if replaced:
        accounts.filter(pk__in=replaced).delete()
        # Without a link, the former identity could claim the account by its e-mail address.
        kinds.clear_email(user)
    return bool(replaced)

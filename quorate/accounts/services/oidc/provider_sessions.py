"""SSO sessions, which end when the identity provider sends a logout or refuses their refresh token."""

import logging
from datetime import timedelta

from django.conf import settings
from django.contrib.auth.models import User
from django.db import transaction
from django.db.models import QuerySet
from django.utils import timezone
from nacl.secret import SecretBox

from foundation.audit import throttle
from foundation.runtime import encryption
from quorate.accounts.errors import AccountError
from quorate.accounts.models import ProviderAccount, ProviderSession
from quorate.accounts.services.oidc import endpoints, tokens
from quorate.accounts.services.oidc.discovery import current_provider
from quorate.accounts.services.oidc.transport import ProviderRefusal, ProviderUnavailable
from vaults.revocations import changes

logger = logging.getLogger(__name__)

CHECK_EVERY = timedelta(minutes=5)
# A session stays valid for this long after its last successful check while the provider is unreachable.
_OUTAGE_GRACE_PERIOD = 3 * CHECK_EVERY


def create(account: ProviderAccount, sid: str, refresh_token: str) -> ProviderSession:
    """Store a new SSO session. `sid` is the provider's session id. Either text may be empty."""
    if not refresh_token and throttle.should_record(("provider", "no refresh token")):
        logger.warning(
            "The identity provider issued no refresh token, so Quorate cannot ask it whether a user is still "
            "enabled. Allow refresh tokens for the client, or change OIDC_OFFLINE_ACCESS."
        )
    # Delete stale rows. No session lasts as long as 30 days.
    account.sessions.filter(checked_at__lt=timezone.now() - timedelta(days=30)).delete()
    return ProviderSession.objects.create(account=account, sid=sid, refresh_token=_encrypt(refresh_token))


def is_valid(session_id: int, user: User) -> bool:
    """Return whether an SSO session is still valid, checking with the provider once every `CHECK_EVERY`."""
    row = ProviderSession.objects.filter(pk=session_id, account__user=user).select_related("account").first()
    now = timezone.now()
    if row is None or row.account.issuer != settings.OIDC["ISSUER"]:
        return False
    if now - row.checked_at < CHECK_EVERY:
        return True
    # Compare-and-swap, so that only one of several concurrent requests contacts the provider.
    if not ProviderSession.objects.filter(pk=row.pk, checked_at=row.checked_at).update(checked_at=now):
        return True
    try:
        _revalidate(row)
    except ProviderUnavailable as error:
        logger.warning("The SSO session of user %s could not be checked. %s", user.pk, error.message)
        if now - row.checked_at < _OUTAGE_GRACE_PERIOD:
            ProviderSession.objects.filter(pk=row.pk).update(checked_at=row.checked_at)
            return True
    except ProviderRefusal as error:
        logger.info("The SSO session of user %s has ended. %s", user.pk, error.message)
    else:
        return True
    _end(ProviderSession.objects.filter(pk=row.pk))
    return False


def handle_backchannel_logout(token: str) -> None:
    """Verify a logout token, and delete the SSO sessions that it names.

    Raises AccountError 400, which Back-Channel Logout 1.0, section 2.8, requires for every failure.
    """
    try:
        claims = tokens.verify_logout_token(current_provider(), token)
    except AccountError as error:
        # Providers rarely show the response to anybody.
        if throttle.should_record(("provider", "logout")):
            logger.warning("A back-channel logout was refused. %s", error.message)
        raise AccountError(400, error.message, "logout_token") from None
    rows = ProviderSession.objects.filter(account__issuer=settings.OIDC["ISSUER"])
    subject, sid = claims.get("sub"), claims.get("sid")
    if subject:
        rows = rows.filter(account__subject=subject)
    if sid:
        # A session of this user whose ID token had no `sid` may be the one that is meant.
        rows = rows.filter(sid__in=[sid, ""] if subject else [sid])
    _end(rows)


@transaction.atomic
def _end(rows: QuerySet[ProviderSession]) -> None:
    for user in User.objects.filter(pk__in=rows.values("account__user")):
        changes.note("user.sessions", user)
    rows.delete()


def _revalidate(row: ProviderSession) -> None:
    """Use the session's refresh token, and store its successor. Raises AccountError if that fails."""
    provider = current_provider()
    if row.refresh_token:
        refresh_token = _secret_box().decrypt(bytes(row.refresh_token)).decode()
        if successor := endpoints.refresh(provider, refresh_token):
            ProviderSession.objects.filter(pk=row.pk).update(refresh_token=_encrypt(successor))
    elif provider.document.get("backchannel_logout_supported") is not True:
        raise ProviderRefusal("The identity provider offers neither a refresh token nor back-channel logout.")


def _encrypt(token: str) -> bytes:
    return bytes(_secret_box().encrypt(token.encode())) if token else b""


def _secret_box() -> SecretBox:
    return encryption.secret_box("quorate/refresh-token/v1")

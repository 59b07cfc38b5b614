"""Login sessions, and the middleware that ends a session when its role or credential changes."""

import time
from datetime import UTC, datetime, timedelta
from hashlib import sha256
from typing import Any

from asgiref.sync import sync_to_async
from django.conf import settings
from django.contrib import auth
from django.contrib.auth.models import User
from django.http import HttpRequest, HttpResponseBase

from foundation.runtime.async_middleware import AsyncMiddleware
from quorate.accounts.models import OneTimeCodes
from vaults.models import Member

_AUTHENTICATED_AT, _PASSKEY, _TOTP, _MEMBERSHIPS = "authenticated_at", "passkey", "codes", "memberships"
_PROVIDER, _CONFIRMED_AT = "provider", "confirmed_at"
# Sensitive actions, such as changing credentials, require a login within this many seconds.
RECENT_LOGIN_S = 10 * 60


def start_session(
    request: HttpRequest,
    user: User,
    passkey_id: str = "",
    totp_id: int | None = None,
    provider_id: int | None = None,
) -> None:
    """Log the user in, and store in the session which credential was used.

    Pass `passkey_id` (the credential id in hex) for a passkey login, `totp_id` (the id of the TOTP row) for
    a password login, or `provider_id` (the id of the `ProviderSession`) for an SSO login.
    """
    auth.login(request, user, backend="django.contrib.auth.backends.ModelBackend")
    request.session.set_expiry(None)
    request.session[_AUTHENTICATED_AT] = int(time.time())
    request.session[_PASSKEY] = passkey_id
    request.session[_TOTP] = totp_id
    request.session[_PROVIDER] = provider_id
    request.session[_MEMBERSHIPS] = _permissions_hash(user)


def is_logged_in(request: HttpRequest) -> bool:
    """Return whether the user logged in through this app, for example with a passkey or two factors."""
    return request.user.is_authenticated and _AUTHENTICATED_AT in request.session


def is_recent_login(request: HttpRequest) -> bool:
    """Return whether the user logged in within the last `RECENT_LOGIN_S` seconds."""
    return bool(time.time() - request.session.get(_AUTHENTICATED_AT, 0) < RECENT_LOGIN_S)


def note_confirmation(request: HttpRequest) -> None:
    """Store that the user has entered the password again. This does not prolong the session."""
    started = datetime.fromtimestamp(request.session[_AUTHENTICATED_AT], UTC)
    request.session.set_expiry(started + timedelta(seconds=settings.SESSION_COOKIE_AGE))
    request.session[_CONFIRMED_AT] = int(time.time())
    request.session.cycle_key()


def may_change_credentials(request: HttpRequest) -> bool:
    """Return whether the user has recently logged in, or confirmed the password to add a second factor."""
    return is_recent_login(request) or time.time() - request.session.get(_CONFIRMED_AT, 0) < RECENT_LOGIN_S


def session_passkey_id(request: HttpRequest) -> str:
    """Return the credential id (hex) of the passkey that opened the session, or "" for other logins."""
    return str(request.session.get(_PASSKEY, ""))


def rebind_totp(request: HttpRequest, totp_id: int) -> None:
    """Bind the session to the user's new TOTP row, so that replacing the old row does not end it."""
    if request.session.get(_TOTP) is not None:
        request.session[_TOTP] = totp_id


class SessionRevocationMiddleware(AsyncMiddleware):
    """Middleware that logs a user out if their memberships or roles have changed since the login.

    It also logs the user out if the passkey, authenticator app or SSO session behind the login is gone. It
    does no work for a request without a session cookie.
    """

    async def __call__(self, request: HttpRequest) -> HttpResponseBase:
        if settings.SESSION_COOKIE_NAME in request.COOKIES:
            await sync_to_async(_end_if_changed)(request)
        return await self._next(request)


def _end_if_changed(request: HttpRequest) -> None:
    """Log the user out if their roles have changed, or the session's credential has been removed."""
    user: Any = request.user
    if not user.is_authenticated:
        return
    current_hash = _permissions_hash(user)
    # A session that did not start on our login page is bound to the roles that it is first seen with.
    if request.session.setdefault(_MEMBERSHIPS, current_hash) != current_hash or _credential_was_revoked(
        request, user
    ):
        auth.logout(request)


def _credential_was_revoked(request: HttpRequest, user: User) -> bool:
    """Return whether the credential that opened the session was removed, which must also end the session."""
    if credential_id := session_passkey_id(request):
        return not user.passkeys.filter(credential_id=credential_id).exists()
    if (provider_id := request.session.get(_PROVIDER)) is not None:
        # Imported late, because its libraries take as long to load as everything else together.
        from quorate.accounts.services.oidc import provider_sessions

        return not provider_sessions.is_valid(provider_id, user)
    totp_id = request.session.get(_TOTP)
    return totp_id is not None and not OneTimeCodes.objects.filter(pk=totp_id, user=user).exists()


def _permissions_hash(user: User) -> str:
    """Return a hash of the user's memberships, roles, staff flag and superuser flag."""
    rows = Member.objects.filter(user=user).order_by("pk").values_list("pk", "role")
    text = f"{user.is_staff} {user.is_superuser} {[(str(pk), role) for pk, role in rows]}"
    return sha256(text.encode()).hexdigest()

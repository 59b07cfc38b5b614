"""The SSO login: the redirect to the identity provider, and the callback from it."""

import secrets
import time
from dataclasses import asdict, dataclass

from django.contrib.auth.models import User
from django.db import transaction
from django.http import HttpRequest
from django.urls import reverse

from foundation.audit import throttle
from quorate.accounts.errors import AccountError
from quorate.accounts.models import ProviderAccount, ProviderSession
from quorate.accounts.services.audit_events import record_account_event, record_denied_login
from quorate.accounts.services.oidc import emails, endpoints, linking, provider_sessions, tokens
from quorate.accounts.services.oidc.discovery import Provider, current_provider
from quorate.accounts.services.oidc.transport import ProviderRefusal, oauth_error, quoted

LOGIN_TIMEOUT_S = 30 * 60
_PENDING = "provider_login"


@dataclass(frozen=True)
class _PendingLogin:
    """A login that the user is completing at the provider. It is stored in the browser's session."""

    issuer: str
    state: str
    nonce: str
    verifier: str
    redirect_uri: str
    started_at: int
    next_url: str
    code_id: int | None
    user_id: int | None


def begin_login(
    request: HttpRequest, next_url: str, *, code_id: int | None = None, user_id: int | None = None
) -> str:
    """Start a login, and return the provider's URL for it. Raises AccountError 503.

    The identity will be linked to the user of the code `code_id`, or to the logged-in user `user_id`.
    """
    provider = current_provider()
    state, nonce, verifier = (secrets.token_urlsafe(32) for _ in range(3))
    redirect_uri = request.build_absolute_uri(reverse("provider_back"))
    request.session[_PENDING] = asdict(
        _PendingLogin(
            provider.issuer,
            state,
            nonce,
            verifier,
            redirect_uri,
            int(time.time()),
            next_url,
            code_id,
            user_id,
        )
    )
    return endpoints.authorization_url(
        provider, redirect_uri=redirect_uri, state=state, nonce=nonce, verifier=verifier
    )


def has_pending_login(request: HttpRequest) -> bool:
    return _PENDING in request.session


def complete_login(request: HttpRequest, address: str) -> tuple[ProviderSession, str]:
    """Handle the provider's redirect, and return the new SSO session and the URL to open next.

    `address` is the client's IP address. Raises AccountError 403 or 503.
    """
    pending, provider = _take_pending_login(request), current_provider()
    # The parameter `iss` is from RFC 9207.
    if (issuer := request.GET.get("iss", pending.issuer)) != pending.issuer or issuer != provider.issuer:
        raise ProviderRefusal(f"This login is from another issuer, {quoted(issuer)}. Start the login again.")
    if "error" in request.GET:
        raise oauth_error(request.GET["error"], request.GET.get("error_description"))
    issued = endpoints.redeem_code(
        provider,
        code=request.GET.get("code", ""),
        redirect_uri=pending.redirect_uri,
        verifier=pending.verifier,
    )
    claims = tokens.verify_id_token(provider, issued["id_token"], pending.nonce)
    try:
        account = _find_or_link_account(request, pending, provider, claims, issued["access_token"], address)
    except AccountError as error:
        if throttle.should_record(("login", "provider", claims["sub"])):
            record_denied_login(f"provider:{claims['sub'][:100]}", error.message)
        raise
    with transaction.atomic():
        row = provider_sessions.create(account, claims.get("sid") or "", issued.get("refresh_token", ""))
        record_account_event(account.user, "login.provider", address=address)
    return row, pending.next_url


def _take_pending_login(request: HttpRequest) -> _PendingLogin:
    """Remove and return the login that this browser started, if the callback has its `state`."""
    expected = request.session.get(_PENDING, {}).get("state", "")
    if not expected or not secrets.compare_digest(expected.encode(), request.GET.get("state", "").encode()):
        raise ProviderRefusal(
            "This login was started in another browser or tab, or is already complete. Start it again."
        )
    pending = _PendingLogin(**request.session.pop(_PENDING))
    if time.time() - pending.started_at > LOGIN_TIMEOUT_S:
        raise ProviderRefusal(f"This login took more than {LOGIN_TIMEOUT_S // 60} minutes. Start it again.")
    return pending


def _find_or_link_account(
    request: HttpRequest,
    pending: _PendingLogin,
    provider: Provider,
    claims: tokens.Claims,
    access_token: str,
    address: str,
) -> ProviderAccount:
    subject = claims["sub"]
    if pending.code_id is not None:
        return linking.link_by_code(subject, pending.code_id, address)
    if pending.user_id is not None:
        if not isinstance(request.user, User) or request.user.pk != pending.user_id:
            raise AccountError(
                403, "You were logged out in the meantime. Log in, and link your account again."
            )
        return linking.link_to_user(subject, request.user)
    account = linking.find_account(subject)
    if account is None:
        return linking.link_by_email(subject, emails.verified_email(provider, claims, access_token))
    if not account.user.is_active:
        raise AccountError(403, "Your account is disabled. Ask an administrator to enable it.")
    return account

"""The requests of the authorization code flow: the authorization, token and UserInfo endpoints."""

from base64 import b64encode
from hashlib import sha256
from typing import Any
from urllib.parse import quote, urlencode

from django.conf import settings
from django.utils.http import urlsafe_base64_encode

from quorate.accounts.services.oidc.discovery import Provider
from quorate.accounts.services.oidc.transport import ProviderRefusal, ProviderUnavailable, fetch_json


def authorization_url(provider: Provider, *, redirect_uri: str, state: str, nonce: str, verifier: str) -> str:
    """Return the URL at which the user logs in (section 3.1.2.1). `verifier` is for PKCE (RFC 7636)."""
    query = {
        "response_type": "code",
        "client_id": settings.OIDC["CLIENT_ID"],
        "redirect_uri": redirect_uri,
        "state": state,
        "nonce": nonce,
        "code_challenge": urlsafe_base64_encode(sha256(verifier.encode()).digest()),
        "code_challenge_method": "S256",
        **provider.authorization_parameters(),
    }
    url = provider.url("authorization_endpoint")
    return f"{url}{'&' if '?' in url else '?'}{urlencode(query)}"


def redeem_code(provider: Provider, *, code: str, redirect_uri: str, verifier: str) -> dict[str, str]:
    """Exchange an authorization code for tokens. Raises ProviderRefusal or ProviderUnavailable."""
    form = {"code": code, "redirect_uri": redirect_uri, "code_verifier": verifier}
    return _request_tokens(provider, {"grant_type": "authorization_code", **form}, code, "id_token")


def refresh(provider: Provider, refresh_token: str) -> str:
    """Use a refresh token, and return its successor or "". Raises ProviderRefusal or ProviderUnavailable."""
    form = {"grant_type": "refresh_token", "refresh_token": refresh_token}
    return _request_tokens(provider, form, refresh_token).get("refresh_token", "")


def fetch_userinfo(provider: Provider, access_token: str, subject: str) -> dict[str, Any]:
    """Return the claims of `subject` from the UserInfo endpoint. Raises AccountError."""
    url = provider.url("userinfo_endpoint")
    claims = fetch_json("UserInfo endpoint", url, authorization=f"Bearer {access_token}")
    if claims.get("sub") != subject:  # Section 5.3.2.
        raise ProviderRefusal(
            "The identity provider's UserInfo endpoint described another user than its ID token. Tell the "
            "identity provider's administrator."
        )
    return claims


def _request_tokens(provider: Provider, form: dict[str, str], grant: str, *required: str) -> dict[str, str]:
    """Authenticate as the client (section 9), and return the text fields of the token response."""
    client_id, secret, authorization = settings.OIDC["CLIENT_ID"], settings.OIDC["CLIENT_SECRET"], ""
    if not secret:
        form = form | {"client_id": client_id}
    elif provider.supports("token_endpoint_auth_methods_supported", "client_secret_basic"):
        # RFC 6749, section 2.3.1, encodes both values before it joins them.
        credentials = f"{quote(client_id, safe='')}:{quote(secret, safe='')}"
        authorization = f"Basic {b64encode(credentials.encode()).decode()}"
    else:
        form = form | {"client_id": client_id, "client_secret": secret}
    url = provider.url("token_endpoint")
    body = fetch_json("token endpoint", url, form=form, authorization=authorization, secrets=(secret, grant))
    tokens = {name: value for name, value in body.items() if isinstance(value, str) and value}
    for name in ("access_token", *required):
        if name not in tokens:
            raise ProviderUnavailable(
                f"The identity provider returned no {name}. Its administrator must set up the client for "
                "OpenID Connect."
            )
    return tokens

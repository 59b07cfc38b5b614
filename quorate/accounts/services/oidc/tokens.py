"""The verification of ID tokens and logout tokens with the identity provider's current keys."""

import json
import time
from contextlib import suppress
from functools import lru_cache
from typing import Any

import jwt
from django.conf import settings

from quorate.accounts.services.oidc.discovery import CACHE_S, Provider, cache_period
from quorate.accounts.services.oidc.transport import ProviderRefusal, ProviderUnavailable, fetch_json, quoted

Claims = dict[str, Any]
# Each key comes with the fields of its JWK.
KeySet = list[tuple[dict[str, Any], Any]]

MAX_CLOCK_SKEW_S = 300
# Anybody can send a logout token with an unknown key. Such tokens cause one download in this period.
_KEY_RELOAD_S = 5
# The first edition of Back-Channel Logout had no `exp`. A token without it is valid for this long.
_DEFAULT_LIFETIME_S = 120
_MAX_IDENTIFIER_LENGTH = 255
_LOGOUT_EVENT = "http://schemas.openid.net/event/backchannel-logout"
# Only public-key algorithms are safe with published keys.
_ALGORITHMS = (
    *(f"{family}{bits}" for family in ("RS", "PS", "ES") for bits in (256, 384, 512)),
    *("EdDSA", "Ed25519"),
)
_JWS = jwt.PyJWS()
# RFC 9864 gives EdDSA on this curve a name of its own.
_JWS.register_algorithm("Ed25519", _JWS.get_algorithm_by_name("EdDSA"))


def verify_id_token(provider: Provider, token: str, nonce: str) -> Claims:
    """Return the claims of the ID token of the login that sent `nonce` (section 3.1.3.7).

    Raises ProviderRefusal or ProviderUnavailable.
    """
    claims = _decode(provider, token, _fetch_keys(provider.url("jwks_uri")))
    _check_claims(provider, claims, required=("sub", "exp"))
    client_id = settings.OIDC["CLIENT_ID"]
    is_only_audience = claims["aud"] in (client_id, [client_id])
    if claims.get("azp", client_id if is_only_audience else None) != client_id:
        raise _invalid("was issued to another client (azp)", "Check OIDC_CLIENT_ID.")
    if claims.get("nonce") != nonce:
        raise _invalid("belongs to another login (nonce)", "Start the login again.")
    return claims


def verify_logout_token(provider: Provider, token: str) -> Claims:
    """Return the claims of a logout token (Back-Channel Logout 1.0, section 2.6).

    Raises ProviderRefusal or ProviderUnavailable.
    """
    url = provider.url("jwks_uri")
    try:
        claims = _decode(provider, token, _cached_keys(url, CACHE_S, cache_period(CACHE_S)))
    except _UnknownKey:
        claims = _decode(provider, token, _cached_keys(url, _KEY_RELOAD_S, cache_period(_KEY_RELOAD_S)))
    _check_claims(provider, claims, required=())
    events = claims.get("events")
    if not isinstance(events, dict) or _LOGOUT_EVENT not in events or "nonce" in claims:
        raise _invalid("is not a logout token", "It needs the logout event, and must have no nonce.")
    if not claims.get("sub") and not claims.get("sid"):
        raise _invalid("names no user and no session", "It needs the claim sub or sid.")
    return claims


class _UnknownKey(ProviderRefusal):
    """None of the known keys has signed the token. The provider may have rotated its keys."""


def _decode(provider: Provider, token: str, keys: KeySet) -> Claims:
    """Verify the token's signature, and return its claims."""
    try:
        header = jwt.get_unverified_header(token)
    except jwt.PyJWTError, ValueError:
        header = {}
    if not header or "enc" in header:
        raise _invalid("is not a signed JWT", "Turn off token encryption in the identity provider.")
    if (algorithm := header.get("alg")) not in _ALGORITHMS:
        raise _invalid(
            "is not signed with a public-key algorithm",
            "Select one, such as RS256, in the identity provider.",
        )
    if not provider.supports("id_token_signing_alg_values_supported", algorithm):
        raise _invalid(
            f"is signed with {algorithm}, which the discovery document does not list",
            "Tell the identity provider's administrator.",
        )
    for fields, key in keys:
        is_named = header.get("kid") in (None, fields.get("kid"))
        may_verify = fields.get("use", "sig") == "sig" and "verify" in str(fields.get("key_ops", "verify"))
        if is_named and may_verify and fields.get("alg", algorithm) == algorithm:
            with suppress(jwt.PyJWTError, ValueError):
                claims = json.loads(_JWS.decode(token, jwt.Key.load(key, algorithm, jws=_JWS)))
                if isinstance(claims, dict):
                    return claims
    raise _UnknownKey(
        "The token is not signed with a key that the identity provider publishes. Try again, or tell the "
        "identity provider's administrator."
    )


def _check_claims(provider: Provider, claims: Claims, required: tuple[str, ...]) -> None:
    """Check the issuer, audience, times and identifiers, which both kinds of token have."""
    # Google's reference says that its tokens may name the issuer without the scheme.
    issuers = [provider.issuer, *([provider.issuer.partition("://")[2]] if provider.is_google else [])]
    if claims.get("iss") not in issuers:
        raise _invalid(f"is from another issuer, {quoted(claims.get('iss'))}", "Check OIDC_ISSUER.")
    audience = claims.get("aud")
    if settings.OIDC["CLIENT_ID"] not in (audience if isinstance(audience, list) else [audience]):
        raise _invalid("was issued to another client (aud)", "Check OIDC_CLIENT_ID.")
    for name in ("iat", *required):
        if claims.get(name) in (None, ""):
            raise _invalid(f"lacks the claim {name}", "Tell the identity provider's administrator.")
    for name in ("sub", "sid"):
        value = claims.get(name) or ""
        if not isinstance(value, str) or len(value) > _MAX_IDENTIFIER_LENGTH or not value.isprintable():
            raise _invalid(
                f"has an invalid claim {name}",
                f"It must be text of up to {_MAX_IDENTIFIER_LENGTH} characters.",
            )
    times: dict[str, Any] = {name: claims[name] for name in ("iat", "nbf", "exp") if name in claims}
    if not all(type(value) in (int, float) for value in times.values()):
        raise _invalid("has a time that is not a number", "Tell the identity provider's administrator.")
    times.setdefault("exp", times["iat"] + _DEFAULT_LIFETIME_S)
    now = time.time()
    # The comparisons are written so that NaN fails them.
    is_alive = now <= times.pop("exp") + MAX_CLOCK_SKEW_S
    if not (is_alive and all(each <= now + MAX_CLOCK_SKEW_S for each in times.values())):
        raise _invalid(
            "is not valid yet" if is_alive else "has expired",
            "Check the clocks of the coordinator and the identity provider, which may differ by at most "
            f"{MAX_CLOCK_SKEW_S // 60} minutes.",
        )


def _invalid(problem: str, advice: str) -> ProviderRefusal:
    return ProviderRefusal(f"The token {problem}. {advice}")


def _fetch_keys(url: str) -> KeySet:
    listed, keys = fetch_json("key set", url).get("keys"), []
    for fields in listed if isinstance(listed, list) else ():
        # PyJWT would tie a key to one algorithm, so `_decode` compares that field itself.
        with suppress(jwt.PyJWTError, KeyError, TypeError, ValueError):
            keys.append(
                (fields, jwt.PyJWK(fields | {"alg": "EdDSA" if fields["kty"] == "OKP" else None}).key)
            )
    if not keys:
        raise ProviderUnavailable(
            "The identity provider publishes no usable key. Its administrator must select a signing key, "
            "for example for RS256."
        )
    return keys


@lru_cache(maxsize=2)
def _cached_keys(url: str, _lifetime_s: int, _period: int) -> KeySet:
    return _fetch_keys(url)

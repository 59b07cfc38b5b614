"""The verification of ID tokens and logout tokens with the identity provider's current keys."""

from functools import lru_cache
from typing import Any, cast

from django.conf import settings
from joserfc import jwt
from joserfc.errors import (
    BadSignatureError,
    ClaimError,
    InvalidKeyIdError,
    JoseError,
    UnsupportedAlgorithmError,
)
from joserfc.jwk import KeySet
from joserfc.jws import JWSRegistry

from quorate.accounts.services.oidc.discovery import CACHE_S, Provider, cache_period
from quorate.accounts.services.oidc.transport import ProviderRefusal, ProviderUnavailable, fetch_json, quoted

Claims = dict[str, Any]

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
    registry = JWSRegistry(algorithms=_ALGORITHMS, strict_check_header=False)
    try:
        decoded = jwt.decode(token, keys, registry=registry)
    except InvalidKeyIdError, BadSignatureError:
        raise _UnknownKey(
            "The token is not signed with a key that the identity provider publishes. Try again, or tell the "
            "identity provider's administrator."
        ) from None
    except UnsupportedAlgorithmError:
        raise _invalid(
            "is not signed with a public-key algorithm",
            "Select one, such as RS256, in the identity provider.",
        ) from None
    except JoseError, ValueError, TypeError:
        raise _invalid("is not a signed JWT", "Turn off token encryption in the identity provider.") from None
    if not provider.supports("id_token_signing_alg_values_supported", decoded.header["alg"]):
        raise _invalid(
            f"is signed with {decoded.header['alg']}, which the discovery document does not list",
            "Tell the identity provider's administrator.",
        )
    return decoded.claims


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
    try:
        jwt.JWTClaimsRegistry(leeway=MAX_CLOCK_SKEW_S).validate(times)
    except ClaimError as error:
        raise _invalid(
            "has expired" if error.claim == "exp" else "is not valid yet",
            "Check the clocks of the coordinator and the identity provider, which may differ by at most "
            f"{MAX_CLOCK_SKEW_S // 60} minutes.",
        ) from None


def _invalid(problem: str, advice: str) -> ProviderRefusal:
    return ProviderRefusal(f"The token {problem}. {advice}")


def _fetch_keys(url: str) -> KeySet:
    document = fetch_json("key set", url)
    try:
        return KeySet.import_key_set(cast(Any, document))
    except JoseError, KeyError, TypeError, ValueError:
        raise ProviderUnavailable(
            "The identity provider publishes no usable key. Its administrator must select a signing key, "
            "for example for RS256."
        ) from None


@lru_cache(maxsize=2)
def _cached_keys(url: str, _lifetime_s: int, _period: int) -> KeySet:
    return _fetch_keys(url)

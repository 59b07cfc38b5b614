"""Verification of wallet users' tokens (JWT, RFC 7519), whose issuer the application's operator runs.

The coordinator and the wallet signer verify the same token, each with the issuer keys in its own
configuration (R32). A compromised coordinator therefore cannot act for a user.
"""

import json
from base64 import urlsafe_b64decode
from collections.abc import Collection
from dataclasses import dataclass
from typing import Annotated, Any

import jwt

from wire.codec.record import Record, text

ALGORITHMS = ("ES256", "EdDSA", "RS256")
MAX_TOKEN = 8192
MAX_ID = 200
_MAX_PEM = 16 * 1024
# An issuer's clock may be ahead by this many seconds.
_SKEW_S = 60
# Larger times are treated as milliseconds. In seconds, this value is in the year 5138.
_MILLISECONDS_THRESHOLD = 100_000_000_000


class TokenError(ValueError):
    """A token or an issuer is invalid. `code` is a stable error code."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(message)
        self.code = code


@dataclass(frozen=True)
class Issuer(Record):
    """An issuer that may sign the tokens of an environment's users.

    `name` is the claim `iss`, `algorithm` is one of `ALGORITHMS`, and `public_key` is in PEM. `audience` is
    the required claim `aud`, or "" if that claim is not checked. Raises `TokenError` with the code bad_issuer
    if the key is not a public key of the algorithm.
    """

    ALLOW_DEFAULTS = True

    name: Annotated[str, text()]
    algorithm: Annotated[str, text()]
    public_key: Annotated[str, text(max_length=_MAX_PEM)]
    audience: Annotated[str, text()] = ""

    def __post_init__(self) -> None:
        if self.algorithm not in ALGORITHMS or not self.name:
            raise TokenError(
                "bad_issuer", f"an issuer needs a name and one of the algorithms {', '.join(ALGORITHMS)}"
            )
        try:
            key = jwt.Key.load(self.public_key, self.algorithm).prepared
        except jwt.InvalidKeyError:
            key = None
        if key is None or hasattr(key, "private_bytes"):
            raise TokenError(
                "bad_issuer", f"the key of {self.name} is not a public {self.algorithm} key in PEM format"
            )


@dataclass(frozen=True)
class UserToken:
    """The claims of a verified token. `expires` is in Unix seconds.

    A subject is unique only within its issuer (RFC 7519, 4.1.2), so both together identify a user.
    """

    environment_id: str
    subject: str
    token_id: str
    expires: int
    issuer: str


def claimed_environment(text: str) -> str:
    """Return the token's unverified environment id, which selects the issuers to verify it with.

    Raises `TokenError` with the code malformed.
    """
    return _text_claim(_unverified_claims(text), "environment_id")


def verify(text: str, issuers: Collection[Issuer], *, now: int) -> UserToken:
    """Verify a token's signature, issuer, audience and times, and return its claims.

    `now` is in Unix seconds. Raises `TokenError` with the code malformed, unknown_issuer, bad_signature,
    expired or not_yet_valid.
    """
    name = _unverified_claims(text).get("iss")
    candidates = [issuer for issuer in issuers if issuer.name == name]
    if not candidates:
        raise TokenError("unknown_issuer", "was not issued by an issuer of its environment")
    for issuer in candidates:
        try:
            claims = jwt.decode(
                text,
                # Only the issuer's configured algorithm is allowed, whatever the token's header says (RFC
                # 8725, 3.1).
                jwt.Key.load(issuer.public_key, issuer.algorithm),
                audience=issuer.audience or None,
                # Times are checked below, with the caller's clock.
                options={
                    "verify_aud": bool(issuer.audience),
                    "verify_exp": False,
                    "verify_iat": False,
                    "verify_nbf": False,
                },
            )
        except jwt.InvalidTokenError:
            continue
        return _validate_claims(claims, now)
    raise TokenError("bad_signature", "does not have a valid signature from its issuer")


def _unverified_claims(text: str) -> dict[str, Any]:
    parts = text.split(".")
    if len(text) > MAX_TOKEN or len(parts) != 3:
        raise TokenError("malformed", "is not a valid JWT")
    try:
        claims = json.loads(urlsafe_b64decode(parts[1] + "=" * (-len(parts[1]) % 4)))
    except ValueError, RecursionError:
        raise TokenError("malformed", "is not a valid JWT") from None
    if not isinstance(claims, dict):
        raise TokenError("malformed", "has no claims")
    return claims


def _validate_claims(claims: dict[str, Any], now: int) -> UserToken:
    expires = _time_claim(claims, "exp")
    if expires <= now:
        raise TokenError("expired", "has expired")
    for name in ("nbf", "iat"):
        if name in claims and _time_claim(claims, name) > now + _SKEW_S:
            raise TokenError("not_yet_valid", f"is not valid yet ({name})")
    return UserToken(
        _text_claim(claims, "environment_id"),
        _text_claim(claims, "sub"),
        _text_claim(claims, "jti"),
        expires,
        claims["iss"],
    )


def _text_claim(claims: dict[str, Any], name: str) -> str:
    value = claims.get(name)
    if not isinstance(value, str) or not 0 < len(value) <= MAX_ID or not value.isprintable():
        raise TokenError("malformed", f"must have the claim {name}, as text of at most {MAX_ID} characters")
    return value


def _time_claim(claims: dict[str, Any], name: str) -> int:
    value = claims.get(name)
    if isinstance(value, bool) or not isinstance(value, int | float) or not 0 <= value < 2**53:
        raise TokenError("malformed", f"must have the claim {name}, as a Unix time in seconds")
    # Some issuers write milliseconds. If these were taken as seconds, the token would never expire.
    return int(value if value < _MILLISECONDS_THRESHOLD else value / 1000)

"""Authentication of wallet users by the bearer tokens that their environment's issuer signs."""

import time
from dataclasses import dataclass, field
from uuid import uuid4

import jwt
from django.utils.crypto import salted_hmac

from quorate.waas.errors import WalletError
from quorate.waas.models import Environment
from vaults.actors import Actor
from vaults.selectors import find_by_uuid
from wire.wallets import user_token
from wire.wallets.user_token import Issuer, TokenError, UserToken

_BACKUP_ISSUER = "quorate/backup"
_BACKUP_TOKEN_LIFETIME_S = 60
# These codes are distinguished only in the log, so that an unauthenticated client cannot learn which
# environments and issuers exist.
_CONCEALED_CODES = ("unknown_environment", "unknown_issuer", "bad_signature")


@dataclass(frozen=True)
class WalletCaller:
    """An authenticated wallet user. `text` is the raw token, which the wallet signer verifies again (R32)."""

    environment: Environment
    token: UserToken
    text: str = field(repr=False)

    @property
    def actor(self) -> Actor:
        return Actor(f"wallet_user:{self.token.subject}", self.environment.organisation)

    def backup_token(self) -> str:
        """Issue a token that can only store and fetch backups of this user's shares.

        It is valid for one minute, and never longer than the user's own token.
        """
        claims = {
            "environment_id": str(self.environment.pk),
            "sub": self.token.subject,
            "user_iss": self.token.issuer,
            "iss": _BACKUP_ISSUER,
        }
        expires = min(int(time.time()) + _BACKUP_TOKEN_LIFETIME_S, self.token.expires)
        return jwt.encode({**claims, "jti": uuid4().hex, "exp": expires}, _backup_key())


def authenticate(text: str) -> WalletCaller:
    """Verify a user's bearer token and return the caller. Raises `WalletError` 401."""
    try:
        environments = Environment.objects.select_related("organisation", "signer")
        environment = find_by_uuid(environments, user_token.claimed_environment(text))
        if environment is None:
            raise TokenError("unknown_environment", "belongs to an unknown environment")
        issuers = [
            Issuer(issuer_key.issuer, issuer_key.algorithm, issuer_key.public_key, issuer_key.audience)
            for issuer_key in environment.issuer_keys.all()
        ]
        return WalletCaller(environment, user_token.verify(text, issuers, now=int(time.time())), text)
    except TokenError as error:
        unknown = "is not signed by a registered issuer of a known environment"
        reason = unknown if error.code in _CONCEALED_CODES else str(error)
        raise WalletError(401, error.code, f"The token {reason}.") from None


def authenticate_backup(text: str) -> WalletCaller:
    """Authenticate a token from `WalletCaller.backup_token` or a user token. Raises `WalletError` 401."""
    try:
        claims = jwt.decode(text, _backup_key(), issuer=_BACKUP_ISSUER)
    except jwt.InvalidTokenError:
        return authenticate(text)
    environments = Environment.objects.select_related("organisation", "signer")
    token = UserToken(
        claims["environment_id"], claims["sub"], claims["jti"], claims["exp"], claims.get("user_iss", "")
    )
    return WalletCaller(environments.get(pk=token.environment_id), token, text)


def _backup_key() -> jwt.Key:
    """Return the key that signs backup tokens. Only this coordinator verifies them."""
    return jwt.Key.from_secret(salted_hmac("quorate.waas.backup", "", algorithm="sha256").digest(), "HS256")

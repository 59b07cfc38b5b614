"""A test issuer with which an embedded coordinator signs user tokens itself. Production has none."""

import time
from uuid import uuid4

import jwt
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from foundation.app_settings import app_settings
from quorate.waas.models import Environment
from vaults.errors import invalid
from wire.wallets.user_token import Issuer

ISSUER_NAME = "quorate/test-issuer"


def get_issuer() -> Issuer:
    """Return the test issuer. Raises `ServiceError` if the settings have no test issuer key."""
    public_key = _signing_key().public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
    return Issuer(ISSUER_NAME, "EdDSA", public_key.decode())


def issue_token(*, environment: Environment, subject: str, lifetime_s: int) -> str:
    """Sign a token for the user `subject`. Raises `ServiceError` if the settings have no test issuer key."""
    now = int(time.time())
    claims = {"iss": ISSUER_NAME, "sub": subject, "jti": uuid4().hex, "iat": now, "exp": now + lifetime_s}
    return jwt.encode(
        {**claims, "environment_id": str(environment.pk)}, jwt.Key.load(_signing_key(), "EdDSA")
    )


def _signing_key() -> Ed25519PrivateKey:
    seed = app_settings.WALLET_TEST_ISSUER_KEY
    if seed is None:
        raise invalid(
            "test-issuer",
            "is available only on an embedded coordinator, such as the demo; add your own issuer",
        )
    return Ed25519PrivateKey.from_private_bytes(seed)

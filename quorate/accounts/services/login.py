"""User authentication with a passkey, or with a password and a TOTP code."""

from typing import Any

from django.contrib.auth import authenticate
from django.contrib.auth.models import User
from django.db import transaction

from quorate.accounts.errors import AccountError
from quorate.accounts.models import OneTimeCodes, Passkey
from quorate.accounts.services import challenges, lockout, passkeys, totp, webauthn
from quorate.accounts.services.audit_events import denied, record
from quorate.audit import throttle
from wire.canonical_json import Json
from wire.passkey_credential import Credential
from wire.webauthn_assertion import PasskeyError, verify_assertion

_WRONG = "user name, password or code is not right; without a code app, use a passkey or a recovery code"


def with_password(*, username: str, password: str, code: str, address: str) -> OneTimeCodes:
    """Check a username, password and TOTP code, and return the matching TOTP row with its user.

    `address` is the client's IP address. Raises AccountError 403, which does not reveal which of the three
    values was wrong, or 429 during a lockout.
    """
    username = User.normalize_username(username.strip())
    if "\x00" in username:  # No username contains NUL, and the database would reject it.
        raise AccountError(403, _WRONG)
    lockout.take_try(username=username, address=address)
    user = authenticate(username=username, password=password)
    totp_device = totp.use(user=user, code=code) if isinstance(user, User) else None
    if totp_device is None:
        if throttle.due(("login", username)):
            denied(f"name:{username[:100]}", "wrong password or code")
        raise AccountError(403, _WRONG)
    lockout.give_back(username=username, address=address)
    record(totp_device.user, "login.password", address=address)
    return totp_device


def request_options() -> dict[str, Any]:
    """Return the `navigator.credentials.get` options for a login with any passkey of this coordinator."""
    rp_id, _ = webauthn.site()
    return webauthn.asking(challenges.give(None), rp_id)


def with_passkey(*, answer: Json, address: str) -> Passkey:
    """Verify the browser's WebAuthn assertion, and return the matching passkey with its user.

    `address` is the client's IP address. Raises AccountError 400 or 403, or 429 during a lockout.
    """
    lockout.take_try(username=None, address=address)
    credential_id, client_data, authenticator_data, signature = webauthn.response(
        answer, "clientDataJSON", "authenticatorData", "signature"
    )
    challenge = webauthn.challenge_in(client_data)
    challenges.use_up(challenge, None)
    rows = Passkey.objects.select_related("user").filter(credential_id=credential_id.hex())
    passkey = rows.filter(user__is_active=True).first()
    try:
        if passkey is None:
            raise PasskeyError("unknown_credential", "no account has this passkey")
        counter = verify_assertion(
            Credential.from_json(passkey.credential),
            challenge=challenge,
            authenticator_data=authenticator_data,
            client_data=client_data,
            signature=signature,
        )
    except PasskeyError as error:
        if throttle.due(("login", error.code, address)):
            denied(f"passkey:{credential_id.hex()[:32]}", error.code)
        raise AccountError(403, f"the passkey was not taken: {error.message}") from None
    lockout.give_back(username=None, address=address)
    with transaction.atomic():
        passkeys.used(passkey, counter)
        record(passkey.user, "login.passkey", address=address, credential_id=passkey.credential_id)
    return passkey

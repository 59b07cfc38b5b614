"""User authentication with a passkey, or with a password and a TOTP code."""

from typing import Any

from django.contrib.auth import authenticate
from django.contrib.auth.models import User
from django.db import transaction

from foundation.audit import throttle
from quorate.accounts.errors import AccountError
from quorate.accounts.models import OneTimeCodes, Passkey
from quorate.accounts.services import challenges, lockout, passkeys, totp, webauthn
from quorate.accounts.services.audit_events import record_account_event, record_denied_login
from wire.codec.canonical_json import Json
from wire.holders.passkey_credential import PasskeyCredential
from wire.user_input import normalize
from wire.votes.webauthn_assertion import PasskeyError, verify_assertion

_WRONG_CREDENTIALS_MESSAGE = (
    "The username, password or code is incorrect. A code works only once, so wait for the next if you have "
    "just used it. "
    "If you have no authenticator app, use a passkey or a recovery code."
)


def authenticate_with_password(*, username: str, password: str, code: str, address: str) -> OneTimeCodes:
    """Check a username, password and TOTP code, and return the matching TOTP row with its user.

    `address` is the client's IP address. Raises AccountError 403, which does not reveal which of the three
    values was wrong, or 429 during a lockout.
    """
    username = normalize("NFKC", username.strip())
    if "\x00" in username:  # No username contains NUL, and the database would reject it.
        raise AccountError(403, _WRONG_CREDENTIALS_MESSAGE)
    username = _resolve_email(username)
    lockout.count_attempt(username=username, address=address)
    user = authenticate(username=username, password=password)
    totp_device = totp.consume_code(user=user, code=code) if isinstance(user, User) else None
    if totp_device is None:
        if throttle.should_record(("login", username)):
            record_denied_login(f"name:{username[:100]}", "wrong password or code")
        raise AccountError(403, _WRONG_CREDENTIALS_MESSAGE)
    lockout.record_success(username=username, address=address)
    record_account_event(totp_device.user, "login.password", address=address)
    return totp_device


def _resolve_email(typed: str) -> str:
    """Return the username of the only enabled account with this e-mail address, or else what was typed."""
    if "@" not in typed or User.objects.filter(username=typed).exists():
        return typed
    users = User.objects.filter(email__iexact=typed, is_active=True)[:2]
    return users[0].username if len(users) == 1 else typed


def request_options() -> dict[str, Any]:
    """Return the `navigator.credentials.get` options for a login with any passkey of this coordinator."""
    rp_id, _ = webauthn.relying_party()
    return webauthn.get_options(challenges.issue_challenge(None), rp_id)


def authenticate_with_passkey(*, credential_json: Json, address: str) -> Passkey:
    """Verify the browser's WebAuthn assertion, and return the matching passkey with its user.

    `address` is the client's IP address. Raises AccountError 400 or 403, or 429 during a lockout.
    """
    lockout.count_attempt(username=None, address=address)
    credential_id, client_data, authenticator_data, signature = webauthn.parse_credential(
        credential_json, "clientDataJSON", "authenticatorData", "signature"
    )
    challenge = webauthn.extract_challenge(client_data)
    challenges.consume_challenge(challenge, None)
    rows = Passkey.objects.select_related("user").filter(credential_id=credential_id.hex())
    passkey = rows.filter(user__is_active=True).first()
    try:
        if passkey is None:
            advice = "If your device offers several passkeys, choose the newest"
            raise PasskeyError("unknown_credential", f"it is not registered to an active account. {advice}")
        counter = verify_assertion(
            PasskeyCredential.from_json(passkey.credential),
            challenge=challenge,
            authenticator_data=authenticator_data,
            client_data=client_data,
            signature=signature,
        )
    except PasskeyError as error:
        if throttle.should_record(("login", error.code, address)):
            record_denied_login(f"passkey:{credential_id.hex()[:32]}", error.code)
        raise AccountError(403, f"The passkey was not accepted: {error.message}.") from None
    lockout.record_success(username=None, address=address)
    with transaction.atomic():
        passkeys.record_use(passkey, counter)
        record_account_event(
            passkey.user, "login.passkey", address=address, credential_id=passkey.credential_id
        )
    return passkey

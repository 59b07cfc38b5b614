"""Registration, removal and usage tracking of a user's passkeys."""

import secrets
from collections.abc import Iterable
from typing import Any

from django.contrib.auth.models import User
from django.db import IntegrityError, transaction
from django.utils import timezone
from django.utils.http import urlsafe_base64_encode

from quorate.accounts.errors import AccountError, field_error
from quorate.accounts.models import Passkey
from quorate.accounts.services import challenges, login_methods, recovery, webauthn
from quorate.accounts.services.audit_events import record_account_event
from vaults.revocations import changes, kinds
from wire.codec.canonical_json import Json

MAX_PASSKEYS = 10
_TIMEOUT_MS = 300_000


def creation_options(*, user: User) -> dict[str, Any]:
    """Return the `navigator.credentials.create` options for a new passkey, with bytes in base64url."""
    rp_id, _ = webauthn.relying_party()
    existing_ids = [
        urlsafe_base64_encode(bytes.fromhex(existing.credential_id)) for existing in user.passkeys.all()
    ]
    return {
        "publicKey": {
            "challenge": urlsafe_base64_encode(challenges.issue_challenge(user)),
            "rp": {"id": rp_id, "name": "Quorate"},
            "user": {
                # Nothing reads this handle, but a device replaces a passkey that has the same one.
                "id": urlsafe_base64_encode(secrets.token_bytes(32)),
                # A device keeps the passkeys that a recovery has removed, so the date tells them apart.
                "name": (name := f"{user.get_username()} ({timezone.localdate():%Y-%m-%d})"),
                "displayName": name,
            },
            "pubKeyCredParams": [{"type": "public-key", "alg": alg} for alg in webauthn.ALGORITHMS],
            "authenticatorSelection": {"residentKey": "required", "userVerification": "required"},
            "excludeCredentials": [{"type": "public-key", "id": existing} for existing in existing_ids],
            "attestation": "none",
            "timeout": _TIMEOUT_MS,
        }
    }


def register(*, user: User, label: str, credential_json: Json) -> Passkey:
    """Verify the browser's registration response and store the new passkey. Raises AccountError."""
    if not label.strip():
        raise field_error("label", "Enter a name for this passkey.")
    _, client_data = webauthn.parse_credential(credential_json, "clientDataJSON")
    challenge = webauthn.extract_challenge(client_data)
    challenges.consume_challenge(challenge, user)
    credential = webauthn.verify_registration(credential_json, challenge, label.strip())
    if user.passkeys.count() >= MAX_PASSKEYS:
        raise AccountError(
            409, f"An account can have at most {MAX_PASSKEYS} passkeys. Remove a passkey first."
        )
    with transaction.atomic():
        try:
            with transaction.atomic():
                passkey = Passkey.objects.create(
                    user=user, credential_id=credential.id.hex(), credential=credential.to_json()
                )
        except IntegrityError:
            raise AccountError(409, "This passkey is already registered.") from None
        changes.note("passkey", kinds.fingerprint(passkey.credential_id), kinds.GRANTED)
        record_account_event(
            user, "passkey.added", credential_id=passkey.credential_id, label=credential.label
        )
    return passkey


def remove(*, user: User, passkey_id: int) -> None:
    """Delete one of the user's passkeys. Raises AccountError 404, or 409 for the last login method.

    The passkey stays on a holder's card until the node's operator removes it there.
    """
    with transaction.atomic():
        recovery.lock_user(user.pk)
        passkey = Passkey.objects.filter(user=user, pk=passkey_id).first()
        if passkey is None:
            raise AccountError(404, "This passkey was not found in your account.")
        passkey.delete()
        login_methods.check_one_remains(user.pk)
        changes.note("passkey", kinds.fingerprint(passkey.credential_id))
        record_account_event(user, "passkey.removed", credential_id=passkey.credential_id)


def most_recently_used(passkeys: Iterable[Passkey]) -> Passkey:
    """Return the passkey that was used last. A passkey that was never used counts from its creation."""
    return max(passkeys, key=lambda passkey: (passkey.used_at or passkey.created_at, passkey.pk))


def record_use(passkey: Passkey, counter: int) -> None:
    """Store the signature counter of a verified signature, and record an alarm if it decreased (R9).

    Call this inside the caller's transaction, after all its other changes.
    """
    outdated = Passkey.objects.filter(pk=passkey.pk, counter__lt=counter)
    increased = outdated.update(counter=counter, used_at=timezone.now())
    # An authenticator without a counter always reports 0, and a resubmitted signature repeats its counter.
    # Neither case is an alarm.
    if not increased and counter < passkey.counter:
        record_account_event(
            passkey.user,
            "passkey.alarm",
            credential_id=passkey.credential_id,
            reason=(
                f"the signature counter fell from {passkey.counter} to {counter}, "
                "so the passkey may have been cloned"
            ),
        )
    elif not increased:
        Passkey.objects.filter(pk=passkey.pk).update(used_at=timezone.now())

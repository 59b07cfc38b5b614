"""Services for API keys. The coordinator stores only their public keys."""

import ipaddress
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from coincurve import PrivateKey, PublicKey
from django.db import IntegrityError, transaction
from django.utils import timezone
from nacl.bindings import crypto_core_ed25519_is_valid_point
from nacl.signing import SigningKey

from vaults import limits, signing_keys, upgrades
from vaults.actors import Actor
from vaults.errors import duplicate, invalid, wrong_state
from vaults.models import ApiKey, KeyCurve, Member, Organisation
from vaults.revocations import changes
from vaults.scopes import KNOWN_SCOPES
from vaults.text_validation import validate_name

_MAX_VALID_IPS = 100
_HEX_DIGITS = {64: KeyCurve.ED25519, 66: KeyCurve.SECP256K1}


@dataclass(frozen=True)
class GeneratedKey:
    """A newly generated API key. Its `secret` (64 hex digits) is shown once and never stored."""

    api_key: ApiKey
    secret: str = field(repr=False)


def generate_api_key(
    *,
    actor: Actor,
    organisation: Organisation,
    name: str,
    scopes: Sequence[str],
    member: Member | None = None,
    curve: str = KeyCurve.ED25519,
    valid_ips: Sequence[str] = (),
    expires_at: datetime | None = None,
    vault_ids: Sequence[str] = (),
    vault_labels: Sequence[str] = (),
    uses_organisation_key: bool = False,
) -> GeneratedKey:
    """Generate a key pair and register its public key, for clients that do not generate their own."""
    if curve == KeyCurve.SECP256K1:
        private = PrivateKey()
        secret, public = private.secret, private.public_key.format()
    elif curve == KeyCurve.ED25519:
        signing_key = SigningKey.generate()
        secret, public = bytes(signing_key), bytes(signing_key.verify_key)
    else:
        raise invalid("curve", f"must be one of {', '.join(KeyCurve.values)}")
    api_key = register_api_key(
        actor=actor,
        organisation=organisation,
        name=name,
        public_key=public.hex(),
        scopes=scopes,
        member=member,
        valid_ips=valid_ips,
        expires_at=expires_at,
        vault_ids=vault_ids,
        vault_labels=vault_labels,
        uses_organisation_key=uses_organisation_key,
    )
    return GeneratedKey(api_key, secret.hex())


def register_api_key(
    *,
    actor: Actor,
    organisation: Organisation,
    name: str,
    public_key: str,
    scopes: Sequence[str],
    member: Member | None = None,
    valid_ips: Sequence[str] = (),
    expires_at: datetime | None = None,
    vault_ids: Sequence[str] = (),
    vault_labels: Sequence[str] = (),
    uses_organisation_key: bool = False,
) -> ApiKey:
    """Register a public key as an API key: 64 hex digits for Ed25519, or 66 for compressed SECP256K1.

    `member` owns the key, and None makes it a service account's key. `valid_ips` lists the allowed IP
    addresses and CIDR ranges, and allows all if it is empty. Pass `uses_organisation_key` only if the client
    is then told its response key. Raises ServiceError 2006 with the invalid field, or 2040 if the key is
    already registered.
    """
    name = validate_name(name, field="name", max_length=30)
    curve, key = _parse_public_key(public_key)
    if unknown := sorted(set(scopes) - set(KNOWN_SCOPES)):
        raise invalid(
            "scopes", f"contains unknown scopes: {', '.join(unknown)}; choose from {', '.join(KNOWN_SCOPES)}"
        )
    if changes.is_retired(key):
        raise duplicate("public_key", "is already registered, and has been revoked for good")
    if member is not None and member.organisation_id != organisation.pk:
        raise invalid("member", "is not a member of the organisation")
    if expires_at is not None and expires_at <= timezone.now():
        raise invalid("expires_at", "must be in the future")
    api_key = ApiKey(
        organisation=organisation,
        member=member,
        name=name,
        curve=curve,
        public_key=key,
        scopes=sorted(set(scopes)),
        valid_ips=parse_networks(valid_ips),
        expires_at=expires_at,
        # Processes of 0.8.0 sign every response with the coordinator's key.
        uses_organisation_key=uses_organisation_key and upgrades.is_finished("0.9.0"),
    )
    limits.set_limit(api_key, actor, organisation.pk, vault_ids, vault_labels)
    with transaction.atomic():
        try:
            api_key.save(force_insert=True)
        except IntegrityError:
            raise duplicate("public_key", "is already registered") from None
        detail = {"public_key": key, "scopes": api_key.scopes, **limits.describe(api_key)}
        _record_audit_event(actor, "api_key.granted", api_key, detail)
    return api_key


def revoke_api_key(*, actor: Actor, api_key: ApiKey) -> ApiKey:
    """Revoke the API key immediately. Raises ServiceError 2029 if it is already revoked."""
    now = timezone.now()
    with transaction.atomic():
        revoked = ApiKey.objects.filter(pk=api_key.pk, revoked_at=None).update(revoked_at=now, updated_at=now)
        if revoked != 1:
            raise wrong_state("The API key has already been revoked.")
        changes.note("api_key", api_key.pk)
        changes.retire_secret(api_key.public_key)
        _record_audit_event(actor, "api_key.revoked", api_key, {"public_key": api_key.public_key})
    api_key.revoked_at = api_key.updated_at = now
    return api_key


def set_response_key(*, actor: Actor, api_key: ApiKey, response_key: str) -> ApiKey:
    """Choose the key that signs the responses to this client.

    `response_key` is the public key in hex. Raises ServiceError 2006 unless it is the current or next key of
    the coordinator or of the client's organisation.
    """
    choices = {
        signing_keys.format_public_key(signing_keys.derive_key(owner, seed)): owner is not None
        for owner in (None, api_key.organisation)
        for seed in signing_keys.list_seeds()
    }
    if response_key not in choices:
        raise invalid(
            "response_key",
            "is not the coordinator's current or next public key, nor that of the API key's organisation;"
            f" see /.well-known/quorate-response-key?organisation={api_key.organisation_id}",
        )
    api_key.response_key, api_key.uses_organisation_key = response_key, choices[response_key]
    api_key.updated_at = timezone.now()
    with transaction.atomic():
        api_key.save(update_fields=["response_key", "uses_organisation_key", "updated_at"])
        _record_audit_event(actor, "api_key.response_key_set", api_key, {"response_key": response_key})
    return api_key


def normalize_key_hex(text: str) -> str:
    """Normalize a pasted public key to its stored form: lower-case hex without spaces or "0x"."""
    return text.strip().lower().removeprefix("0x")


def _parse_public_key(text: str) -> tuple[KeyCurve, str]:
    text = normalize_key_hex(text)
    curve = _HEX_DIGITS.get(len(text))
    try:
        data = bytes.fromhex(text)
    except ValueError:
        data = b""
    if curve is None or 2 * len(data) != len(text):
        raise invalid("public_key", "must be 64 (ED25519) or 66 (SECP256K1) hex digits")
    if curve is KeyCurve.ED25519:
        # This rejects points of small order, for which anybody can forge a signature.
        valid = crypto_core_ed25519_is_valid_point(data)
    else:
        try:
            valid = PublicKey(data).format() == data
        except ValueError:
            valid = False
    if not valid:
        raise invalid("public_key", f"is not a valid {curve} public key")
    return curve, data.hex()


def parse_networks(values: Sequence[str]) -> list[str]:
    if len(values) > _MAX_VALID_IPS:
        raise invalid("valid_ips", f"must have at most {_MAX_VALID_IPS} entries")
    networks = []
    for position, value in enumerate(values):
        try:
            networks.append(str(ipaddress.ip_network(value)))
        except ValueError:
            raise invalid(
                f"valid_ips[{position}]", "must be an IP address or a CIDR range without host bits"
            ) from None
    return networks


def _record_audit_event(actor: Actor, action: str, api_key: ApiKey, detail: Mapping[str, object]) -> None:
    actor.record_change(action, api_key, {"name": api_key.name, **detail})

"""Creation, revocation, authentication and rate limiting of RPC keys."""

import secrets
import uuid
from base64 import b64decode
from dataclasses import dataclass, field
from datetime import datetime
from hashlib import sha256
from hmac import compare_digest
from urllib.parse import urlsplit

from django.db import transaction
from django.utils import timezone

from foundation.app_settings import app_settings
from foundation.runtime import rate_limiter
from quorate.rpc.errors import FORBIDDEN, RpcError
from quorate.rpc.models import RpcKey
from vaults import limits
from vaults.actors import Actor
from vaults.errors import invalid, wrong_state
from vaults.models import GroupType, Member, Role, Vault
from vaults.revocations import changes
from vaults.selectors import find_by_uuid
from vaults.text_validation import validate_name

_SECRET_BYTES = 32


@dataclass(frozen=True)
class NewRpcKey:
    """A newly created RPC key with its `secret`, which is shown once and never stored."""

    key: RpcKey
    secret: str = field(repr=False)

    @property
    def token(self) -> str:
        """Return the credential in the form that clients send: KEY:SECRET."""
        return f"{self.key.id}:{self.secret}"

    def url(self, chain_id: int) -> str:
        """Return the RPC URL for this chain, with the credential in it, to configure in a client."""
        base_url = urlsplit(app_settings.SITE_URL)
        return f"{base_url.scheme}://{self.token}@{base_url.netloc}/rpc/{self.key.vault_id}/{chain_id}"


def create_key(
    *,
    actor: Actor,
    vault: Vault,
    name: str,
    owner: Member | None = None,
    expires_at: datetime | None = None,
    signing_group_id: str = "",
) -> NewRpcKey:
    """Create an RPC key. Raises `ServiceError` 2006 for an invalid name, owner, expiry or group.

    `owner` defaults to the acting member, or else to the organisation's first active administrator. A key has
    no owner only if the organisation has no such person.
    """
    name, secret = validate_name(name, field="name", max_length=30), secrets.token_hex(_SECRET_BYTES)
    owner = owner or actor.member or _first_administrator(vault)
    if owner is not None and (owner.organisation_id != vault.organisation_id or not owner.user.is_active):
        raise invalid("owner", f"{owner.name} is not an active member of the vault's organisation")
    if owner is not None and not limits.includes(limits.find_managed(owner), vault.pk):
        raise invalid("owner", f"{owner.name} is limited to other vaults")
    if expires_at is not None and expires_at <= timezone.now():
        raise invalid("expires_at", "must be in the future")
    groups = vault.groups.filter(type=GroupType.SIGNING, retired_at=None)
    group = find_by_uuid(groups, signing_group_id)
    if signing_group_id and group is None:
        raise invalid("group", "must be the id of a Signing group of this vault")
    with transaction.atomic():
        key = RpcKey.objects.create(
            vault=vault,
            name=name,
            signing_group=group,
            secret_hash=_hash_secret(secret),
            owner=owner,
            expires_at=expires_at,
        )
        detail = {
            "name": name,
            "vault": str(vault.id),
            "signing_group": str(group.id) if group else "",
            "owner": str(owner.id) if owner else "",
            "expires_at": expires_at.isoformat() if expires_at else "",
        }
        actor.record_audit_event("rpc_key.granted", _audit_subject(key), detail, vault.organisation_id)
    return NewRpcKey(key, secret)


def _first_administrator(vault: Vault) -> Member | None:
    active = Member.objects.filter(organisation=vault.organisation_id, role=Role.ADMIN, user__is_active=True)
    return active.filter(limits.UNLIMITED).order_by("created_at").first()


def revoke_key(*, actor: Actor, key: RpcKey) -> None:
    """Revoke an RPC key at once. Raises `ServiceError` 2029 if it is already revoked."""
    with transaction.atomic():
        if not RpcKey.objects.filter(pk=key.pk, revoked_at=None).update(revoked_at=timezone.now()):
            raise wrong_state("The RPC key is already revoked.")
        changes.note("rpc_key", key.pk)
        actor.record_audit_event(
            "rpc_key.revoked", _audit_subject(key), {"name": key.name}, key.vault.organisation_id
        )


def parse_basic_auth(authorization: str) -> str:
    """Return the credential in an HTTP Basic Authorization header, or "" if there is none."""
    scheme, _, text = authorization.partition(" ")
    try:
        return b64decode(text, validate=True).decode() if scheme.lower() == "basic" else ""
    except ValueError:
        return ""


def authenticate_key(token: str, vault_id: uuid.UUID, usage_hint: str) -> RpcKey:
    """Return the vault's RPC key for `token`. Raises `RpcError` unless the key is valid and usable.

    `usage_hint` tells the client in the error message where the token belongs.
    """
    name, _, secret = token.partition(":")
    try:
        key_id = uuid.UUID(name)
    except ValueError:
        raise RpcError(FORBIDDEN, f"The RPC key is missing or malformed. {usage_hint}") from None
    rows = RpcKey.objects.select_related("vault__organisation", "owner__user")
    key = rows.filter(pk=key_id, vault=vault_id).first()
    # The hash is compared even for an unknown key, so that timing does not reveal which keys exist.
    secret_matches = compare_digest(key.secret_hash if key else "", _hash_secret(secret))
    if key is None or not secret_matches or key.revoked_at is not None:
        raise RpcError(FORBIDDEN, "The RPC key is unknown, is revoked or belongs to another vault.")
    if key.expires_at is not None and key.expires_at <= timezone.now():
        raise RpcError(FORBIDDEN, "The RPC key has expired. Ask an administrator for a new key.")
    if key.owner is not None and not key.owner.user.is_active:
        raise RpcError(
            FORBIDDEN, "The account of the RPC key's owner is disabled. Ask an administrator for a new key."
        )
    if key.owner is not None and not limits.includes(limits.find_managed(key.owner), key.vault_id):
        raise RpcError(FORBIDDEN, "The RPC key's owner may no longer act in this vault. Ask for a new key.")
    return key


def consume_rate_limit(key: RpcKey) -> int:
    """Count one request against the key's rate limit, and return the seconds to wait, or 0.

    The limit is the same as for API keys.
    """
    per_second, burst = app_settings.API_RATE, app_settings.API_BURST
    return rate_limiter.consume(f"rpc:{key.id}", per_second=per_second, burst=burst)


def key_actor(key: RpcKey) -> Actor:
    """Return the actor under which the audit log records the key's requests."""
    return Actor(_audit_subject(key), key.vault.organisation)


def _audit_subject(key: RpcKey) -> str:
    return f"rpc_key:{key.id}"


def _hash_secret(secret: str) -> str:
    return sha256(secret.encode()).hexdigest()

"""Services for read-only tokens."""

import secrets
from collections.abc import Collection
from dataclasses import dataclass, field
from datetime import timedelta
from hashlib import sha256

from django.db import transaction
from django.utils import timezone

from vaults import limits
from vaults.actors import Actor
from vaults.errors import invalid, wrong_state
from vaults.models import Member, ReadToken
from vaults.revocations import changes
from vaults.text_validation import validate_name

DEFAULT_DAYS, MAX_DAYS = 90, 365


@dataclass(frozen=True)
class GeneratedToken:
    """A new read-only token. Its `secret` is shown once and never stored."""

    token: ReadToken
    secret: str = field(repr=False)


def hash_secret(secret: str) -> str:
    """Return the stored form of a token. It has 256 random bits, so a fast hash is enough."""
    return sha256(secret.encode()).hexdigest()


def create_read_token(
    *,
    actor: Actor,
    member: Member,
    name: str,
    days: int = DEFAULT_DAYS,
    vault_ids: Collection[str] = (),
    vault_labels: Collection[str] = (),
    secret: str = "",
) -> GeneratedToken:
    """Create a member's token, which can be limited to vaults. Raises ServiceError 2006, 2029."""
    name = validate_name(name, field="name", max_length=30)
    if not 1 <= days <= MAX_DAYS:
        raise invalid("days", f"must be from 1 to {MAX_DAYS}")
    if not member.user.is_active:
        raise invalid("member", "is disabled")
    secret = secret or f"quorate_read_{secrets.token_hex(32)}"
    if changes.is_retired(hash_secret(secret)):
        raise wrong_state("This token has been revoked for good. Generate a new one.", "token")
    now = timezone.now()
    token = ReadToken(
        member=member,
        name=name,
        secret_hash=hash_secret(secret),
        created_at=now,
        expires_at=now + timedelta(days=days),
    )
    limits.set_limit(token, actor, member.organisation_id, vault_ids, vault_labels)
    detail = {"name": name, "member": str(member.pk), "vault_ids": [], "days": days, **limits.describe(token)}
    with transaction.atomic():
        token.save(force_insert=True)
        actor.record_audit_event(
            "read_token.created", f"read_token:{token.pk}", detail, member.organisation_id
        )
    return GeneratedToken(token, secret)


def revoke_read_token(*, actor: Actor, token: ReadToken) -> None:
    """Revoke the token immediately. Raises ServiceError 2029 if it is already revoked."""
    with transaction.atomic():
        if not ReadToken.objects.filter(pk=token.pk, revoked_at=None).update(revoked_at=timezone.now()):
            raise wrong_state("The token has already been revoked.")
        changes.note("read_token", token.pk)
        changes.retire_secret(token.secret_hash)
        actor.record_audit_event(
            "read_token.revoked", f"read_token:{token.pk}", {"name": token.name}, token.member.organisation_id
        )

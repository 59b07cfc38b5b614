"""Services that create an API key, a token or an enrolment code, and that change nothing when repeated.

The caller generates each secret, because the API stores its responses for replays. The secret also
identifies the row when the call is repeated.
"""

import re
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any

from quorate.provisioning import grants
from vaults import limits, services
from vaults.actors import Actor
from vaults.errors import duplicate, invalid, wrong_state
from vaults.models import ApiKey, EnrolmentCode, Member, ReadToken
from vaults.services import api_keys, nodes, read_tokens
from vaults.text_validation import validate_name

TOKEN_PATTERN, ENROLMENT_PATTERN = "quorate_read_[0-9a-f]{64}", "[0-9a-f]{40}"


def ensure_api_key(
    own: ApiKey,
    *,
    public_key: str,
    name: str,
    scopes: Sequence[str],
    member: Member | None,
    valid_ips: Sequence[str],
    expires_at: datetime | None,
    **limit: Any,
) -> ApiKey:
    """Register the public key, or return the API key that has it. Raises ServiceError."""
    networks = api_keys.parse_networks(valid_ips)
    grants.check_scopes(own, scopes, "scopes")
    if member and member != own.member:
        # Vault policies allow requests by the role of a key's owner.
        grants.check_role(own, member.role)
    grants.check_expiry(own, expires_at, "expires_timestamp")
    grants.check_addresses(own, networks)
    wanted: dict[str, Any] = {
        "name": validate_name(name, field="name", max_length=30),
        "scopes": sorted(set(scopes)),
        "member": member,
        "valid_ips": networks,
        "expires_at": expires_at,
    }
    if key := own.organisation.api_keys.filter(public_key=api_keys.normalize_key_hex(public_key)).first():
        _check_same(key, "public_key", wanted | _normalize(limit))
        return key
    return services.register_api_key(
        actor=Actor.of_api_key(own), organisation=own.organisation, public_key=public_key, **wanted, **limit
    )


def ensure_token(own: ApiKey, *, token: str, name: str, member: Member, days: int, **limit: Any) -> ReadToken:
    """Create the token, or return the one that has this secret. Raises ServiceError."""
    if not re.fullmatch(TOKEN_PATTERN, token):
        raise invalid("token", "must be quorate_read_ followed by 64 random hex digits in lower case")
    grants.check_scopes(own, ("mpc_vault.read", "mpc_key_group.read"), "token")
    name = validate_name(name, field="name", max_length=30)
    if row := ReadToken.objects.filter(secret_hash=read_tokens.hash_secret(token)).first():
        _check_same(row, "token", {"name": name, "member": member, "days": days} | _normalize(limit))
        return row
    actor = Actor.of_api_key(own)
    row = services.create_read_token(
        actor=actor, member=member, name=name, days=days, secret=token, **limit
    ).token
    grants.check_expiry(own, row.expires_at, "days")
    return row


def ensure_enrolment_code(own: ApiKey, *, code: str, name: str, owner: Member | None) -> EnrolmentCode:
    """Create the code, or return its row, even if a node has used it. Raises ServiceError."""
    if not re.fullmatch(ENROLMENT_PATTERN, code):
        raise invalid("code", "must be 40 random hex digits in lower case")
    wanted: dict[str, Any] = {"name": validate_name(name, field="name", max_length=100), "owner": owner}
    rows = EnrolmentCode.objects.filter(code_hash=nodes.hash_code(code))
    if row := rows.first():
        _check_same(row, "code", wanted | {"organisation": own.organisation})
        return row
    services.create_enrolment_code(
        actor=Actor.of_api_key(own), organisation=own.organisation, code=code, **wanted
    )
    return rows.get()


def _normalize(limit: Mapping[str, Sequence[str]]) -> dict[str, list[str]]:
    return {
        "vault_ids": sorted({each.lower() for each in limit["vault_ids"]}),
        "vault_labels": limits.parse_labels(limit["vault_labels"], "vault_labels"),
    }


def _check_same(row: ApiKey | ReadToken | EnrolmentCode, field: str, wanted: Mapping[str, object]) -> None:
    if any(getattr(row, name) != value for name, value in wanted.items()):
        raise duplicate(field, "is already registered with other values; generate a new one")
    if getattr(row, "revoked_at", None):
        raise wrong_state(f"This {field} has been revoked for good. Generate a new one.", field)

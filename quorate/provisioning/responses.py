"""Response types and serializers for provisioning. Their names and texts appear in the OpenAPI document."""

from datetime import datetime
from typing import Annotated, TypedDict

from foundation.audit.models import AuditRow
from quorate.accounts.services import login_methods
from quorate.provisioning.members import find_invitation
from vaults import models, representation, responses
from vaults.representation import to_milliseconds
from vaults.responses import Count, Hash, Limit, NodeId, Timestamp, Uuid, doc, one_of


class Member(Limit):
    member_id: Uuid
    username: str
    name: str
    email: str
    role: Annotated[str, one_of(*models.Role.values)]
    enabled: bool
    can_log_in: Annotated[bool, doc("Whether the member has a passkey or another way to log in")]
    invitation_expires_timestamp: Annotated[Timestamp | None, doc("Null unless an invitation can be used")]
    created_timestamp: Timestamp


class ListedApiKey(responses.ApiKey):
    api_key_id: Uuid
    member_id: Annotated[Uuid | None, doc("Null for a service account")]
    revoked_timestamp: Timestamp | None


class Token(Limit):
    token_id: Uuid
    name: str
    member_id: Uuid
    created_timestamp: Timestamp
    expires_timestamp: Timestamp
    revoked_timestamp: Timestamp | None


class EnrolmentCode(TypedDict):
    name: str
    member_id: Annotated[Uuid | None, doc("The owner of the node")]
    expires_timestamp: Timestamp
    tss_node_id: Annotated[NodeId | None, doc("The node that has used the code")]


class AuditEvent(TypedDict):
    """An event with the values that its hash covers, as in the web console's export."""

    sequence: Count
    time: Timestamp
    organisation_id: Uuid
    actor: str
    act: str
    subject: str
    detail: Annotated[str, doc("Canonical JSON")]
    previous_hash: Hash
    hash: Hash


def serialize_member(row: models.Member) -> Member:
    """Serialize a member. Load `user` with `login_methods.RELATIONS`, and `invitation` with its `code`."""
    invitation = find_invitation(row)
    expires_at = invitation.code.expires_at if invitation and invitation.is_usable else None
    return {
        "member_id": str(row.pk),
        "username": row.user.username,
        "name": row.name,
        "email": row.user.email,
        "role": row.role,
        "enabled": row.user.is_active,
        "can_log_in": bool(row.user.is_active and login_methods.list_methods(row.user)),
        "invitation_expires_timestamp": _optional_time(expires_at),
        "vault_ids": row.vault_ids,
        "vault_labels": row.vault_labels,
        "created_timestamp": to_milliseconds(row.created_at),
    }


def serialize_api_key(row: models.ApiKey) -> ListedApiKey:
    return {
        **representation.api_key(row),
        "api_key_id": str(row.pk),
        "member_id": str(row.member_id) if row.member_id else None,
        "revoked_timestamp": _optional_time(row.revoked_at),
    }


def serialize_token(row: models.ReadToken) -> Token:
    return {
        "token_id": str(row.pk),
        "name": row.name,
        "member_id": str(row.member_id),
        "vault_ids": row.vault_ids,
        "vault_labels": row.vault_labels,
        "created_timestamp": to_milliseconds(row.created_at),
        "expires_timestamp": to_milliseconds(row.expires_at),
        "revoked_timestamp": _optional_time(row.revoked_at),
    }


def serialize_enrolment_code(row: models.EnrolmentCode) -> EnrolmentCode:
    return {
        "name": row.name,
        "member_id": str(row.owner_id) if row.owner_id else None,
        "expires_timestamp": to_milliseconds(row.expires_at),
        "tss_node_id": row.node_id,
    }


def serialize_audit_event(row: AuditRow) -> AuditEvent:
    return {
        "sequence": row.sequence,
        "time": row.time,
        "organisation_id": row.organisation_id,
        "actor": row.actor,
        "act": row.act,
        "subject": row.subject,
        "detail": row.detail,
        "previous_hash": row.previous_hash,
        "hash": row.hash,
    }


def _optional_time(time: datetime | None) -> int | None:
    return to_milliseconds(time) if time else None

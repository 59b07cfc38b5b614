"""Webhook events for decisions, share sets and groups. `tss.requests.lifecycle` emits those for requests.

Emit each event in the transaction of its change, before the audit event. The payloads contain only ids,
states and public data.
"""

from typing import Literal

from foundation.events import outbox
from tss.models import Approval, Decision, Objection, SetStatement, ShareSet, TssRequest
from vaults.models import Group
from vaults.services.groups import emit_group_event
from wire.codec.canonical_json import Json

_DECISION_EVENTS = {
    Decision.APPROVE: "quorate.approval.approved",
    Decision.REJECT: "quorate.approval.rejected",
    Decision.WITHDRAW: "quorate.approval.withdrawn",
}


def emit_decision(request: TssRequest, approval: Approval, name: str) -> None:
    """Emit the event for a holder's approval, rejection or withdrawal."""
    data = {"data_type": "Approval", "signed_by": approval.kind, "decision": approval.decision}
    _emit_vote(_DECISION_EVENTS[Decision(approval.decision)], request, approval.voter_id, name, data)


def emit_objection(request: TssRequest, objection: Objection) -> None:
    """Emit the event for the objection of a holder who has no vote."""
    data = {"data_type": "Objection", "reason": objection.reason}
    _emit_vote("quorate.approval.objected", request, objection.node_id, objection.name, data)


def _emit_vote(type: str, request: TssRequest, voter_id: str, name: str, data: dict[str, str]) -> None:
    outbox.emit(
        organisation_id=str(request.organisation_id),
        type=type,
        data={
            **data,
            "tss_request_id": request.id,
            "vault_id": str(request.vault_id),
            "vault_name": request.vault.name,
            "tss_node_id": voter_id,
            "name": name,
            "digest": request.digest,
        },
    )


def emit_share_statement(statement: SetStatement) -> None:
    """Emit the event for a holder's statement that it erased or abandoned its share."""
    request = statement.ceremony.request
    outbox.emit(
        organisation_id=str(request.organisation_id),
        type=f"quorate.share_set.{statement.state}",
        data={
            "data_type": "ShareSet",
            "vault_id": str(request.vault_id),
            "key_share_holder_group_id": str(request.target_group_id),
            "session_id": statement.ceremony_id,
            "tss_node_id": statement.node_id,
        },
    )


def emit_group_updated(group: Group) -> None:
    """Emit the event for a group that has new shares or a new role, or was superseded."""
    group = Group.objects.select_related("vault").get(pk=group.pk)
    detail: dict[str, Json] = {
        "type": group.type,
        "status": group.status,
        "threshold": group.threshold,
        "participants": group.participants,
        "epoch": group.epoch,
        "manifest_hash": group.manifest_hash,
        "retired": group.retired_at is not None,
    }
    emit_group_event(group, "updated", detail)


def emit_share_set(share_set: ShareSet, action: Literal["activated", "superseded"]) -> None:
    """Emit the event for a certified share set that has become active, or is no longer active."""
    group = share_set.group
    outbox.emit(
        organisation_id=str(group.vault.organisation_id),
        type=f"quorate.share_set.{action}",
        data={
            "data_type": "ShareSet",
            "vault_id": str(group.vault_id),
            "key_share_holder_group_id": str(group.id),
            "session_id": share_set.ceremony_id,
            "epoch": share_set.epoch,
            "certificate_hash": share_set.certificate_hash,
        },
    )

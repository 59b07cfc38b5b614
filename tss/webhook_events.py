"""Webhook events for decisions, share sets and groups. `tss.requests.lifecycle` emits those for requests.

Emit each event in the transaction of its change, before the audit event. The payloads contain only ids,
states and public data.
"""

from foundation.events import outbox
from tss.models import Approval, Decision, Objection, SetStatement, ShareSet, TssRequest
from vaults.models import Group

_DECISION_EVENTS = {
    Decision.APPROVE: "quorate.approval.approved",
    Decision.REJECT: "quorate.approval.rejected",
    Decision.WITHDRAW: "quorate.approval.withdrawn",
}


def emit_decision(request: TssRequest, approval: Approval, name: str) -> None:
    """Emit the event for a holder's approval, rejection or withdrawal."""
    outbox.emit(
        organisation_id=str(request.organisation_id),
        type=_DECISION_EVENTS[Decision(approval.decision)],
        data={
            "data_type": "Approval",
            "tss_request_id": request.id,
            "vault_id": str(request.vault_id),
            "vault_name": request.vault.name,
            "tss_node_id": approval.voter_id,
            "name": name,
            "signed_by": approval.kind,
            "decision": approval.decision,
            "digest": request.digest,
        },
    )


def emit_objection(request: TssRequest, objection: Objection) -> None:
    """Emit the event for the objection of a holder who has no vote."""
    outbox.emit(
        organisation_id=str(request.organisation_id),
        type="quorate.approval.objected",
        data={
            "data_type": "Objection",
            "tss_request_id": request.id,
            "vault_id": str(request.vault_id),
            "vault_name": request.vault.name,
            "tss_node_id": objection.node_id,
            "name": objection.name,
            "reason": objection.reason,
            "digest": request.digest,
        },
    )


def emit_set_activated(share_set: ShareSet) -> None:
    """Emit the event for a certified share set that has become active."""
    _emit_share_set_event(share_set, "activated")


def emit_set_superseded(share_set: ShareSet) -> None:
    """Emit the event for a share set that is no longer active."""
    _emit_share_set_event(share_set, "superseded")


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
    outbox.emit(
        organisation_id=str(group.vault.organisation_id),
        type="quorate.group.updated",
        data={
            "data_type": "KeyShareHolderGroup",
            "key_share_holder_group_id": str(group.id),
            "vault_id": str(group.vault_id),
            "type": group.type,
            "status": group.status,
            "threshold": group.threshold,
            "participants": group.participants,
            "epoch": group.epoch,
            "manifest_hash": group.manifest_hash,
            "retired": group.retired_at is not None,
        },
    )


def _emit_share_set_event(share_set: ShareSet, action: str) -> None:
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

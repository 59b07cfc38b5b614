"""The completed requests without share proofs, in the form in which nodes verify them (R12, R16, R28)."""

import uuid
from datetime import datetime
from typing import Any

from tss.documents import parse_intent, parse_manifest
from tss.history import select_unproved
from tss.models import Erasure, RequestType, ShareSet, TssRequest
from tss.proofs import NOTHING_VERIFIED, is_in_place_recovery, serialize_documents, to_base64
from tss.vault_snapshot import select_governance_changes

_LISTED_TYPES = (RequestType.KEY_GEN_FROM_KEY_GROUP, RequestType.RESHARE, RequestType.RECOVERY)


def load_governance_changes(
    vault_id: uuid.UUID, since: datetime = NOTHING_VERIFIED.changes_until
) -> list[TssRequest]:
    """Return the unproved requests that changed the vault's policy or Main group, oldest first (R12, R16)."""
    succeeded = select_governance_changes(vault_id).filter(select_unproved("digest"), updated_at__gte=since)
    changes = [
        request
        for request in succeeded.prefetch_related("approvals", "events")
        if succeeded_at(request) >= since and not is_in_place_recovery(parse_intent(request.intent))
    ]
    return sorted(changes, key=lambda request: (succeeded_at(request), request.pk))


def add_confirmation(changes: list[TssRequest]) -> list[TssRequest]:
    """Return the changes, followed by the request that created the Main group's last unproved share set.

    That request is added only if the group's holders or threshold differ from those of the last change.

    A node that already knows the new holders accepts a change of the old ones only with this proof that the
    new holders act under it (`signers/checks/unproved/governance_changes.py`). Older nodes skip the request.
    """
    if not changes or changes[-1].type != RequestType.POLICY_CHANGE:
        return changes
    sets = ShareSet.objects.filter(
        select_unproved("ceremony__request__digest"), group=changes[-1].source_group_id
    )
    current = sets.select_related("ceremony__request").order_by("-epoch").first()
    if current is None:
        return changes
    old, new = parse_manifest(changes[-1].source_manifest), parse_manifest(current.manifest)
    if (old.threshold, old.node_ids) == (new.threshold, new.node_ids):
        return changes
    return [*changes, current.ceremony.request]


def list_digests(vault_id: uuid.UUID) -> list[str]:
    sets = ShareSet.objects.filter(
        select_unproved("ceremony__request__digest"),
        group__vault=vault_id,
        ceremony__request__type__in=_LISTED_TYPES,
    )
    erasures = Erasure.objects.filter(select_unproved("request__digest"), group__vault=vault_id)
    rows = [
        *sets.order_by("pk").values_list("created_at", "ceremony__request__digest"),
        *erasures.order_by("pk").values_list("request__updated_at", "request__digest"),
    ]
    return [digest for _, digest in sorted(rows, key=lambda row: row[0])]


def serialize_governance_change(request: TssRequest) -> dict[str, Any]:
    """Return the documents by which a node verifies an unproved request that has succeeded."""
    return {**serialize_documents(request), "certificate": _load_result(request)}


def succeeded_at(request: TssRequest) -> datetime:
    """Return the time of the request's last transition, which for a successful request is its success."""
    return max(event.time for event in request.events.all() if event.kind == "transition")


def _load_result(change: TssRequest) -> str:
    """Return the certificate that the request created, or the proof of an Erase, in Base64, or ""."""
    if change.type == RequestType.ERASE:
        return to_base64(bytes(change.erasure.proof))
    rows = ShareSet.objects.filter(ceremony__request=change)
    certificate = rows.values_list("certificate", flat=True).first()
    return to_base64(bytes(certificate)) if certificate else ""

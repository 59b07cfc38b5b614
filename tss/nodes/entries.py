"""The list of a vault's completed requests, and the endpoint from which nodes fetch those that they lack.

Besides the entries of a proved history, the list has the unproved requests that gave shares to other nodes or
took them away. From those, a node learns of Recovery groups, and that it has been replaced (R28).
"""

import json
import uuid
from collections.abc import Collection
from typing import Any

from tss import proofs
from tss.documents import parse_intent
from tss.history import select_unproved
from tss.models import Erasure, HistoryEntry, RequestType, ShareSet, TssRequest
from tss.nodes.handlers import NodeRequest, authenticate, read_body
from tss.nodes.held_vaults import require_held_vault
from wire.codec.canonical_json import Json
from wire.node_api.node_api_limits import MAX_HISTORIC_REQUESTS, MAX_LISTED_ENTRIES

_UNPROVED_TYPES = (RequestType.KEY_GEN_FROM_KEY_GROUP, RequestType.RESHARE, RequestType.RECOVERY)
# A node asks again for the entries that did not fit.
_MAX_RESPONSE_BYTES = 8 << 20


def list_digests(vault_id: uuid.UUID) -> list[str]:
    """Return the digests of the unproved requests and then the ids of the entries, each oldest first."""
    entries = HistoryEntry.objects.filter(vault=vault_id).order_by("pk").values_list("entry_id", flat=True)
    return [*_list_unproved(vault_id), *entries][-MAX_LISTED_ENTRIES:]


def handle_entries(request: NodeRequest) -> dict[str, Json]:
    """Return the listed requests with these `digests`, in that order. Other digests are left out.

    Raises ServiceError like `tss.nodes.policies.handle_policies`.
    """
    node = authenticate(request)
    with read_body(request) as fields:
        vault_id = fields.text("vault_id", max_length=64)
        digests = [each.hex() for each in fields.hex_list("digests", 32, max_length=MAX_HISTORIC_REQUESTS)]
    vault = require_held_vault(node, vault_id)
    unproved, bytes_left = set(_list_unproved(vault.pk)), _MAX_RESPONSE_BYTES
    entries: list[Json] = []
    for digest in dict.fromkeys(digests):
        if (entry := _load_entry(vault.pk, digest, unproved)) is None:
            continue
        bytes_left -= proofs.measure_change(entry)
        if entries and bytes_left < 0:
            break
        entries.append(entry)
    return {"entries": entries}


def _list_unproved(vault_id: uuid.UUID) -> list[str]:
    sets = ShareSet.objects.filter(
        select_unproved("ceremony__request__digest"),
        group__vault=vault_id,
        ceremony__request__type__in=_UNPROVED_TYPES,
    )
    erasures = Erasure.objects.filter(select_unproved("request__digest"), group__vault=vault_id)
    rows = [
        *sets.order_by("pk").values_list("created_at", "ceremony__request__digest"),
        *erasures.order_by("pk").values_list("request__updated_at", "request__digest"),
    ]
    return [digest for _, digest in sorted(rows, key=lambda row: row[0])]


def _load_entry(vault_id: uuid.UUID, digest: str, unproved: Collection[str]) -> dict[str, Any] | None:
    if digest not in unproved:
        rows = HistoryEntry.objects.filter(vault=vault_id, entry_id=digest)
        return next(map(json.loads, rows.values_list("content", flat=True)), None)
    request = TssRequest.objects.get(digest=digest)
    # The node verifies an unproved request back to its trust anchor.
    chain = proofs.load_certificates_for([parse_intent(request.intent)])
    return {**proofs.serialize_governance_change(request), "named": list(map(proofs.to_base64, chain))}

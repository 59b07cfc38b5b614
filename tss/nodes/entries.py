"""The list of a vault's entries, and the endpoint from which nodes fetch those that they lack."""

import json
from typing import Any

from tss import proofs
from tss.models import HistoryEntry
from tss.nodes.handlers import NodeRequest, authenticate, read_body
from tss.nodes.held_vaults import require_held_vault
from vaults.models import Vault
from wire.codec.canonical_json import Json
from wire.node_api.node_api_limits import MAX_HISTORIC_REQUESTS, MAX_LISTED_ENTRIES

# A node asks again for the entries that did not fit.
_MAX_RESPONSE_BYTES = 8 << 20


def list_digests(vault: Vault) -> list[str]:
    """Return the ids of the vault's entries, oldest first."""
    entries = HistoryEntry.objects.filter(vault=vault).order_by("pk").values_list("entry_id", flat=True)
    return list(entries)


def list_page(vault: Vault, page: int) -> dict[str, Json]:
    """Return the response fields for one page of `list_digests`. Page 0 has the newest digests."""
    digests = list_digests(vault)
    end = max(0, len(digests) - page * MAX_LISTED_ENTRIES)
    if end > MAX_LISTED_ENTRIES:
        return {"history": digests[end - MAX_LISTED_ENTRIES : end], "next_history_page": page + 1}
    return {"history": digests[:end]} if end else {}


def handle_entries(request: NodeRequest) -> dict[str, Json]:
    """Return the listed requests with these `digests`, in that order. Other digests are left out.

    Raises ServiceError like `tss.nodes.policies.handle_policies`.
    """
    node = authenticate(request)
    with read_body(request) as fields:
        vault_id = fields.text("vault_id", max_length=64)
        digests = [each.hex() for each in fields.hex_list("digests", 32, max_length=MAX_HISTORIC_REQUESTS)]
    vault = require_held_vault(node, vault_id)
    bytes_left = _MAX_RESPONSE_BYTES
    entries: list[Json] = []
    for digest in dict.fromkeys(digests):
        if (entry := _load_entry(vault, digest)) is None:
            continue
        bytes_left -= proofs.measure_change(entry)
        if entries and bytes_left < 0:
            break
        entries.append(entry)
    return {"entries": entries}


def _load_entry(vault: Vault, entry_id: str) -> dict[str, Any] | None:
    rows = HistoryEntry.objects.filter(vault=vault, entry_id=entry_id)
    return next(map(json.loads, rows.values_list("content", flat=True)), None)

"""The effect that a request can share with requests in other vaults (R41).

The effect is everything in the request's verified documents and in the node's verdict, except the values that
are listed here. A field that a later release adds therefore keeps requests apart until it is listed.
"""

import json
from dataclasses import replace

from mpc.encoding import tagged_hash
from signers.checks.checked_request import CheckedRequest
from signers.store.store import NodeStore
from signers.store.tables.requests import RequestRecord
from signers.workflow.requests import request_status
from signers.workflow.requests.request_description import ShownRequest
from wire.codec.record import Record
from wire.intents.intent import ERASE, EXPORT, IMPORT, SIGN

NEVER_GROUPED = (SIGN, IMPORT, EXPORT, ERASE)
# These ids and hashes are numbered in their order of appearance, so the effect says which of them are equal.
_NUMBERED = {
    *(f"intent.{name}" for name in ("vault_id", "policy_hash", "new_policy_hash", "history.after")),
    *(f"intent.{x}.{y}" for x in ("source", "target", "retires") for y in ("group_id", "certificate_hash")),
    *(f"intent.{side}.manifest_hash" for side in ("source", "target")),
    *(f"intent.expected.{name}" for name in ("root_key", "chain_code")),
    *(f"{roster}.{name}" for roster in ("manifest", "source") for name in ("vault_id", "group_id")),
    *(f"{policy}.vault_id" for policy in ("policy", "new_policy")),
}
_LEFT_OUT = {
    *(f"intent.{name}" for name in ("request_id", "nonce", "not_before", "expires", "description")),
    *(f"{x}.epoch" for x in ("intent.source", "intent.target", "intent.retires", "manifest", "source")),
    *(f"{policy}.predecessor" for policy in ("policy", "new_policy")),
}


def hash_effect(store: NodeStore, record: RequestRecord, checked: CheckedRequest) -> tuple[str, ShownRequest]:
    """Return the hash of a checked request's effect, and a description that names no vault."""
    shown = request_status.load_shown_request(store, record, in_bulk=True)
    # On the node, it does not matter whether a passkey or a confirmation code would have been enough.
    verdict = repr(replace(checked.verdict, action="", node_only_reason=""))
    introduced = sorted((x.node_id, x.introducer) for x in shown.introduced if x.node_id not in shown.pins)
    facts = {**vars(shown.documents), "verdict": verdict, "warnings": shown.warnings, "by": introduced}
    text = json.dumps(_generalize(facts, "", {}))
    return tagged_hash("quorate/bulk-effect/v1", text.encode()).hex(), shown


def _generalize(value: object, path: str, numbers: dict[object, int]) -> object:
    """Return the value at `path` as JSON, without what is specific to one vault."""
    if path in _LEFT_OUT:
        return None
    if path in _NUMBERED and value:
        return numbers.setdefault(value, len(numbers))
    if isinstance(value, list | tuple):
        return [_generalize(each, path, numbers) for each in value]
    if isinstance(value, str | int | None):
        return value
    if isinstance(value, Record):
        value = value.to_json()
    fields = value if isinstance(value, dict) else vars(value)
    return {name: _generalize(fields[name], f"{path}.{name}".lstrip("."), numbers) for name in sorted(fields)}

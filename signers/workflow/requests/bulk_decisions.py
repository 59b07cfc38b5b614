"""Bulk decisions: one decision of the holder on requests that have the same effect in several vaults (R41).

The effect of a request is everything in its verified documents and in the node's verdict, except the values
that are listed here. A field that a later release adds therefore keeps requests apart until it is listed.
"""

import json
from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass, replace

from mpc.encoding import tagged_hash
from signers.errors import NodeError, RefusalError, refuse_on_error
from signers.store.store import NodeStore
from signers.store.tables.requests import RequestRecord
from signers.workflow.node import SignerNode
from signers.workflow.requests import request_status
from signers.workflow.requests.request_description import ShownRequest
from wire.codec.record import Record
from wire.intents.intent import ERASE, EXPORT, IMPORT, SIGN, Intent

_NEVER_GROUPED = (SIGN, IMPORT, EXPORT, ERASE)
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


@dataclass(frozen=True)
class Bulk:
    """Waiting requests with one `effect`, each in another vault. `shown` describes all of them."""

    effect: str
    shown: ShownRequest
    records: tuple[RequestRecord, ...]

    @property
    def request_digests(self) -> list[str]:
        return [record.digest for record in self.records]

    @property
    def digest(self) -> str:
        """Return the hash of the effect and the listed requests, by which a script names what was read."""
        return tagged_hash("quorate/bulk/v1", *map(str.encode, (self.effect, *self.request_digests))).hex()


def list_candidates(store: NodeStore) -> list[RequestRecord]:
    """Return the requests that wait for the holder and whose type can be grouped, oldest first."""
    candidates = []
    for record in store.requests.all():
        with suppress(RefusalError), refuse_on_error():
            is_waiting = request_status.waits_for_holder(store, record)
            if is_waiting and Intent.parse(record.intent.encode()).type not in _NEVER_GROUPED:
                candidates.append(record)
    return candidates


def list_bulks(node: SignerNode) -> list[Bulk]:
    """Verify the waiting requests again, and return those that share their effect with another request."""
    by_effect: dict[str, list[tuple[ShownRequest, RequestRecord]]] = {}
    for record in list_candidates(node.store):
        with suppress(RefusalError):
            effect, shown = _verify_effect(node, record)
            by_effect.setdefault(effect, []).append((shown, record))
    bulks = []
    for effect, equal in by_effect.items():
        # Two equal requests in one vault would make the change twice, which the list would not make clear.
        counts = Counter(record.vault_id for _, record in equal)
        if len(records := tuple(record for _, record in equal if counts[record.vault_id] == 1)) > 1:
            bulks.append(Bulk(effect, equal[0][0], records))
    return bulks


def list_apart(store: NodeStore, bulks: Iterable[Bulk]) -> list[RequestRecord]:
    """Return the waiting requests that are in none of the `bulks`."""
    listed = {digest for each in bulks for digest in each.request_digests}
    others = (record for record in store.requests.all() if record.digest not in listed)
    return [record for record in others if request_status.waits_for_holder(store, record)]


def approve_listed(node: SignerNode, effect: str, digests: Iterable[str]) -> dict[str, NodeError]:
    """Approve each listed request that still has the `effect`. Return the errors of the others by digest."""

    def approve(digest: str) -> None:
        if (record := node.store.requests.get(digest)) is None:
            raise NodeError("unknown_request", "the request has ended")
        if _verify_effect(node, record)[0] != effect:
            raise NodeError("effect_changed", "the request or its warnings have changed: read it again")
        node.approve(record)

    return _decide_each(digests, approve)


def reject_listed(node: SignerNode, digests: Iterable[str], reason: str) -> dict[str, NodeError]:
    """Reject each listed request that has not succeeded. Return the errors of the others by digest."""

    def reject(digest: str) -> None:
        if (record := node.store.requests.get(digest)) and record.result:
            raise NodeError("too_late", "the request has already succeeded")
        node.decisions.reject(digest, reason)

    return _decide_each(digests, reject)


def _decide_each(digests: Iterable[str], decide: Callable[[str], None]) -> dict[str, NodeError]:
    errors = {}
    for digest in digests:
        try:
            decide(digest)
        except NodeError as error:
            errors[digest] = error
    return errors


def _verify_effect(node: SignerNode, record: RequestRecord) -> tuple[str, ShownRequest]:
    """Run all checks, and return the hash of the request's effect and a description that names no vault."""
    with refuse_on_error():
        checked = node.check(record)
        if checked.intent.type in _NEVER_GROUPED:
            raise NodeError("not_grouped", f"a {checked.intent.type} request needs a decision of its own")
        shown = request_status.load_shown_request(node.store, record, in_bulk=True)
        # On the node, it does not matter whether a passkey or a confirmation code would have been enough.
        verdict = repr(replace(checked.verdict, action="", node_only_reason=""))
        introduced = sorted(
            (x.node_id, x.introducer) for x in shown.introduced if x.node_id not in shown.pins
        )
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

"""Bulk decisions: one decision on requests that have the same effect in several vaults (R41)."""

from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass

from mpc.encoding import tagged_hash
from signers.errors import NodeError, RefusalError, refuse_on_error
from signers.store.store import NodeStore
from signers.store.tables.requests import RequestRecord
from signers.workflow.node import SignerNode
from signers.workflow.requests import request_status
from signers.workflow.requests.request_description import ShownRequest
from signers.workflow.requests.request_effect import NEVER_GROUPED, hash_effect
from wire.intents.intent import Intent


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
            if is_waiting and Intent.parse(record.intent.encode()).type not in NEVER_GROUPED:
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
        if checked.intent.type in NEVER_GROUPED:
            raise NodeError("not_grouped", f"a {checked.intent.type} request needs a decision of its own")
        return hash_effect(node.store, record, checked)

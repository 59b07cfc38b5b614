"""The proofs by which a node verifies a request: its documents, certificate chain and governance changes.

A node does not trust any of this because it comes from the coordinator. It verifies the chain from its own
pinned trust anchor (R3, R12).
"""

import base64
import uuid
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from django.db.models import prefetch_related_objects

from quorate.db import BoundQuery, CompiledQuery
from tss.approval_cache import approvals_of
from tss.documents import intent_of
from tss.errors import ItemRefused
from tss.models import RequestType, ShareSet, State, TssRequest
from wire.intent import Intent

_DECREES = (RequestType.POLICY_CHANGE, RequestType.ROLE_CHANGE, RequestType.RECOVERY)
_SUCCEEDED = CompiledQuery(
    lambda vault, since: TssRequest.objects.filter(
        vault=vault, type__in=_DECREES, state=State.SUCCEEDED, updated_at__gte=since
    )
)
# Each step is an index lookup, so the cost depends on the new certificates and not on the vault's age.
_PATH = """
WITH RECURSIVE path(id, previous_hash) AS (
    SELECT id, previous_hash FROM tss_shareset WHERE certificate_hash IN ({tips})
    UNION
    SELECT earlier.id, earlier.previous_hash FROM tss_shareset earlier
    JOIN path ON earlier.certificate_hash = path.previous_hash
    WHERE earlier.certificate_hash NOT IN ({proved})
)
SELECT id, certificate FROM tss_shareset WHERE id IN (SELECT id FROM path) ORDER BY id
"""


@dataclass(frozen=True)
class Proved:
    """The part of a vault's history that a node has already verified.

    It covers the share sets whose certificate hashes are in `sets`, all their predecessors, and the
    governance changes up to `decrees_until`.
    """

    sets: frozenset[str] = frozenset()
    decrees_until: datetime = datetime(1, 1, 1, tzinfo=UTC)

    def __bool__(self) -> bool:
        return bool(self.sets)


NOTHING = Proved()


def query(request: TssRequest, verified: Proved) -> BoundQuery:
    """Return the query that `documents` runs for every request that has a source group."""
    return _SUCCEEDED.bind(vault=request.vault_id, since=verified.decrees_until)


def documents(request: TssRequest, verified: Proved = NOTHING) -> dict[str, Any]:
    """Return everything that a node needs to verify the request, except the history that it has `verified`.

    See docs/protocol.md, section 5.
    """
    governance_changes = (
        decrees_of(request.vault_id, verified.decrees_until) if intent_of(request.intent).source else []
    )
    return _documents(request, governance_changes, verified)


def documents_as_of(request: TssRequest) -> dict[str, Any]:
    """Return all documents of a successful request, without the governance changes that came after it."""
    ended = _succeeded_at(request)
    governance_changes = [
        each for each in decrees_of(request.vault_id, NOTHING.decrees_until) if _succeeded_at(each) <= ended
    ]
    return _documents(request, governance_changes, NOTHING)


def _documents(request: TssRequest, governance_changes: list[TssRequest], verified: Proved) -> dict[str, Any]:
    intent = intent_of(request.intent)
    intents = [intent, *(intent_of(change.intent) for change in governance_changes)]
    chain = certificates(intents, verified.sets) if intent.source else ()
    return {
        **_texts(request),
        # Nodes before 0.3.0 skip fields that they do not know.
        **({"signed_request": request.signed_request} if request.signed_request else {}),
        "certificates": [to_base64(certificate) for certificate in chain],
        "decrees": [as_decree(change) for change in governance_changes],
    }


def as_decree(request: TssRequest) -> dict[str, Any]:
    """Return the documents by which a node verifies a governance change that has succeeded."""
    return {**_texts(request), "certificate": _final(request)}


def proved_with(request: TssRequest) -> Proved:
    """Return the history that a node has verified once it has verified the request."""
    return Proved(frozenset(named_sets([intent_of(request.intent)])), request.created_at)


def certificates(intents: Iterable[Intent], verified: Collection[str] = ()) -> tuple[bytes, ...]:
    """Return the certificate chain from the KeyGen to the sets that these intents name, oldest first."""
    return path_of(named_sets(intents), verified)


def named_sets(intents: Iterable[Intent]) -> set[str]:
    """Return the certificate hashes of all share sets that these intents name."""
    named = set()
    for intent in intents:
        references = (intent.source, intent.target, *intent.retires)
        named |= {each.certificate_hash.hex() for each in references if each}
        named |= {intent.remaining_recovery.hex()} if intent.remaining_recovery else set()
    return named


def path_of(tips: Collection[str], verified: Collection[str] = ()) -> tuple[bytes, ...]:
    """Return the encoded certificates that lead to the certificate hashes in `tips`, oldest first.

    Each chain starts at the KeyGen, or after a share set whose hash is in `verified`.
    """
    # The share set of a KeyGen has "" as its previous hash.
    known = {*verified, ""}
    missing = set(tips) - known
    if not missing:
        return ()
    placeholders = {"tips": ", ".join(["%s"] * len(missing)), "proved": ", ".join(["%s"] * len(known))}
    rows = ShareSet.objects.raw(_PATH.format(**placeholders), [*missing, *known])
    return tuple(bytes(share_set.certificate) for share_set in rows)


def to_base64(data: bytes) -> str:
    return base64.b64encode(data).decode()


def from_base64(text: str) -> bytes:
    """Decode strict Base64. Raises ItemRefused."""
    try:
        return base64.b64decode(text, validate=True)
    except ValueError:
        raise ItemRefused("malformed", "not base64") from None


def decrees_of(vault_id: uuid.UUID, since: datetime = NOTHING.decrees_until) -> list[TssRequest]:
    """Return the requests that changed the vault's policy or Main group, oldest first (R12, R16)."""
    succeeded = _SUCCEEDED(vault=vault_id, since=since)
    prefetch_related_objects(succeeded, "approvals", "events")
    changes = [
        request
        for request in succeeded
        if _succeeded_at(request) >= since and not _in_place(intent_of(request.intent))
    ]
    return sorted(changes, key=lambda request: (_succeeded_at(request), request.pk))


def _succeeded_at(request: TssRequest) -> datetime:
    return max(event.time for event in request.events.all() if event.kind == "transition")


def _in_place(intent: Intent) -> bool:
    """Return whether the intent is a Recovery of the existing Main group, which stays the Main group."""
    return intent.type == RequestType.RECOVERY and bool(intent.target.certificate_hash)


def _final(change: TssRequest) -> str:
    """Return the certificate of the share set that the request created, in Base64, or ""."""
    rows = ShareSet.objects.filter(ceremony__request=change)
    certificate = rows.values_list("certificate", flat=True).first()
    return to_base64(bytes(certificate)) if certificate else ""


def _texts(request: TssRequest) -> dict[str, Any]:
    rows = sorted(approvals_of(request), key=lambda row: (row.received_at, row.pk or 0))
    return {
        "intent": request.intent,
        "manifest": request.manifest,
        "source_manifest": request.source_manifest,
        "policy": request.policy,
        "new_policy": request.new_policy,
        "decisions": [row.signed for row in rows],
    }

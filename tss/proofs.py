"""What a request is judged by: its documents, and the certificates and decrees that lead to them (R3, R12).

Nothing here is believed for where it comes from: whoever gets it walks from an anchor that it has pinned.
"""

import base64
import uuid
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from django.db.models import prefetch_related_objects

from quorate.db import BoundQuery, CompiledQuery
from tss.documents import intent_of
from tss.errors import ItemRefused
from tss.models import RequestType, ShareSet, State, TssRequest
from tss.requests.approvals import approvals_of
from wire.intent import Intent

_DECREES = (RequestType.POLICY_CHANGE, RequestType.ROLE_CHANGE, RequestType.RECOVERY)
_SUCCEEDED = CompiledQuery(
    lambda vault, since: TssRequest.objects.filter(
        vault=vault, type__in=_DECREES, state=State.SUCCEEDED, updated_at__gte=since
    )
)
# Each hop is a look into an index, so that what is new costs the same however old the vault is.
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
    """What somebody has proved of a vault: the sets with these certificate hashes with all before them, and
    the decrees until then."""

    sets: frozenset[str] = frozenset()
    decrees_until: datetime = datetime(1, 1, 1, tzinfo=UTC)

    def __bool__(self) -> bool:
        return bool(self.sets)


NOTHING = Proved()


def query(request: TssRequest, proved: Proved) -> BoundQuery:
    """Return the query that `documents` runs for every request that has a source group."""
    return _SUCCEEDED.bind(vault=request.vault_id, since=proved.decrees_until)


def documents(request: TssRequest, proved: Proved = NOTHING) -> dict[str, Any]:
    """All that a node needs to judge the request and has not `proved` (docs/protocol.md, section 5)."""
    past = decrees_of(request.vault_id, proved.decrees_until) if intent_of(request.intent).source else []
    return _documents(request, past, proved)


def documents_as_of(request: TssRequest) -> dict[str, Any]:
    """Return all documents of a successful request, without the governance changes that came after it."""
    ended = _succeeded_at(request)
    past = [
        each for each in decrees_of(request.vault_id, NOTHING.decrees_until) if _succeeded_at(each) <= ended
    ]
    return _documents(request, past, NOTHING)


def _documents(request: TssRequest, past: list[TssRequest], proved: Proved) -> dict[str, Any]:
    intent = intent_of(request.intent)
    wanted = [intent, *(intent_of(decree.intent) for decree in past)]
    chain = certificates(wanted, proved.sets) if intent.source else ()
    return {
        **_texts(request),
        # Nodes before 0.3.0 skip fields that they do not know.
        **({"signed_request": request.signed_request} if request.signed_request else {}),
        "certificates": [to_base64(certificate) for certificate in chain],
        "decrees": [as_decree(decree) for decree in past],
    }


def as_decree(request: TssRequest) -> dict[str, Any]:
    """Return the documents by which a node verifies a governance change that has succeeded."""
    return {**_texts(request), "certificate": _final(request)}


def proved_with(request: TssRequest) -> Proved:
    """What a node has proved once it has judged the request."""
    return Proved(frozenset(named_sets([intent_of(request.intent)])), request.created_at)


def certificates(intents: Iterable[Intent], proved: Collection[str] = ()) -> tuple[bytes, ...]:
    """The certificates from the KeyGen's on to the sets that these intents name, oldest first."""
    return path_of(named_sets(intents), proved)


def named_sets(intents: Iterable[Intent]) -> set[str]:
    """The certificate hashes of the sets that these intents name."""
    named = set()
    for intent in intents:
        references = (intent.source, intent.target, *intent.retires)
        named |= {each.certificate_hash.hex() for each in references if each}
        named |= {intent.remaining_recovery.hex()} if intent.remaining_recovery else set()
    return named


def path_of(tips: Collection[str], proved: Collection[str] = ()) -> tuple[bytes, ...]:
    """The certificates from the KeyGens', or from after sets in `proved`, on to the sets with these
    certificate hashes, oldest first."""
    # "" is what a KeyGen's set names as its previous one.
    known = {*proved, ""}
    wanted = set(tips) - known
    if not wanted:
        return ()
    holders = {"tips": ", ".join(["%s"] * len(wanted)), "proved": ", ".join(["%s"] * len(known))}
    rows = ShareSet.objects.raw(_PATH.format(**holders), [*wanted, *known])
    return tuple(bytes(each.certificate) for each in rows)


def to_base64(data: bytes) -> str:
    return base64.b64encode(data).decode()


def from_base64(text: str) -> bytes:
    """Strict base64. Raises ItemRefused."""
    try:
        return base64.b64decode(text, validate=True)
    except ValueError:
        raise ItemRefused("malformed", "not base64") from None


def decrees_of(vault_id: uuid.UUID, since: datetime = NOTHING.decrees_until) -> list[TssRequest]:
    """The requests of the vault that changed its policy or which group is Main, oldest first (R12, R16)."""
    succeeded = _SUCCEEDED(vault=vault_id, since=since)
    prefetch_related_objects(succeeded, "approvals", "events")
    decrees = [
        each for each in succeeded if _succeeded_at(each) >= since and not _in_place(intent_of(each.intent))
    ]
    return sorted(decrees, key=lambda each: (_succeeded_at(each), each.pk))


def _succeeded_at(request: TssRequest) -> datetime:
    return max(event.time for event in request.events.all() if event.kind == "transition")


def _in_place(intent: Intent) -> bool:
    """Whether it is a Recovery of the Main group itself, after which the same group is Main."""
    return intent.type == RequestType.RECOVERY and bool(intent.target.certificate_hash)


def _final(decree: TssRequest) -> str:
    rows = ShareSet.objects.filter(ceremony__request=decree)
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

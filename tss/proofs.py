"""The proofs by which a node verifies a request: its documents, certificate chain and governance changes.

A node does not trust any of this because it comes from the coordinator. It verifies the chain from its own
pinned trust anchor (R3, R12).
"""

import uuid
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

import msgspec

from tss.approval_cache import get_approvals
from tss.documents import parse_certificate, parse_intent
from tss.errors import ItemRefused
from tss.history import load_chain, load_dealings, load_disputed
from tss.models import OPEN_STATES, HistoryEntry, RequestType, ShareSet, TssRequest
from tss.notes import seal_note
from wire.intents.intent import HistoryLink, Intent

# Each step is an index lookup, so the cost depends on the new certificates and not on the vault's age.
_CERTIFICATE_CHAIN = """
WITH RECURSIVE path(id, previous_hash) AS (
    SELECT id, previous_hash FROM tss_shareset WHERE certificate_hash IN ({tips})
    UNION
    SELECT earlier.id, earlier.previous_hash FROM tss_shareset earlier
    JOIN path ON earlier.certificate_hash = path.previous_hash
    WHERE earlier.certificate_hash NOT IN ({proved})
)
SELECT id, certificate FROM tss_shareset WHERE id IN (SELECT id FROM path LIMIT %s) ORDER BY id
"""
# A request comes with entries in place of a chain that has more certificates.
MAX_CHAIN = 256


@dataclass(frozen=True)
class VerifiedHistory:
    """The part of a vault's history that a node has already verified. It is falsy if there is none.

    It covers the share sets whose certificate hashes are in `sets`, all their predecessors, and the
    governance changes up to `changes_until`.
    """

    sets: frozenset[str] = frozenset()
    changes_until: datetime = datetime(1, 1, 1, tzinfo=UTC)

    @classmethod
    def of(cls, rows: Collection[tuple[str, datetime]]) -> VerifiedHistory:
        """Return the history that a node's `ProvedSet` rows, each a certificate hash and a time, cover."""
        return cls(frozenset(each for each, _ in rows), max(until for _, until in rows)) if rows else cls()

    def __bool__(self) -> bool:
        return bool(self.sets)


NOTHING_VERIFIED = VerifiedHistory()
_END_OF_TIME = datetime.max.replace(tzinfo=UTC)


def build_documents(
    request: TssRequest,
    verified: VerifiedHistory = NOTHING_VERIFIED,
    last_change: datetime | None = _END_OF_TIME,
) -> dict[str, Any]:
    """Return everything that a node needs to verify the request, except the history that it has `verified`.

    Passing `VaultState.last_change` saves a query if the node has all governance changes. See
    docs/specification/protocol.md, section 5.
    """
    link, since = parse_intent(request.intent).history, verified.changes_until
    changes: list[dict[str, Any]] = []
    if request.source_group_id and last_change and last_change >= since:
        tip = link.after if link else bytes.fromhex(request.vault.history_tip)
        changes = load_chain(request.vault_id, tip, since)
    elif link and not verified:
        # `last_change` does not cover the first key, which is the root of a new vault's history.
        changes = load_chain(request.vault_id, link.after, since)
    if link and link.settles:
        shown = {each["intent"] for each in changes}
        disputed = load_disputed(request.vault_id, link.keeps)
        changes += [each for each in disputed if each["intent"] not in shown]
    return _assemble_documents(request, changes, verified)


def build_historic_documents(request: TssRequest) -> dict[str, Any]:
    """Return all documents of a successful request, without the governance changes that came after it."""
    link = parse_intent(request.intent).history
    chain = load_chain(request.vault_id, link.after, NOTHING_VERIFIED.changes_until) if link else []
    return _assemble_documents(request, chain, NOTHING_VERIFIED)


def _assemble_documents(
    request: TssRequest, changes: list[dict[str, Any]], verified: VerifiedHistory
) -> dict[str, Any]:
    intent = parse_intent(request.intent)
    intents = [intent, *(parse_intent(change["intent"]) for change in changes)]
    tips = collect_certificate_hashes(intents if intent.source else ())
    chain, dealings = load_set_proofs(request.vault_id, tips, verified.sets, MAX_CHAIN)
    if not dealings and _has_gap(chain, verified):
        # A restore has lost an earlier set, whose entry was withheld. An entry proves its set by itself.
        dealings = load_dealings(request.vault_id, collect_certificate_hashes([intent]))
    shown = {each["intent"]: each for each in changes}
    changes = [*changes, *(each for each in dealings if each != shown.get(each["intent"]))]
    return {
        **serialize_documents(request),
        **({"signed_request": request.signed_request} if request.signed_request else {}),
        **({"note": seal_note(request)} if request.note_details and request.state in OPEN_STATES else {}),
        "certificates": [to_base64(certificate) for certificate in chain],
        "decrees": changes,
    }


def _has_gap(chain: Iterable[bytes], verified: VerifiedHistory) -> bool:
    """Return whether a certificate's predecessor is neither in the chain nor verified."""
    certificates = list(map(parse_certificate, chain))
    known = {"", *verified.sets, *(each.hash().hex() for each in certificates)}
    return any(each.statement.context.previous_certificate_hash.hex() not in known for each in certificates)


def measure_change(change: Mapping[str, Any]) -> int:
    """Estimate the size of a serialized change in bytes, counting only the parts that can be large."""
    return sum(map(len, change.values())) + sum(map(len, change.get("named", ())))


def history_verified_with(request: TssRequest) -> VerifiedHistory:
    """Return the history that a node has verified once it has verified the request."""
    return VerifiedHistory(
        frozenset(collect_certificate_hashes([parse_intent(request.intent)])), request.created_at
    )


def collect_certificate_hashes(intents: Iterable[Intent]) -> set[str]:
    """Return the certificate hashes of all share sets that these intents name."""
    hashes = set()
    for intent in intents:
        references = (intent.source, intent.target, *intent.retires, *(intent.history or HistoryLink()).sets)
        hashes |= {reference.certificate_hash.hex() for reference in references if reference}
        hashes |= {intent.remaining_recovery.hex()} if intent.remaining_recovery else set()
    return hashes


def load_set_proofs(
    vault_id: uuid.UUID, tips: Collection[str], verified: Collection[str], limit: int
) -> tuple[tuple[bytes, ...], list[dict[str, Any]]]:
    """Return the certificates and the entries that prove the share sets whose hashes are in `tips`.

    If the chains have more than `limit` certificates, only the sets without an entry get their chain.
    """
    if len(chain := load_certificate_chain(tips, verified, limit + 1)) <= limit:
        return chain, []
    rows = HistoryEntry.objects.filter(vault=vault_id, set_hash__in={*tips} - {*verified, ""})
    proved = set(rows.values_list("set_hash", flat=True))
    return load_certificate_chain(tips, {*verified, *proved}), load_dealings(vault_id, proved)


def load_certificate_chain(
    tips: Collection[str], verified: Collection[str] = (), limit: int = 2**31
) -> tuple[bytes, ...]:
    """Return the encoded certificates that lead to the certificate hashes in `tips`, oldest first.

    Each chain starts at the KeyGen, or after a share set whose hash is in `verified`. The search goes
    backwards, and ends after `limit` certificates.
    """
    # The share set of a KeyGen has "" as its previous hash.
    known = {*verified, ""}
    missing = set(tips) - known
    if not missing:
        return ()
    placeholders = {"tips": ", ".join(["%s"] * len(missing)), "proved": ", ".join(["%s"] * len(known))}
    rows = ShareSet.objects.raw(_CERTIFICATE_CHAIN.format(**placeholders), [*missing, *known, limit])
    return tuple(bytes(share_set.certificate) for share_set in rows)


def to_base64(data: bytes) -> str:
    """Encode standard Base64. For the megabytes of an ECDSA batch, msgspec is much faster than `base64`."""
    text: str = msgspec.to_builtins(data)
    return text


def from_base64(text: str) -> bytes:
    """Decode strict Base64. Raises ItemRefused."""
    try:
        return msgspec.convert(text, bytes)
    except msgspec.ValidationError, UnicodeEncodeError:
        raise ItemRefused("malformed", "the value is not valid Base64") from None


def is_in_place_recovery(intent: Intent) -> bool:
    """Return whether the intent is a Recovery of the existing Main group, which stays the Main group."""
    return intent.type == RequestType.RECOVERY and bool(intent.target.certificate_hash)


def serialize_documents(request: TssRequest) -> dict[str, Any]:
    """Return the request's canonical documents, and the decisions in the order of their arrival."""
    rows = sorted(get_approvals(request), key=lambda row: (row.received_at, row.pk or 0))
    return {
        "intent": request.intent,
        "manifest": request.manifest,
        "source_manifest": request.source_manifest,
        "policy": request.policy,
        "new_policy": request.new_policy,
        "decisions": [row.signed for row in rows],
    }

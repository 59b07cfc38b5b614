"""Cached parsing of a request's signed documents, and the ceremony contexts derived from them.

The coordinator parses the same bytes as the nodes. Parsing verifies every holder card, so the results are
cached. That is safe because the texts never change after a request is created.
"""

from collections.abc import Iterable, Mapping
from functools import lru_cache

from mpc.certificate import Certificate, Statement
from mpc.dealing_rules import Source
from mpc.session import SessionContext
from mpc.signing import SigningContext
from tss.models import Ceremony, ShareSet, TssRequest
from wire import ceremony_context
from wire.fields import WireError
from wire.holder_card import HolderCard
from wire.intent import Intent
from wire.manifest import Manifest
from wire.required_approvals import Vote, votes
from wire.vault_policy import VaultPolicy
from wire.vote_checks import holder_cards


@lru_cache(maxsize=512)
def manifest_of(text: str) -> Manifest:
    """Parse a canonical manifest. Raises CanonicalError or WireError."""
    return Manifest.parse(text.encode())


@lru_cache(maxsize=512)
def intent_of(text: str) -> Intent:
    """Parse a canonical intent. Raises CanonicalError or WireError."""
    return Intent.parse(text.encode())


@lru_cache(maxsize=512)
def policy_of(text: str) -> VaultPolicy:
    """Parse a canonical policy. Raises CanonicalError or WireError."""
    return VaultPolicy.parse(text.encode())


def votes_of(request: TssRequest) -> tuple[Vote, ...]:
    """Return the votes that the request must win. Raises CanonicalError or WireError."""
    return _votes(request.intent, request.manifest, request.policy)


@lru_cache(maxsize=512)
def _votes(intent: str, manifest: str, policy: str) -> tuple[Vote, ...]:
    return votes(intent_of(intent), manifest_of(manifest), policy_of(policy))


def cards_of(request: TssRequest) -> Mapping[str, HolderCard]:
    """Return the card of every holder that may vote, by node id. Raises CanonicalError or WireError."""
    return _cards(request.manifest, request.source_manifest)


@lru_cache(maxsize=512)
def _cards(manifest: str, source_manifest: str) -> Mapping[str, HolderCard]:
    return holder_cards(manifest_of(manifest), manifest_of(source_manifest) if source_manifest else None)


@lru_cache(maxsize=512)
def need_passkey(manifest: str, source_manifest: str) -> frozenset[str]:
    """Return the node ids in these manifests whose approval also needs a passkey signature (R7).

    Raises CanonicalError or WireError.
    """
    cards = _cards(manifest, source_manifest)
    return frozenset(node_id for node_id, card in cards.items() if card.needs_passkey)


def any_context_of(ceremony: Ceremony) -> SessionContext | SigningContext:
    """Return the participants and session id of a dealing or signing ceremony. Raises like `context_of`."""
    return context_of(ceremony) if ceremony.changes_shares else signing_context_of(ceremony)


def signing_context_of(ceremony: Ceremony) -> SigningContext:
    """Return the context of a signing ceremony. Raises like `context_of`."""
    return signing_context(ceremony.request, ceremony.session_attempt, tuple(ceremony.dealers))


def signing_context(request: TssRequest, attempt: int, signers: tuple[str, ...]) -> SigningContext:
    """Return the context of a signing attempt by the nodes in `signers`. Raises like `context_of`."""
    return _signing_context(request.intent, request.source_manifest, attempt, signers)


def context_of(ceremony: Ceremony) -> SessionContext:
    """Return the context of a ceremony that creates shares.

    It is derived from the database rows alone, so a restarted worker gets the same context (R20). Raises
    CanonicalError, WireError or InvalidParameters if the rows are corrupt.
    """
    return session_context(ceremony.request, ceremony.attempt, tuple(ceremony.dealers))


def session_context(request: TssRequest, attempt: int, dealers: tuple[str, ...]) -> SessionContext:
    """Return the context of a dealing attempt by the nodes in `dealers`. Raises like `context_of`."""
    return _context(request.intent, request.manifest, request.source_manifest, attempt, dealers)


def source_statement(ceremony: Ceremony) -> Statement | None:
    """Return the statement in the source set's certificate, or None for a KeyGen.

    Raises like `source_certificate`.
    """
    certificate = source_certificate(ceremony.request)
    return certificate.statement if certificate else None


def start_of(ceremony: Ceremony) -> Source:
    """Return the public data from which the ceremony's dealing starts. Raises like `source_certificate`."""
    return ceremony_context.dealing_source(
        intent_of(ceremony.request.intent), source_certificate(ceremony.request)
    )


def source_certificate(request: TssRequest) -> Certificate | None:
    """Return the certificate of the request's source share set, or None for a KeyGen.

    Raises ShareSet.DoesNotExist, or WireError or EncodingError if the row is corrupt.
    """
    intent = intent_of(request.intent)
    return stored_certificate(intent.source.certificate_hash.hex()) if intent.source else None


@lru_cache(maxsize=512)
def certificate_in(encoded: bytes) -> Certificate:
    """Parse a certificate. Raises EncodingError."""
    return Certificate.parse(encoded)


@lru_cache(maxsize=512)
def stored_certificate(certificate_hash: str) -> Certificate:
    """Load the certificate with this hex hash. The hash fixes the content, so the result is cached.

    Raises ShareSet.DoesNotExist, or WireError or EncodingError if the row is corrupt.
    """
    encoded = ShareSet.objects.values_list("certificate", flat=True).get(certificate_hash=certificate_hash)
    certificate = certificate_in(bytes(encoded))
    if certificate.hash().hex() != certificate_hash:
        raise WireError("certificate", "is not the one with this hash")
    return certificate


def names_of(ceremony: Ceremony) -> dict[int, str]:
    """Return the display names of the ceremony's participants, by index."""
    return dict(ceremony.members.values_list("index", "name"))


def node_ids(ceremony: Ceremony, indices: Iterable[int]) -> list[str]:
    """Return the node ids of the participants with these 1-based indices, in index order."""
    sorted_indices = sorted(indices)
    if not sorted_indices:
        return []
    rows = ceremony.members.filter(index__in=sorted_indices).order_by("index")
    return list(rows.values_list("node_id", flat=True))


@lru_cache(maxsize=512)
def _signing_context(
    intent: str, source_manifest: str, attempt: int, signers: tuple[str, ...]
) -> SigningContext:
    return ceremony_context.signing_context(intent_of(intent), manifest_of(source_manifest), attempt, signers)


@lru_cache(maxsize=512)
def _context(
    intent: str, manifest: str, source_manifest: str, attempt: int, dealers: tuple[str, ...]
) -> SessionContext:
    source = manifest_of(source_manifest) if source_manifest else None
    return ceremony_context.session_context(
        intent_of(intent), manifest_of(manifest), source, attempt, dealers
    )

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
from tss.archive import list_participants
from tss.errors import ItemRefused
from tss.models import Ceremony, ShareSet, TssRequest
from tss.outside_voters import load_roster, parse_asked
from vaults import policies
from wire.ceremonies import ceremony_context
from wire.codec.fields import WireError
from wire.holders.holder_card import HolderCard
from wire.holders.manifest import Manifest
from wire.intents.intent import Intent
from wire.policy.required_approvals import OUTSIDE, RequiredVote, outside_approvals_needed, required_votes
from wire.votes.outside_votes import OutsideVoters
from wire.votes.vote_checks import holder_cards

_NOBODY = OutsideVoters({}, {})


@lru_cache(maxsize=512)
def parse_manifest(text: str) -> Manifest:
    """Parse a canonical manifest. Raises CanonicalError or WireError."""
    return Manifest.parse(text.encode())


@lru_cache(maxsize=512)
def parse_intent(text: str) -> Intent:
    """Parse a canonical intent. Raises CanonicalError or WireError."""
    return Intent.parse(text.encode())


parse_policy = policies.parse_policy


def get_required_votes(request: TssRequest) -> tuple[RequiredVote, ...]:
    """Return the votes that the request must win. Raises CanonicalError or WireError."""
    return _compute_votes(request.intent, request.manifest, request.policy, request.outside_voters)


@lru_cache(maxsize=512)
def _compute_votes(intent: str, manifest: str, policy: str, outside: str) -> tuple[RequiredVote, ...]:
    votes = required_votes(parse_intent(intent), parse_manifest(manifest), parse_policy(policy))
    if not outside:
        return votes
    needed = outside_approvals_needed(parse_intent(intent), parse_policy(policy))
    return (*votes, RequiredVote(OUTSIDE, tuple(parse_asked(outside).people), needed))


def get_outside_voters(request: TssRequest) -> OutsideVoters:
    """Return the Main holders and listed approvers whom a payment has asked (R42). Other requests ask none.

    Raises CanonicalError or WireError.
    """
    if not request.outside_voters:
        return _NOBODY
    return _collect_outside_voters(request.manifest, request.policy, request.outside_voters)


@lru_cache(maxsize=512)
def _collect_outside_voters(manifest: str, policy: str, outside: str) -> OutsideVoters:
    asked = parse_asked(outside)
    voters = OutsideVoters.of(parse_policy(policy), parse_manifest(manifest), load_roster(asked.main_set))
    return OutsideVoters(
        {node_id: card for node_id, card in voters.holders.items() if node_id in asked.people},
        {id: approver for id, approver in voters.approvers.items() if id in asked.people},
    )


def get_holder_cards(request: TssRequest) -> Mapping[str, HolderCard]:
    """Return the card of every holder that may vote, by node id. Raises CanonicalError or WireError."""
    cards = _collect_cards(request.manifest, request.source_manifest)
    return {**cards, **get_outside_voters(request).holders} if request.outside_voters else cards


@lru_cache(maxsize=512)
def _collect_cards(manifest: str, source_manifest: str) -> Mapping[str, HolderCard]:
    return holder_cards(
        parse_manifest(manifest), parse_manifest(source_manifest) if source_manifest else None
    )


def get_ceremony_context(ceremony: Ceremony) -> SessionContext | SigningContext:
    """Return the context of a dealing or signing ceremony. Raises like `get_dealing_context`."""
    return get_dealing_context(ceremony) if ceremony.changes_shares else get_signing_context(ceremony)


def get_signing_context(ceremony: Ceremony) -> SigningContext:
    """Return the context of a signing ceremony. Raises like `get_dealing_context`."""
    return build_signing_context(ceremony.request, ceremony.session_attempt, tuple(ceremony.dealers))


def build_signing_context(request: TssRequest, attempt: int, signers: tuple[str, ...]) -> SigningContext:
    """Return the context of a signing attempt by the nodes in `signers`.

    Raises like `get_dealing_context`.
    """
    return _cached_signing_context(request.intent, request.source_manifest, attempt, signers)


def get_dealing_context(ceremony: Ceremony) -> SessionContext:
    """Return the context of a ceremony that creates shares.

    It is derived from the database rows alone, so a restarted worker gets the same context (R20). Raises
    CanonicalError, WireError or InvalidParameters if the rows are corrupt.
    """
    return build_dealing_context(ceremony.request, ceremony.attempt, tuple(ceremony.dealers))


def build_dealing_context(request: TssRequest, attempt: int, dealers: tuple[str, ...]) -> SessionContext:
    """Return the context of a dealing attempt by the nodes in `dealers`.

    Raises like `get_dealing_context`.
    """
    return _cached_dealing_context(
        request.intent, request.manifest, request.source_manifest, attempt, dealers
    )


def load_source_statement(ceremony: Ceremony) -> Statement | None:
    """Return the statement in the source set's certificate, or None for a KeyGen.

    Raises like `load_source_certificate`.
    """
    certificate = load_source_certificate(ceremony.request)
    return certificate.statement if certificate else None


def load_dealing_source(ceremony: Ceremony) -> Source:
    """Return the public data from which the ceremony's dealing starts.

    Raises like `load_source_certificate`.
    """
    return ceremony_context.dealing_source(
        parse_intent(ceremony.request.intent), load_source_certificate(ceremony.request)
    )


def load_source_certificate(request: TssRequest) -> Certificate | None:
    """Return the certificate of the request's source share set, or None for a KeyGen.

    Raises ItemRefused, or WireError or EncodingError if the row is corrupt.
    """
    intent = parse_intent(request.intent)
    return load_certificate(intent.source.certificate_hash.hex()) if intent.source else None


@lru_cache(maxsize=512)
def parse_certificate(encoded: bytes) -> Certificate:
    """Parse a certificate. Raises EncodingError."""
    return Certificate.parse(encoded)


@lru_cache(maxsize=512)
def load_certificate(certificate_hash: str) -> Certificate:
    """Load the certificate with this hex hash. The hash fixes the content, so the result is cached.

    Raises ItemRefused, or WireError or EncodingError if the row is corrupt.
    """
    rows = ShareSet.objects.filter(certificate_hash=certificate_hash).values_list("certificate", flat=True)
    if not rows:
        # A restore keeps only one of two rival sets, while nodes may still send items that name the other.
        raise ItemRefused("unknown_share_set", f"no share set has the certificate hash {certificate_hash}")
    certificate = parse_certificate(bytes(rows[0]))
    if certificate.hash().hex() != certificate_hash:
        raise WireError("certificate", "does not match its hash")
    return certificate


def load_participant_names(ceremony: Ceremony) -> dict[int, str]:
    """Return the display names of the ceremony's participants, by index."""
    return {each.index: each.name for each in list_participants(ceremony)}


def load_participant_ids(ceremony: Ceremony, indices: Iterable[int]) -> list[str]:
    """Return the node ids of the participants with these 1-based indices, in index order."""
    sorted_indices = sorted(indices)
    if not sorted_indices:
        return []
    rows = ceremony.members.filter(index__in=sorted_indices).order_by("index")
    return list(rows.values_list("node_id", flat=True))


@lru_cache(maxsize=512)
def _cached_signing_context(
    intent: str, source_manifest: str, attempt: int, signers: tuple[str, ...]
) -> SigningContext:
    return ceremony_context.signing_context(
        parse_intent(intent), parse_manifest(source_manifest), attempt, signers
    )


@lru_cache(maxsize=512)
def _cached_dealing_context(
    intent: str, manifest: str, source_manifest: str, attempt: int, dealers: tuple[str, ...]
) -> SessionContext:
    source = parse_manifest(source_manifest) if source_manifest else None
    return ceremony_context.session_context(
        parse_intent(intent), parse_manifest(manifest), source, attempt, dealers
    )

"""Verification of a past request that a node uploads. The node's claim alone is never trusted.

The proof consists of the approvals that the intent requires and, if the request created shares, the
certificate that every participant signed (R9, R12, R25).
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from mpc.certificate import Certificate
from mpc.errors import MPCError
from mpc.succession import check_succession
from tss.builders.draft import build_group_reference
from tss.documents import parse_intent, parse_manifest
from tss.errors import ItemRefused
from tss.models import SignedBy
from tss.proofs import from_base64
from vaults.policies import parse_policy
from vaults.selectors import parse_id
from wire.ceremonies.ceremony_context import session_context
from wire.codec.canonical_json import Json
from wire.codec.fields import FieldReader, WireError
from wire.holders.holder_card import HolderCard
from wire.holders.manifest import Manifest
from wire.intents.erase_proof import is_proved
from wire.intents.intent import ERASE, Intent
from wire.policy.address_book import MAX_CONTRACTS
from wire.policy.required_approvals import required_votes
from wire.policy.vault_policy import VaultPolicy
from wire.votes.approval import APPROVE, NodeApproval
from wire.votes.passkey_approval import PasskeyApproval, is_passkey_approval
from wire.votes.vote_checks import complete_voters, holder_cards, verify_passkey_for_intent
from wire.votes.webauthn_assertion import PasskeyError

DOCUMENT_FIELDS = ("intent", "manifest", "source_manifest", "policy", "new_policy")
_MAX_TEXT = 1 << 20


@dataclass(frozen=True)
class HistoricRequest:
    """A successful past request that a node has uploaded, with its documents parsed.

    `texts` has the canonical JSON documents by column name. `approvals` has the valid approvals in wire form,
    by node id and `SignedBy` value. `certificate` is None unless the request created shares. `proof` is empty
    unless it is an Erase. `attachments` has the unverified texts of attachments that the node sent.
    """

    texts: Mapping[str, str]
    intent: Intent
    manifest: Manifest
    source_manifest: Manifest | None
    policy: VaultPolicy
    approvals: Mapping[tuple[str, str], Json]
    certificate: Certificate | None
    proof: bytes = b""
    attachments: tuple[str, ...] = ()

    @property
    def digest(self) -> str:
        return self.intent.digest().hex()

    @property
    def cards(self) -> dict[str, HolderCard]:
        """Return the card of every holder that could vote, by node id."""
        return holder_cards(self.manifest, self.source_manifest)


def parse_historic_request(value: Json) -> HistoricRequest:
    """Parse an uploaded request, and verify that its documents match the intent and that its votes were won.

    Raises ItemRefused, WireError or CanonicalError.
    """
    fields = FieldReader(value, "request")
    texts = {name: fields.text(name, max_length=_MAX_TEXT, empty=True) for name in DOCUMENT_FIELDS}
    decisions = fields.list("decisions")
    encoded = fields.text("certificate", max_length=_MAX_TEXT, empty=True)
    attachments = (
        fields.texts("attachments", max_length=1 + MAX_CONTRACTS) if fields.has("attachments") else ()
    )
    fields.end()
    intent, manifest = parse_intent(texts["intent"]), parse_manifest(texts["manifest"])
    groups = [group.group_id for group in (intent.source, intent.target) if group]
    if None in map(parse_id, (intent.vault_id, *groups)):
        raise ItemRefused("malformed", "the request has a vault id or group id that is not a UUID")
    source = parse_manifest(texts["source_manifest"]) if texts["source_manifest"] else None
    policy = parse_policy(texts["policy"])
    _check_documents_match(intent, manifest, source, policy, texts["new_policy"])
    if source is not None and not set(intent.eligible) <= set(source.node_ids):
        raise ItemRefused("bad_eligible", "the intent lists a voter who is not a holder of the source group")
    approvals = _collect_valid_approvals(decisions, intent, holder_cards(manifest, source))
    # Nodes store the proof of an Erase in the certificate field.
    proof = _parse_erase_proof(encoded, intent) if intent.type == ERASE else b""
    certificate = None if proof else _parse_final_certificate(encoded, intent)
    historic = HistoricRequest(
        texts, intent, manifest, source, policy, approvals, certificate, proof, attachments
    )
    by_node = {node_id for node_id, kind in approvals if kind == SignedBy.NODE}
    by_passkey = {node_id for node_id, kind in approvals if kind == SignedBy.PASSKEY}
    approved = complete_voters(historic.cards, by_node, by_passkey)
    if not all(vote.is_won(approved) for vote in required_votes(intent, manifest, policy)):
        raise ItemRefused("missing_approval", "the uploaded request does not have enough valid approvals")
    return historic


def check_certificate(historic: HistoricRequest, source: Certificate | None) -> None:
    """Raise ItemRefused unless the request's certificate is valid, belongs to it and follows `source`.

    `source` is the certificate of the source share set, taken from the database.
    """
    certificate = historic.certificate
    if certificate is None:
        return
    context = certificate.statement.context
    ids = {each.index: each.node_id for each in context.participants}
    dealers = [ids[dealer.index] for dealer in context.dealers] if historic.source_manifest else []
    try:
        expected = session_context(
            historic.intent, historic.manifest, historic.source_manifest, context.attempt, dealers
        )
        if context != expected:
            raise ItemRefused("foreign_certificate", "the certificate does not belong to this request")
        certificate.verify()
        if source is not None:
            check_succession(certificate, source)
    except (MPCError, WireError) as error:
        raise ItemRefused("invalid_certificate", str(error)) from None


def _check_documents_match(
    intent: Intent, manifest: Manifest, source: Manifest | None, policy: VaultPolicy, new_policy: str
) -> None:
    """Raise ItemRefused unless each document is the one that the intent names."""
    named = [(manifest, intent.target)]
    if source is not None and intent.source is not None:
        named.append((source, intent.source))
    same = (source is None) == (intent.source is None) and all(
        build_group_reference(roster, group.certificate_hash) == group
        and (roster.organisation_id, roster.vault_id) == (intent.organisation_id, intent.vault_id)
        for roster, group in named
    )
    same = same and (policy.hash(), policy.vault_id) == (intent.policy_hash, intent.vault_id)
    if bool(new_policy) != bool(intent.new_policy_hash):
        same = False
    elif new_policy:
        changed = parse_policy(new_policy)
        followed = (changed.hash(), changed.vault_id, changed.predecessor)
        same = same and followed == (intent.new_policy_hash, intent.vault_id, intent.policy_hash)
    if not same:
        raise ItemRefused("documents_mismatch", "the documents do not match the intent")


def _parse_erase_proof(encoded: str, intent: Intent) -> bytes:
    proof = from_base64(encoded)
    if not is_proved(intent, proof):
        raise ItemRefused("bad_key_proof", "the proof of the Erase request is missing or invalid")
    return proof


def _parse_final_certificate(encoded: str, intent: Intent) -> Certificate | None:
    if bool(encoded) != intent.makes_shares:
        raise ItemRefused(
            "no_certificate",
            "a request must have a certificate if it creates shares, and must have none otherwise",
        )
    if not encoded:
        return None
    try:
        return Certificate.parse(from_base64(encoded))
    except MPCError as error:
        raise ItemRefused("invalid_certificate", str(error)) from None


def _collect_valid_approvals(
    decisions: Iterable[Json], intent: Intent, cards: Mapping[str, HolderCard]
) -> dict[tuple[str, str], Json]:
    """Return the valid approvals by node id and `SignedBy` value. Invalid decisions are ignored."""
    approvals: dict[tuple[str, str], Json] = {}
    for item in decisions:
        try:
            if is_passkey_approval(item):
                vote = PasskeyApproval.from_json(item)
                verify_passkey_for_intent(vote, intent, intent.digest(), cards)
                kind, decision = SignedBy.PASSKEY, vote.decision
                node_id = vote.node_id
            else:
                approval = NodeApproval.from_json(item)
                if not _is_valid_approval(approval, intent, cards):
                    continue
                kind, decision, node_id = SignedBy.NODE, approval.decision, approval.node_id
        except (WireError, PasskeyError):
            continue
        if decision == APPROVE:
            approvals[node_id, str(kind)] = item
    return approvals


def _is_valid_approval(approval: NodeApproval, intent: Intent, cards: Mapping[str, HolderCard]) -> bool:
    card = cards.get(approval.node_id)
    return (
        card is not None
        and approval.digest == intent.digest()
        and intent.not_before <= approval.time <= intent.expires
        and approval.verify(card.signing_key)
    )

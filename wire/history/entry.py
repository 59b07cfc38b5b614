"""A completed request with everything that proves it, and its verification, which needs no state (R38).

Nodes and the coordinator's restore verify with the same function. They do not repeat the checks of the
request's type and of its moment: an honest holder made those before it gave its share proof.
"""

from base64 import b64decode, b64encode
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass

from mpc.certificate import Certificate
from mpc.errors import MPCError
from mpc.succession import check_succession
from wire.ceremonies.ceremony_context import session_context
from wire.codec.canonical_json import Json
from wire.codec.fields import FieldReader, WireError
from wire.history import proofs
from wire.history.state import Entry
from wire.holders.holder_card import HolderCard
from wire.holders.manifest import MAX_PARTICIPANTS, Manifest
from wire.intents.erase_proof import is_proved
from wire.intents.intent import ERASE, MAX_NAMED_SETS, SIGN, ExpectedKey, GroupReference, Intent
from wire.policy.required_approvals import required_votes
from wire.policy.vault_policy import VaultPolicy
from wire.votes.approval import APPROVE, NodeApproval
from wire.votes.passkey_approval import PasskeyApproval, is_passkey_approval
from wire.votes.vote_checks import complete_voters, holder_cards, verify_passkey_for_intent
from wire.votes.webauthn_assertion import PasskeyError

DOCUMENT_FIELDS = ("intent", "manifest", "source_manifest", "policy", "new_policy")
_MAX_TEXT = 1 << 20


class EntryError(WireError):
    """A completed request that does not prove what it claims. `code` is stable."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__("entry", message)
        self.code = code


@dataclass(frozen=True)
class CompletedRequest:
    """A verified completed request. Only one with `intent.history` has share proofs, and so authority.

    `texts` has the canonical documents by field name, and `approvals` the valid approvals. `certificate` is
    None unless the request created shares, and `key_proof` is empty unless it is an Erase. `named` has the
    certificates of the sets in `proofs.list_named_sets`, by hash.
    """

    texts: Mapping[str, str]
    intent: Intent
    manifest: Manifest
    source_manifest: Manifest | None
    policy: VaultPolicy
    new_policy: VaultPolicy | None
    approvals: tuple[NodeApproval | PasskeyApproval, ...]
    certificate: Certificate | None
    key_proof: bytes
    named: Mapping[bytes, Certificate]
    share_proofs: tuple[bytes, ...]

    @property
    def digest(self) -> str:
        return self.intent.digest().hex()

    @property
    def entry_id(self) -> str:
        """Return `Entry.id` in hex. A request that is not proved is always named by its digest."""
        return self.entry.id.hex() if self.intent.history else self.digest

    @property
    def cards(self) -> dict[str, HolderCard]:
        """Return the card of every holder that could vote, by node id."""
        return holder_cards(self.manifest, self.source_manifest)

    @property
    def approvers(self) -> frozenset[str]:
        by_node = {each.node_id for each in self.approvals if isinstance(each, NodeApproval)}
        by_passkey = {each.node_id for each in self.approvals if isinstance(each, PasskeyApproval)}
        return complete_voters(self.cards, by_node, by_passkey)

    @property
    def entry(self) -> Entry:
        set_hash = self.certificate.hash() if self.certificate else b""
        return Entry(self.intent, set_hash, self.new_policy or self.policy)

    def to_json(self) -> dict[str, Json]:
        """Return the wire form, without anything that did not count."""
        final = self.certificate.encode() if self.certificate else self.key_proof
        result: dict[str, Json] = {
            **self.texts,
            "decisions": [each.to_json() for each in self.approvals],
            "certificate": b64encode(final).decode(),
        }
        lists = {"named": [each.encode() for each in self.named.values()], "proofs": self.share_proofs}
        return result | {name: [b64encode(x).decode() for x in each] for name, each in lists.items() if each}


def verify_completed(fields: FieldReader) -> CompletedRequest:
    """Read a completed request, and verify its documents, votes, certificate and share proofs.

    The caller must compare its vault and root keys with its own, and the certificate of a first key with
    the trust anchor. Raises EntryError, WireError or CanonicalError.
    """
    texts = {name: fields.text(name, max_length=_MAX_TEXT, empty=True) for name in DOCUMENT_FIELDS}
    intent, manifest = Intent.parse(texts["intent"].encode()), Manifest.parse(texts["manifest"].encode())
    source = Manifest.parse(texts["source_manifest"].encode()) if texts["source_manifest"] else None
    policy = VaultPolicy.parse(texts["policy"].encode())
    new_policy = VaultPolicy.parse(texts["new_policy"].encode()) if texts["new_policy"] else None
    _check_documents(intent, manifest, source, policy, new_policy)
    decisions, final = fields.list("decisions"), _decode(fields.take("certificate"))
    offered = _decode_list(fields, "named", 1 + MAX_NAMED_SETS)
    share_proofs, proof_count = _decode_list(fields, "proofs", 2 * MAX_PARTICIPANTS), 0
    if intent.type == ERASE and not is_proved(intent, final):
        raise EntryError("bad_key_proof", "the proof of the Erase request is missing or invalid")
    if intent.type != ERASE and bool(final) != intent.makes_shares:
        raise EntryError("no_certificate", "exactly the requests that create shares must have a certificate")
    try:
        named = _verify_named(intent, source, offered)
        deciding = named.get(intent.source.certificate_hash) if intent.source else None
        certificate = Certificate.parse(final) if intent.makes_shares else None
        if certificate is not None:
            _check_certificate(intent, manifest, source, certificate)
        if certificate is not None and deciding is not None:
            check_succession(certificate, deciding)
            if proofs.find_unproved_dealer(deciding.statement, certificate.statement, share_proofs):
                raise EntryError("bad_share_proof", "a dealer's proof of its share is missing or invalid")
            if index := proofs.find_unproved_receiver(certificate.statement, share_proofs):
                raise EntryError("bad_share_proof", f"holder {index} has not proved its new share")
            context = certificate.statement.context
            proof_count = len(context.dealers) + context.receivers
    except MPCError as error:
        raise EntryError("invalid_certificate", str(error)) from None
    completed = CompletedRequest(
        texts,
        intent,
        manifest,
        source,
        policy,
        new_policy,
        _collect_approvals(decisions, intent, manifest, holder_cards(manifest, source), named),
        certificate,
        final if intent.type == ERASE else b"",
        named,
        share_proofs[:proof_count],
    )
    if not all(vote.is_won(completed.approvers) for vote in required_votes(intent, manifest, policy)):
        raise EntryError("missing_approval", "the request does not have enough valid approvals")
    return completed


def _check_documents(
    intent: Intent, manifest: Manifest, source: Manifest | None, policy: VaultPolicy, new: VaultPolicy | None
) -> None:
    """Raise EntryError unless each document is the one that the intent names."""
    policies = (policy.hash(), new.hash() if new else b"", new.predecessor if new else policy.hash())
    if not (
        intent.type != SIGN
        and _is_named(manifest, intent.target, intent)
        and _is_named(source, intent.source, intent)
        and policies == (intent.policy_hash, intent.new_policy_hash, intent.policy_hash)
        and policy.vault_id == (new or policy).vault_id == intent.vault_id
    ):
        raise EntryError("documents_mismatch", "the documents do not match the intent")
    if source is not None and not set(intent.eligible) <= set(source.node_ids):
        raise EntryError("bad_eligible", "the intent lists a voter who is not a holder of the source group")


def _is_named(roster: Manifest | None, reference: GroupReference | None, intent: Intent) -> bool:
    if roster is None or reference is None:
        return roster is None and reference is None
    is_of_vault = (roster.organisation_id, roster.vault_id) == (intent.organisation_id, intent.vault_id)
    return is_of_vault and GroupReference.of(roster, reference.certificate_hash) == reference


def _verify_named(
    intent: Intent, roster: Manifest | None, offered: Iterable[bytes]
) -> dict[bytes, Certificate]:
    """Return the verified certificates that a proved request names. Raises EntryError or MPCError."""
    if intent.history is None or intent.source is None or roster is None:
        return {}
    by_hash, named = {each.hash(): each for each in map(Certificate.parse, offered)}, {}
    for reference in proofs.list_named_sets(intent):
        if (certificate := by_hash.get(reference.certificate_hash)) is None:
            raise EntryError("no_certificate", f"the certificate of group {reference.group_id} is missing")
        # Without this, the proofs could be for public shares that have nothing to do with the root key.
        certificate.verify()
        statement = certificate.statement
        if (ExpectedKey.of(statement), statement.context.epoch) != (intent.expected, reference.epoch):
            raise EntryError("foreign_certificate", "a named certificate has other keys or another epoch")
        named[reference.certificate_hash] = certificate
    context = named[intent.source.certificate_hash].statement.context
    if (context.manifest_hash, context.threshold) != (roster.hash(), roster.threshold):
        raise EntryError("documents_mismatch", "the source roster does not match its certificate")
    return named


def _check_certificate(
    intent: Intent, manifest: Manifest, source: Manifest | None, certificate: Certificate
) -> None:
    """Check that the certificate is valid and belongs to the request. Raises EntryError or MPCError."""
    context = certificate.statement.context
    dealers = [context.participants[each.index - 1].node_id for each in context.dealers] if source else []
    if context != session_context(intent, manifest, source, context.attempt, dealers):
        raise EntryError("foreign_certificate", "the certificate does not belong to this request")
    certificate.verify()


def _collect_approvals(
    decisions: Iterable[Json],
    intent: Intent,
    target: Manifest,
    cards: Mapping[str, HolderCard],
    named: Mapping[bytes, Certificate],
) -> tuple[NodeApproval | PasskeyApproval, ...]:
    """Return each holder's valid approvals, at most one of each kind. Invalid decisions are ignored."""
    valid: dict[tuple[str, bool], NodeApproval | PasskeyApproval] = {}
    for item in decisions:
        with suppress(WireError, PasskeyError):
            vote = (PasskeyApproval if is_passkey_approval(item) else NodeApproval).from_json(item)
            if isinstance(vote, PasskeyApproval):
                verify_passkey_for_intent(vote, intent, intent.digest(), cards)
            elif not (
                _is_signed(vote, intent, cards) and proofs.has_proofs(vote, intent, target, named.__getitem__)
            ):
                continue
            if vote.decision == APPROVE:
                valid[vote.node_id, isinstance(vote, PasskeyApproval)] = vote
    return tuple(valid.values())


def _is_signed(approval: NodeApproval, intent: Intent, cards: Mapping[str, HolderCard]) -> bool:
    card = cards.get(approval.node_id)
    is_in_time = intent.not_before <= approval.time <= intent.expires
    return bool(
        card and approval.digest == intent.digest() and is_in_time and approval.verify(card.signing_key)
    )


def _decode_list(fields: FieldReader, name: str, limit: int) -> tuple[bytes, ...]:
    return tuple(map(_decode, fields.list(name, max_length=limit))) if fields.has(name) else ()


def _decode(value: Json) -> bytes:
    if isinstance(value, str) and len(value) <= _MAX_TEXT:
        with suppress(ValueError):
            return b64decode(value, validate=True)
    raise EntryError("malformed", "a certificate or a proof is not valid Base64")

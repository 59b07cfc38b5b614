"""The facts from this node's store that the description of a request needs (`wire/summaries/`)."""

from collections.abc import Collection, Iterator
from dataclasses import replace

from mpc.certificate import Certificate
from signers.checks.governance.seen_policies import find_policy
from signers.coordinator.responses import HistoryDocuments, RequestDocuments
from signers.store.store import NodeStore
from signers.store.tables.anchors import holders_of
from signers.store.tables.requests import RequestRecord
from wire.holders.manifest import Manifest
from wire.intents.intent import POLICY_CHANGE, RECOVERY, ROLE_CHANGE, Intent
from wire.policy.attachments import AttachmentLoader
from wire.policy.vault_policy import VaultPolicy
from wire.summaries.documents import GroupQuorum, ParsedDocuments, VaultContext
from wire.trust_anchor import TrustAnchor


def parse_documents(
    documents: RequestDocuments | HistoryDocuments | RequestRecord,
    context: VaultContext,
    attachments: AttachmentLoader,
) -> ParsedDocuments:
    """Parse the JSON texts of a request, and check them against the hashes in the intent.

    Raises CanonicalError or WireError.
    """
    source, new_policy = documents.source_manifest, documents.new_policy
    parsed_documents = ParsedDocuments(
        Intent.parse(documents.intent.encode()),
        Manifest.parse(documents.manifest.encode()),
        Manifest.parse(source.encode()) if source else None,
        VaultPolicy.parse(documents.policy.encode()).with_attachments(attachments),
        VaultPolicy.parse(new_policy.encode()).with_attachments(attachments) if new_policy else None,
        context,
    )
    parsed_documents.check_hashes()
    return parsed_documents


def load_context(store: NodeStore, intent: Intent) -> VaultContext:
    """Return what only the store can tell about a request: a freeze that it lifts, or other quorums."""
    return replace(_load_for_type(store, intent), earlier_policy=_load_earlier_policy(store, intent))


def _load_earlier_policy(store: NodeStore, intent: Intent) -> VaultPolicy | None:
    """Return a policy that a settlement overrules, if possible one that this node's holder has decided on.

    The policy that the node enforces would not do, because the coordinator chooses which side arrives first.
    A switch has no sides, and overrules that policy.
    """
    if anchor := _find_other_policy_anchor(store, intent):
        return find_policy(store, anchor)
    entries = store.history.get([each.hex() for each in intent.history.settles] if intent.history else [])
    entries.sort(key=lambda each: store.requests.own_decision(each.digest, store.card().node_id) is None)
    policies = (store.attachments.parse_policy(each.new_policy or each.policy) for each in entries)
    return next((each for each in policies if each.hash() != intent.policy_hash), None)


def _find_other_policy_anchor(store: NodeStore, intent: Intent) -> TrustAnchor | None:
    """Return the vault's anchor if the request is a switch that keeps another policy than the anchor's."""
    anchor = store.anchors.unauthenticated(intent.vault_id) if intent.is_switch else None
    is_other = anchor and anchor.policy_hash not in (intent.policy_hash, intent.new_policy_hash)
    return anchor if is_other else None


def _load_for_type(store: NodeStore, intent: Intent) -> VaultContext:
    if intent.type == POLICY_CHANGE:
        freezes = store.freezes.active(intent.vault_id)
        lifts_freeze = any(freeze.is_lifted_by(intent) for freeze in freezes)
        lifts_freeze |= bool(intent.lifts) and store.history.has(intent.digest().hex())
        anchor = store.anchors.unauthenticated(intent.vault_id) if intent.is_switch else None
        return VaultContext(
            lifts_freeze=lifts_freeze,
            recovery=tuple(_load_recovery(store, intent.vault_id)),
            is_policy_unknown=bool(_find_other_policy_anchor(store, intent)),
            known_main_id=anchor.main_group_id if anchor else "",
        )
    if intent.type == RECOVERY and intent.retires:
        return _load_old_main(store, intent.retires[0].group_id)
    if intent.type == ROLE_CHANGE:
        anchor = store.anchors.unauthenticated(intent.vault_id)
        return _load_old_main(store, anchor.main_group_id) if anchor else VaultContext()
    return VaultContext()


def _load_old_main(store: NodeStore, group_id: str) -> VaultContext:
    """Return the quorum and the holders of a group's newest share set, if this node knows one."""
    if not (certificate := store.anchors.newest_certificate(group_id)):
        return VaultContext()
    return VaultContext(_count_voters(store, certificate), old_main_holders=tuple(holders_of(certificate)))


def _load_recovery(store: NodeStore, vault_id: str) -> Iterator[GroupQuorum]:
    """Yield the quorum of each Recovery group that is in use, without its replaced nodes."""
    for group_id in store.anchors.groups(vault_id):
        newest = store.anchors.newest_certificate(group_id)
        is_live = not store.anchors.is_out_of_use(vault_id, group_id)
        if newest and is_live and newest.statement.context.role == "recovery":
            yield _count_voters(store, newest, store.anchors.revoked(vault_id))


def _count_voters(store: NodeStore, certificate: Certificate, revoked: Collection[str] = ()) -> GroupQuorum:
    # Certificates do not say who is a service signer. A holder without a known card counts as a person.
    cards = [store.cards.newest(node_id) for node_id in holders_of(certificate) if node_id not in revoked]
    services = sum(card is not None and card.kind == "service" for card in cards)
    return GroupQuorum(certificate.statement.context.threshold, len(cards), services)

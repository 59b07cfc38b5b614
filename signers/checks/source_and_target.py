"""Checks of a request's source and target share sets against the trust anchor and this node's store."""

from mpc.certificate import Certificate
from signers.checks import certificate_chain, erase_checks, former_main_group, type_rules
from signers.checks.certificate_chain import CertificateVerifier
from signers.checks.governance_changes import VaultChanges
from signers.checks.intent_checks import check_policy_is_current
from signers.checks.roster import TrustedPeers
from signers.coordinator.responses import RequestDocuments
from signers.errors import RefusalError
from signers.store.engine.encryption import DataKey
from signers.store.store import NodeStore
from signers.store.tables.anchors import AnchorStore, NewestSet
from signers.store.tables.shares import ACTIVATED, FINAL
from signers.store.tables.waiting_keys import import_name
from wire.holders.manifest import Manifest
from wire.intents.intent import ERASE, GroupReference, Intent, RetiredSets


def check_no_key_yet(store: NodeStore, data_key: DataKey, intent: Intent) -> None:
    """Refuse a KeyGen or an Import if this node already knows a key of the group or of the vault (R26)."""
    for share in store.shares.of_group(intent.target.group_id):
        if share.state in (ACTIVATED, FINAL):
            raise RefusalError(
                "group_has_key", "this node has already activated shares of this group: create a new group"
            )
    if store.anchors.get(intent.vault_id, data_key) is not None:
        raise RefusalError(
            "vault_has_key", "this vault already has a root key, according to this node's trust anchor"
        )


def check_importer_has_keys(store: NodeStore, own_id: str, intent: Intent) -> None:
    """Refuse an Import with this node as importer unless its operator loaded exactly these keys."""
    if intent.importer is None or intent.importer.node_id != own_id:
        return
    if store.private_keys.get(import_name(intent.vault_id, intent.expected)) is None:
        raise RefusalError(
            "no_private_key",
            "this node does not have the private keys that the request imports: run `import bring` on the"
            " node, and use its output in the request",
        )


def verify_share_sets(
    store: NodeStore,
    peers: TrustedPeers,
    intent: Intent,
    source: GroupReference,
    documents: RequestDocuments,
    manifest: Manifest,
    source_manifest: Manifest,
) -> Certificate:
    """Verify the source and target share sets back to the trust anchor, and return the source's certificate.

    Both sets must be the newest of their groups, and the request's type must allow this source and this
    target. Certificates that are verified on the way are stored. Raises RefusalError.
    """
    anchors, vault_id, data_key = store.anchors, intent.vault_id, peers.data_key
    anchor = certificate_chain.require_anchor(anchors, intent, data_key).anchor
    offered = certificate_chain.parse_certificates(documents.certificates)
    verifier = CertificateVerifier(anchors, data_key, anchor, offered)
    check_policy_is_current(intent, anchor.policy_hash)
    certificate = verifier.verify(source.certificate_hash, "source_not_certified")
    certificate_chain.check_source(source, source_manifest, certificate)
    anchors.trust(certificate, vault_id, data_key, group_id=source.group_id)
    target, target_certificate = intent.target, None
    if target.certificate_hash:
        target_certificate = verifier.verify(target.certificate_hash, "target_not_certified")
        if anchors.group_of(target.certificate_hash) not in ("", target.group_id):
            raise RefusalError("target_mismatch", "the request's target share set belongs to another group")
    certificate_chain.check_newest(anchors, vault_id, source, source.epoch, "source")
    if peers.own.node_id in source_manifest.node_ids:
        shown = VaultChanges(store, peers, verifier, documents.decrees)
        former_main_group.check_kept_for_signing(anchors, anchor, source, shown)
    target_epoch = target_certificate.statement.context.epoch if target_certificate else 0
    certificate_chain.check_newest(
        anchors, vault_id, target, target_epoch, "target", retired_too=intent.type == ERASE
    )
    type_rules.check_type_rules(intent, source, target_certificate, anchor, manifest)
    erase_checks.check_not_erased(store, intent)
    if intent.type == ERASE:
        erase_checks.check_not_promoted(store, intent, anchor)
        erase_checks.check_remaining_recovery(store, intent, verifier)
    for retired in intent.retires:
        _check_retired_is_newest(anchors, retired, verifier)
    return certificate


def _check_retired_is_newest(
    anchors: AnchorStore, retired: RetiredSets, verifier: CertificateVerifier
) -> None:
    """Check that a request retires the newest share set of a group, as far as this node can tell (R26).

    A node that knows no share set of the group has nothing to erase, so it accepts any.
    """
    newest = anchors.newest(retired.group_id)
    if newest is None or newest == NewestSet(retired.epoch, retired.certificate_hash):
        return
    context = verifier.verify(retired.certificate_hash, "bad_retires").statement.context
    known = anchors.group_of(retired.certificate_hash)
    if newest.epoch >= retired.epoch or context.epoch != retired.epoch or known not in ("", retired.group_id):
        raise RefusalError(
            "bad_retires",
            f"the request must retire the current shares of group {retired.group_id}, which have epoch"
            f" {newest.epoch}",
        )

"""Checks of a request's source and target share sets against the trust anchor and this node's store."""

from collections.abc import Collection

from mpc.certificate import Certificate
from signers.checks.governance.acceptances import raise_unless_waived
from signers.checks.history.proved_history import UNKNOWN_HISTORY, ProvedHistory
from signers.checks.history.switch import open_switch_checks
from signers.checks.holders.roster import TrustedPeers
from signers.checks.intent_checks import check_policy_is_current
from signers.checks.share_sets import certificate_chain, erase_checks, type_rules
from signers.checks.share_sets.certificate_chain import CertificateVerifier
from signers.checks.share_sets.lineage import may_replace
from signers.coordinator.responses import RequestDocuments
from signers.errors import RefusalError
from signers.store.engine.encryption import DataKey
from signers.store.store import NodeStore
from signers.store.tables.anchors import AnchorStore, NewestSet, moves_main
from signers.store.tables.group_ids import check_group_vault
from signers.store.tables.shares import ACTIVATED, FINAL
from signers.store.tables.waiting_keys import import_name
from wire.holders.manifest import Manifest, has_derived_id, is_bound_group_id
from wire.intents.intent import ERASE, RECOVERY, ROLE_CHANGE, GroupReference, Intent, RetiredSets
from wire.policy.vault_policy import VaultPolicy
from wire.trust_anchor import TrustAnchor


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
    history: ProvedHistory,
) -> Certificate:
    """Verify the source and target share sets back to the trust anchor, and return the source's certificate.

    Both sets must be the newest of their groups, and the request's type must allow this source and this
    target. Certificates that are verified on the way are stored. Raises RefusalError.
    """
    anchors, vault_id, data_key = store.anchors, intent.vault_id, peers.data_key
    anchor = certificate_chain.require_anchor(anchors, intent, data_key).anchor
    switch, hearsay = open_switch_checks(store, data_key, vault_id), set[bytes]()
    if switch and intent.makes_shares:
        # These sets supersede none, and may be filed under the wrong group.
        hearsay = switch.find_hearsay(history.list_entries(anchor))
    offered = certificate_chain.parse_certificates(documents.certificates)
    verifier = CertificateVerifier(anchors, data_key, anchor, offered)
    if switch and intent.is_switch:
        anchor = switch.check_request(anchor, intent, manifest, VaultPolicy.parse(documents.policy.encode()))
    check_policy_is_current(intent, anchor.policy_hash)
    certificate = verifier.verify(source.certificate_hash, "source_not_certified")
    certificate_chain.check_source(source, source_manifest, certificate)
    check_group_vault(store.database, vault_id, source.group_id)
    target, target_certificate = intent.target, None
    # A Recovery group's switch says that the target's shares are lost. `check_named_set` checks their set.
    is_rescue = intent.is_switch and intent.rule_type == RECOVERY
    if target.certificate_hash:
        target_certificate = verifier.verify(target.certificate_hash, "target_not_certified")
        if not is_rescue:
            _check_target_group(anchors, target, hearsay)
        _check_keeps_recovery_share(store, peers, intent, manifest, target_certificate)
    else:
        check_new_group_id(store, intent, manifest)
    _check_source_is_newest(anchors, intent, source, anchor, history, hearsay)
    if peers.own.node_id in source_manifest.node_ids:
        _check_not_former_main(store, anchor, source)
    if not is_rescue:
        _check_target_is_newest(anchors, intent, target_certificate, hearsay)
    type_rules.check_type_rules(intent, source, target_certificate, anchor, manifest)
    if intent.type == ROLE_CHANGE or moves_main(intent, anchor):
        _check_can_become_main(intent)
    # A switch names its target among its sets, which are checked below.
    if target_certificate and target.certificate_hash != source.certificate_hash and not intent.is_switch:
        _check_target_is_filed(store, peers, intent, source_manifest, target_certificate)
    for named in intent.history.sets if intent.history else ():
        if switch is None:
            raise RefusalError(UNKNOWN_HISTORY, "the vault has been proved from its first key")
        switch.check_named_set(intent, named, verifier)
    erase_checks.check_not_erased(store, intent)
    if intent.type == ERASE:
        _check_erase(store, intent, source, anchor, verifier, history)
    _check_retires(store, intent, anchor, verifier, hearsay)
    return certificate


def _check_target_group(anchors: AnchorStore, target: GroupReference, hearsay: Collection[bytes]) -> None:
    """Refuse a target set that this node has filed under another group."""
    if target.certificate_hash not in hearsay and anchors.group_of(target.certificate_hash) not in (
        "",
        target.group_id,
    ):
        raise RefusalError("target_mismatch", "the request's target share set belongs to another group")


def _check_source_is_newest(
    anchors: AnchorStore,
    intent: Intent,
    source: GroupReference,
    anchor: TrustAnchor,
    history: ProvedHistory,
    hearsay: Collection[bytes],
) -> None:
    """Refuse a source set that is outdated or retired, unless it has been reinstated."""
    try:
        certificate_chain.check_newest(
            anchors, intent.vault_id, source, source.epoch, "source", hearsay=hearsay
        )
    except RefusalError:
        if not history.reinstate(anchor, intent, source.named_set, has_ended=True):
            raise
    else:
        history.reinstate(anchor, intent, source.named_set, has_ended=False)


def _check_not_former_main(store: NodeStore, anchor: TrustAnchor, source: GroupReference) -> None:
    """Refuse to use a former Main group, unless a known change has kept it as a Signing group (R16)."""
    if source.role != "main" or source.group_id == anchor.main_group_id:
        return
    status = store.history.status(anchor.vault_id)
    is_usable = status is not None and source.certificate_hash.hex() in status.usable
    if not is_usable and not store.anchors.was_kept_for_signing(anchor.vault_id, source.group_id):
        raise RefusalError(
            "source_not_main",
            f"group {source.group_id} is no longer the Main group, and this node has seen no RoleChange"
            " request that keeps it as a Signing group: use another group",
        )


def _check_target_is_newest(
    anchors: AnchorStore, intent: Intent, certificate: Certificate | None, hearsay: Collection[bytes]
) -> None:
    """Refuse a target set that is outdated. `certificate` is None for a group that has no shares yet."""
    certificate_chain.check_newest(
        anchors,
        intent.vault_id,
        intent.target,
        certificate.statement.context.epoch if certificate else 0,
        "target",
        retired_too=intent.type == ERASE,
        hearsay=hearsay if certificate else (),
    )


def _check_target_is_filed(
    store: NodeStore, peers: TrustedPeers, intent: Intent, source_manifest: Manifest, certificate: Certificate
) -> None:
    """Refuse a target set of a proved vault that no entry has given to the target group."""
    # The target proves nothing, yet a Recovery takes its holders and threshold from this certificate.
    check_group_vault(store.database, intent.vault_id, intent.target.group_id)
    is_filed = store.anchors.group_of(certificate.hash(), intent.vault_id) == intent.target.group_id
    # A receiver has no authority, and has not downloaded the vault's entries if it is just joining.
    is_receiver = intent.makes_shares and peers.own.node_id not in source_manifest.node_ids
    if intent.history is not None and not is_filed and not is_receiver:
        raise RefusalError(
            "target_not_certified",
            "no entry shows that the target group has these shares. If this node's log names a past"
            " request that waits for `changes accept`, resolve that first",
        )


def _check_erase(
    store: NodeStore,
    intent: Intent,
    source: GroupReference,
    anchor: TrustAnchor,
    verifier: CertificateVerifier,
    history: ProvedHistory,
) -> None:
    """Refuse an Erase of shares that the vault may still need."""
    erase_checks.check_not_promoted(store, intent, anchor)
    erase_checks.check_erases_own_line(store, intent, verifier)
    erase_checks.check_remaining_recovery(store, intent, verifier)
    erase_checks.check_main_stays(store, intent, source, history.list_entries(anchor))


def _check_retires(
    store: NodeStore,
    intent: Intent,
    anchor: TrustAnchor,
    verifier: CertificateVerifier,
    hearsay: Collection[bytes],
) -> None:
    """Refuse a request that retires other sets than the newest ones, unless the holder has waived that."""
    try:
        for retired in intent.retires:
            _check_retired_is_newest(store.anchors, intent.vault_id, retired, verifier, hearsay)
    except RefusalError as refusal:
        if not moves_main(intent, anchor):
            raise
        # Dealers may know different sets of a lost Main group. In a proved history, its id is enough.
        raise_unless_waived(store, intent, refusal, "Only if those shares are lost")


def check_new_group_id(store: NodeStore, intent: Intent, manifest: Manifest) -> None:
    """Refuse an id that another group may have (R36).

    A first key can also use an id that an older release has chosen.
    """
    group_id = manifest.group_id
    is_derived = is_bound_group_id(intent.vault_id, group_id) and has_derived_id(manifest)
    if not is_derived and ((intent.source and intent.history) or store.anchors.is_reserved(group_id)):
        raise RefusalError(
            "target_mismatch", "the id of the new group is not derived from its vault, role and holders"
        )


def _check_keeps_recovery_share(
    store: NodeStore, peers: TrustedPeers, intent: Intent, manifest: Manifest, replaced: Certificate
) -> None:
    """Refuse a new share that would replace this node's share of another Recovery group with the same id."""
    is_receiver = intent.makes_shares and peers.own.node_id in manifest.node_ids
    for share in store.shares.final_of_group(manifest.group_id) if is_receiver else ():
        is_at_risk = not share.erase_at and share.epoch < manifest.epoch
        if is_at_risk and not may_replace(store, peers.data_key, replaced, share):
            raise RefusalError(
                "target_mismatch",
                "this node has a share of another Recovery group with this id: use a new node",
            )


def _check_can_become_main(intent: Intent) -> None:
    """Refuse a change of the Main group that the nodes, or a restored coordinator, would not apply (R16)."""
    if intent.target.role == "recovery":
        raise RefusalError("wrong_role", "a Recovery group cannot be promoted: use a Recovery request")


def _check_retired_is_newest(
    anchors: AnchorStore,
    vault_id: str,
    retired: RetiredSets,
    verifier: CertificateVerifier,
    hearsay: Collection[bytes],
) -> None:
    """Check that a request retires the newest share set of a group, as far as this node can tell (R26).

    A node that knows no share set of the group in this vault has nothing to erase, so it accepts any.
    """
    newest = anchors.newest(retired.group_id)
    if (
        newest is None
        or anchors.is_unfiled(newest.certificate_hash, vault_id)
        or newest.certificate_hash in hearsay
        or newest == NewestSet(retired.epoch, retired.certificate_hash)
    ):
        return
    context = verifier.verify(retired.certificate_hash, "bad_retires").statement.context
    known = "" if retired.certificate_hash in hearsay else anchors.group_of(retired.certificate_hash)
    if newest.epoch >= retired.epoch or context.epoch != retired.epoch or known not in ("", retired.group_id):
        raise RefusalError(
            "bad_retires",
            f"the request must retire the current shares of group {retired.group_id}, which have epoch"
            f" {newest.epoch}",
        )

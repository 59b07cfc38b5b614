"""Checks of who takes part in a request: this node's own role, and the holders who would receive shares."""

from collections.abc import Collection

from mpc.certificate import Certificate
from signers.checks.holders import roster
from signers.checks.holders.introduced_nodes import find_vouched_nodes, keep_proved
from signers.checks.holders.roster import TrustedPeers
from signers.checks.rules.local_policy import LocalPolicy
from signers.errors import RefusalError
from signers.store.engine.encryption import DataKey
from signers.store.store import NodeStore
from signers.store.tables.anchors import holders_of
from wire.holders.manifest import Manifest
from wire.intents.intent import ERASE, KEY_GEN_FROM_KEY_GROUP, RECOVERY, RESHARE, ROLE_CHANGE, Intent
from wire.policy.vault_policy import VaultPolicy


def check_is_affected(
    store: NodeStore, peers: TrustedPeers, intent: Intent, manifest: Manifest, source: Manifest | None
) -> None:
    """Refuse a request in which this node has no vote, unless its holder must be notified of it (R17).

    A Recovery or a RoleChange is reported to the holders of the Main group. A Reshare is reported to the
    group's old members, and an Erase to the holders of the erased group.
    """
    affected: Collection[str] = ()
    if intent.rule_type in (RECOVERY, ROLE_CHANGE):
        affected = _main_holders(store, peers.data_key, intent)
    elif intent.type == RESHARE and source is not None:
        affected = source.node_ids
    elif intent.type == ERASE:
        affected = manifest.node_ids
    if peers.own.node_id not in affected:
        raise RefusalError(
            "not_a_member",
            "this node is not involved in this request. To hold a share again, it must be named in a"
            " recovery or a holder change",
        )


def find_introduced(
    store: NodeStore,
    intent: Intent,
    manifest: Manifest,
    source: Manifest | None,
    certificate: Certificate | None,
    policy: LocalPolicy,
) -> Collection[str]:
    """Return the ids of the roster's nodes that other holders vouch for, if policy.toml allows that (R5)."""
    if not (source and certificate and intent.makes_shares and policy.allows_introductions(intent.vault_id)):
        return ()
    digest = intent.digest()
    # A node that this request replaces may be stolen, so its introductions do not count either.
    revoked = store.anchors.revoked(intent.vault_id) | {replaced.old for replaced in intent.replaces}
    proved = keep_proved(store.introductions.for_request(digest.hex()), certificate)
    return find_vouched_nodes(manifest, source, digest, proved, revoked)


def check_share_receivers(
    store: NodeStore,
    peers: TrustedPeers,
    intent: Intent,
    manifest: Manifest,
    source: Manifest | None,
    policy: VaultPolicy,
    introduced: Collection[str],
) -> None:
    """Run all roster checks on the holders who would receive shares, and store their cards.

    `introduced` holds the ids of the nodes that need no pin. Raises RefusalError.
    """
    if not intent.makes_shares:
        return  # Nobody receives a share, and the certificate chain determines who votes.
    roster.check_not_revoked(manifest, store.anchors.revoked(intent.vault_id))
    peers.check_all_pinned(manifest, introduced)
    peers.check_cards_are_current(manifest)
    roster.check_thresholds(manifest)
    roster.check_operators(intent, manifest, source)
    if intent.type in (KEY_GEN_FROM_KEY_GROUP, RESHARE):
        roster.check_overlap(intent, manifest, _main_holders(store, peers.data_key, intent))
    if intent.source is not None:
        own_groups = {share.group_id for share in store.shares.final_of_vault(intent.vault_id)}
        roster.check_shared_nodes(intent, policy, manifest, source, peers.own.node_id, own_groups)
    peers.remember_cards(manifest)


def _main_holders(store: NodeStore, data_key: DataKey, intent: Intent) -> set[str]:
    """Return the node ids of the Main group's holders, or an empty set if this node does not know them."""
    record = store.anchors.get(intent.vault_id, data_key)
    newest = store.anchors.newest(record.anchor.main_group_id) if record else None
    if newest is None:
        return set()
    certificate = store.anchors.certificate(newest.certificate_hash, data_key)
    return set(holders_of(certificate)) if certificate else set()

"""The effects of a vault's proved state on a node's tables: its anchor, share sets, freezes and erasures."""

from contextlib import suppress

from signers.checks.governance.acceptances import advise_acceptance
from signers.checks.history.removed_holders import record_removals
from signers.checks.history.switch import open_switch_checks
from signers.checks.payments.payment_memory import record_takeovers
from signers.errors import RefusalError
from signers.store.engine.encryption import DataKey
from signers.store.store import NodeStore
from signers.store.tables.anchors import holders_of, parse_certificate
from signers.store.tables.history import HistoryStatus
from signers.store.tables.notice_queue import EVENT, HolderNotice
from signers.store.tables.share_set_rules import ABANDONED
from wire.history.state import Entry, Side, VaultState, list_chain
from wire.intents import erase_proof
from wire.intents.intent import (
    CONVERTED,
    GOVERNANCE_TYPES,
    POLICY_CHANGE,
    RETIRED,
    Intent,
    NamedSet,
    RetiredSets,
)

_DROPPED = (
    "the settlement of a conflict has put your key share out of use, and new backups leave it out. Keep this"
    " node and its backups until the Main holders confirm that the group has completed a Refresh."
)
_UNNAMED = (
    "the vault's proved history does not name your key share, so you may have been removed or have missed a"
    " Refresh. Your node keeps the share. Ask the other holders. Only if they confirm that nobody needs it,"
    " delete this node and its backups, provided that it has no other shares."
)
_DISPUTED = (
    "the switch to a proved history names other key shares of group {} than your node knows, and nothing"
    " proves that anybody has them. Your node keeps the holders that it knows."
)
_REPLACED = (
    "your key share has been replaced, and your node will erase it. Keep this node and its backups until"
    " every new holder has told you that they have a backup of their new share, because your node may have"
    " the only proof that those shares are valid."
)


def enforce(store: NodeStore, data_key: DataKey, state: VaultState, side: Side) -> None:
    """Write one side of the state into the tables, in the caller's transaction.

    During a conflict this lifts no freeze and erases nothing, so the node can still change sides.
    """
    vault_id = side.chain[0].intent.vault_id
    before = store.history.status(vault_id) or HistoryStatus(vault_id, "", "", "", "")
    if not before.tip and not any(each.certificate for each in store.shares.of_vault(vault_id)):
        _forget_unproved_claims(store, data_key, side, vault_id)
    _mark_dropped_shares(store, state, side, vault_id)
    _write_groups(store, data_key, state, side, vault_id)
    _write_revocations(store, data_key, side, vault_id)
    record_removals(store, state, side)
    record_takeovers(store, (each.intent for each in (*side.erased, *side.chain)))
    if state.exported:
        store.anchors.mark_exported(vault_id, store.now())
    store.history.set_status(status := _build_status(state, side, before))
    if not state.conflict:
        _end_restrictions(store, state, side, bytes.fromhex(before.applied))
        _schedule_erasures(store, data_key, side, vault_id)
        _report_unnamed_shares(store, data_key, state, side.chain[0].intent)
    elif status.conflict != before.conflict:
        text = f"Vault {store.vault_names.label(vault_id)}: {describe_conflict(status)}."
        store.notices.add(HolderNotice(f"{EVENT} conflict {max(state.conflict).hex()}", text, store.now()))
        store.log("history_conflict", text)


def _forget_unproved_claims(store: NodeStore, data_key: DataKey, side: Side, vault_id: str) -> None:
    """Undo what former holders could have shown a joining node that knew nothing of a switch (R40)."""
    shown = (each for each, group_id in store.anchors.certified_sets(vault_id) if group_id not in side.sets)
    store.anchors.unfile(shown, vault_id, data_key)
    for node_id in store.anchors.revoked(vault_id):
        store.anchors.unrevoke(vault_id, node_id)
    store.freezes.forget_lifts(vault_id, after=0)


def _mark_dropped_shares(store: NodeStore, state: VaultState, side: Side, vault_id: str) -> None:
    # A dropped set may have a higher epoch than the live one, and must not pass for the group's newest.
    for share in (each for each in store.shares.of_vault(vault_id) if each.certificate and each.sealed):
        is_dropped = parse_certificate(share.certificate).hash() in side.dropped
        if is_dropped != (share.state == ABANDONED) and not (is_dropped and state.conflict):
            store.shares.set_dropped(share.session_id, is_dropped)
            if is_dropped:
                _notify(store, vault_id, f"dropped {share.session_id}", _DROPPED)


def _write_groups(store: NodeStore, data_key: DataKey, state: VaultState, side: Side, vault_id: str) -> None:
    """Write the policy, the Main group, each group's live set, and which groups are retired."""
    anchors = store.anchors
    for live in side.sets.values():
        # R36: the node does not use a group whose id it knows from another vault.
        with suppress(RefusalError):
            _file_set(store, data_key, state, side.chain[0].intent, live)
        if live.group_id not in side.retired:
            anchors.unretire(vault_id, live.group_id, live.epoch)
    anchors.set_governance(vault_id, side.governance, data_key)
    # A withheld Erase must not end a Recovery group long afterwards, when that group may be needed.
    for erase in (each.intent for each in side.erased if store.now() < erase_proof.valid_until(each.intent)):
        anchors.retire_group(vault_id, erase.target.group_id)
    for group_id in {each.group_id for each in side.chain[0].link.sets} - side.retired:
        anchors.record_former_main(vault_id, group_id, CONVERTED)


def _write_revocations(store: NodeStore, data_key: DataKey, side: Side, vault_id: str) -> None:
    for node_id in side.revoked:
        store.anchors.revoke(vault_id, node_id)
    for node_id in side.unrevoked | (side.revoked & _find_needed_voters(store, data_key, side)):
        store.anchors.unrevoke(vault_id, node_id)


def _build_status(state: VaultState, side: Side, before: HistoryStatus) -> HistoryStatus:
    usable = frozenset.intersection(*(each.usable for each in state.sides))
    return HistoryStatus(
        before.vault_id,
        tip=side.tip.hex(),
        applied=before.applied if state.conflict else side.tip.hex(),
        conflict=" ".join(sorted(each.hex() for each in state.conflict)),
        usable=" ".join(sorted(f"{policy.hex()}:{share_set.hex()}" for policy, share_set in usable)),
    )


def _notify(store: NodeStore, vault_id: str, key: str, text: str) -> bool:
    text = f"Vault {store.vault_names.label(vault_id)}: {text}"
    return store.notices.add(HolderNotice(f"{EVENT} {key}", text, store.now()))


def _report_unnamed_shares(store: NodeStore, data_key: DataKey, state: VaultState, root: Intent) -> None:
    """Tell a holder who may have slept through an unproved removal, which erases nothing (R28)."""
    if switch := open_switch_checks(store, data_key, root.vault_id):
        for share in switch.list_unnamed_shares(root, {each.set_hash for each in state.entries.values()}):
            if _notify(store, root.vault_id, f"unnamed {share.session_id}", _UNNAMED):
                store.log("unnamed_share", f"group {share.group_id}: {_UNNAMED}")


def describe_conflict(status: HistoryStatus) -> str:
    hashes = ", ".join(each[:16] for each in status.conflict.split()[:8])
    return (
        f"holders have approved changes that contradict each other ({hashes}), so the coordinator may be"
        " compromised. Until a policy change, role change or recovery settles the conflict, this node"
        " erases no share, and signs only if the sides have the same policy and agree on the signing shares."
        " Call the other holders"
    )


def _file_set(store: NodeStore, data_key: DataKey, state: VaultState, root: Intent, live: NamedSet) -> None:
    """Make a live set the newest of its group, whatever this node believed without proofs."""
    anchors = store.anchors
    proved = {entry.set_hash: entry.intent.target.group_id for entry in state.entries.values()}
    # Nothing has verified that the hash in a settlement's `keeps` belongs to this vault.
    is_verified = live.certificate_hash in proved or live in Entry(root).link.sets
    if not is_verified or (certificate := anchors.certificate(live.certificate_hash, data_key)) is None:
        # A settlement names this set, and the coordinator may withhold it from the holders of a losing one.
        anchors.retire(root.vault_id, [RetiredSets(live.group_id, live.epoch - 1, b"")])
        return
    # A switch can name any set of the vault under any group id.
    own_share = store.shares.of_session(certificate.statement.context.session_id().hex())
    if live.group_id != (
        own_share.group_id if own_share else proved.get(live.certificate_hash, live.group_id)
    ):
        return
    switch = open_switch_checks(store, data_key, root.vault_id)
    if switch and switch.keeps_known_set(state.entries.values(), root, live, certificate):
        advice = advise_acceptance(root, "Only if that group's holders whom you know confirm the other set")
        text = f"{_DISPUTED.format(live.group_id)} {advice}."
        if _notify(store, root.vault_id, f"disputed {live.certificate_hash.hex()}", text):
            store.log("disputed_set", text)
    elif not (switch and switch.keeps_own_set(root, live, certificate, proved)):
        anchors.make_newest(certificate, root.vault_id, live.group_id, data_key)


def _find_needed_voters(store: NodeStore, data_key: DataKey, side: Side) -> set[str]:
    """Return the holders of the Main and Recovery groups that would lose their quorum by revocations.

    The voters on a replacement may not have known these groups' rosters, or the other way round.
    """
    tip, needed = side.chain[-1], set[str]()
    revoked, approvals = (
        store.anchors.revoked(tip.intent.vault_id),
        tip.policy.required_approvals if tip.policy else 0,
    )
    for group_id in side.sets if side.revoked else ():
        # Unlike `side.retired`, this leaves in a Recovery group whose Erase came too late to act on.
        if store.anchors.is_out_of_use(tip.intent.vault_id, group_id):
            continue
        # A switch may name an invented or outdated set, which must not decide whether a replaced node votes.
        known = store.anchors.newest(group_id)
        kept = (known or side.sets[group_id]).certificate_hash
        if certificate := store.anchors.certificate(kept, data_key):
            context, holders = certificate.statement.context, holders_of(certificate).keys()
            is_deciding = context.role == "recovery" or group_id == side.governance.main_group_id
            if is_deciding and len(holders - revoked) < max(context.threshold, approvals):
                needed |= holders
    return needed


def _end_restrictions(store: NodeStore, state: VaultState, side: Side, applied: bytes) -> None:
    """Lift the freezes and the pending restrictions that the entries after `applied` have ended."""
    done = {each.digest for each in list_chain(state.entries, applied)}
    for entry in (each for each in side.chain if each.digest not in done):
        if entry.intent.type == POLICY_CHANGE and store.freezes.lift(entry.intent):
            vault = store.vault_names.label(entry.intent.vault_id)
            store.log("freeze_lifted", f"The Main group lifted a freeze of vault {vault}.")
        if entry.intent.type in GOVERNANCE_TYPES:
            store.pending_changes.clear_verified(entry.intent)
        for overruled in entry.link.settles:
            store.pending_changes.lift(overruled.hex())


def _schedule_erasures(store: NodeStore, data_key: DataKey, side: Side, vault_id: str) -> None:
    """Schedule the erasure of this node's obsolete shares, and keep those that a settlement saved (R26)."""
    policy, former_mains, own_id = side.chain[-1].policy, side.governance.former_mains, store.card().node_id
    held = {
        parse_certificate(each.certificate).hash(): each for each in store.shares.final_of_vault(vault_id)
    }
    for set_hash, share in held.items():
        if policy is None or (live := side.sets.get(share.group_id)) is None:
            continue
        # The live set of a group that is in use stays, whichever sets an intent names as retired.
        is_kept = live.certificate_hash == set_hash and former_mains.get(share.group_id) != RETIRED
        if set_hash in side.obsolete and not is_kept:
            successor = store.anchors.certificate(live.certificate_hash, data_key)
            # A node that was restored from an old backup may have one of the last shares that are left (R30).
            if successor and (own_id not in holders_of(successor) or successor.hash() in held):
                store.shares.retire([share], store.now() + policy.erase_grace)
                if successor.hash() == set_hash or own_id not in holders_of(successor):
                    _notify(store, vault_id, f"replaced {share.session_id}", _REPLACED)
        elif is_kept and side.settled and share.group_id not in side.retired:
            store.shares.cancel_erasure(share.session_id)

"""Former Main groups: a RoleChange either retires the old Main group or keeps it as a Signing group (R16).

Releases before 0.3.0 applied a RoleChange without recording which of the two it was. This module recovers the
answer from the node's history. Where the history lacks the RoleChange, as in a restored backup, the node does
not use the old Main group's share until the coordinator shows the RoleChange that kept the group.
"""

from collections.abc import Iterable

from signers.checks.unproved.governance_changes import VaultChanges
from signers.errors import RefusalError
from signers.store.store import NodeStore
from wire.intents.intent import CONVERTED, RECOVERY, RETIRED, ROLE_CHANGE, GroupReference, Intent
from wire.trust_anchor import TrustAnchor


def record_from_history(store: NodeStore) -> None:
    """Record what the RoleChanges in the node's history did to each old Main group."""
    if not store.history.intents(ROLE_CHANGE):
        return
    changes = store.history.intents(ROLE_CHANGE, RECOVERY)
    with store.database.transaction():
        for anchor in (record.anchor for record in store.anchors.all()):
            if store.history.status(anchor.vault_id):
                continue  # Only its entries decide the state of a proved vault.
            vault_changes = (change for change in changes if change.vault_id == anchor.vault_id)
            first_main_id = store.anchors.group_of(anchor.certificate_hash)
            for group_id, outcome in _replay_outcomes(anchor, vault_changes, first_main_id).items():
                store.anchors.record_former_main(anchor.vault_id, group_id, outcome)


def check_kept_for_signing(
    store: NodeStore,
    anchor: TrustAnchor,
    source: GroupReference,
    shown: VaultChanges,
) -> None:
    """Refuse a share set of a former Main group unless a verified RoleChange kept the group for signing.

    Raises RefusalError: source_retired, or source_not_main, to which a coordinator responds with the vault's
    whole history.
    """
    anchors, group_id = store.anchors, source.group_id
    if source.role != "main" or group_id == anchor.main_group_id:
        return
    if anchors.was_kept_for_signing(anchor.vault_id, group_id):
        return
    status = store.history.status(anchor.vault_id)
    if status is not None and source.certificate_hash.hex() in status.usable:
        return
    changes = [] if status else shown.verify_past_main_changes(anchor)
    # A node that joined the group later has never seen the roster of the vault's first share set.
    first_main_id = anchors.group_of(anchor.certificate_hash) or group_id
    outcome = _replay_outcomes(anchor, changes, first_main_id).get(group_id)
    if outcome is None:
        raise RefusalError(
            "source_not_main",
            f"group {group_id} is no longer the Main group, and this node has seen no RoleChange request"
            " that keeps it as a Signing group: use another group",
        )
    anchors.record_former_main(anchor.vault_id, group_id, outcome)
    if outcome != CONVERTED:
        raise RefusalError(
            "source_retired", f"group {group_id} was retired by a RoleChange request: use another group"
        )


def _replay_outcomes(anchor: TrustAnchor, changes: Iterable[Intent], first_main_id: str) -> dict[str, str]:
    """Replay the changes of the Main group, and return RETIRED or CONVERTED for each former Main group's id.

    `first_main_id` is the id of the vault's first Main group, or "" if it is unknown.
    """
    main, outcomes = first_main_id, {}
    for intent in sorted(changes, key=lambda change: change.not_before):
        if intent.not_before > anchor.main_since or intent.source is None:
            continue
        if intent.type == ROLE_CHANGE:
            # A RoleChange that a Recovery group decides does not name the old Main group.
            outcomes[main if intent.source.role == "recovery" else intent.source.group_id] = (
                intent.original_main
            )
        else:
            outcomes |= {retired.group_id: RETIRED for retired in intent.retires}
        main = intent.target.group_id
        outcomes.pop(main, None)
    return {group: outcome for group, outcome in outcomes.items() if group not in ("", anchor.main_group_id)}

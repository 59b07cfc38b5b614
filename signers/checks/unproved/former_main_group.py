"""Former Main groups: a RoleChange either retires the old Main group or keeps it as a Signing group (R16).

Releases before 0.3.0 applied a RoleChange without recording which of the two it was. This module recovers the
answer from the node's history. Where the history lacks the RoleChange, as in a restored backup, the node does
not use the old Main group's share until the coordinator shows the RoleChange that kept the group.
"""

from collections.abc import Iterable

from signers.checks.unproved.governance_changes import VaultChanges
from signers.errors import RefusalError
from signers.store.store import NodeStore
from wire.intents.intent import CONVERTED, RETIRED, ROLE_CHANGE, Intent
from wire.trust_anchor import TrustAnchor


def record_from_history(store: NodeStore, anchor: TrustAnchor, changes: Iterable[Intent]) -> None:
    """Record what the stored RoleChanges and Recoveries did to each old Main group of a vault."""
    own = (change for change in changes if change.vault_id == anchor.vault_id)
    with store.database.transaction():
        for group_id, outcome in _replay_outcomes(
            anchor, own, store.anchors.group_of(anchor.certificate_hash)
        ).items():
            store.anchors.record_former_main(anchor.vault_id, group_id, outcome)


def was_kept_for_signing(store: NodeStore, anchor: TrustAnchor, group_id: str, shown: VaultChanges) -> bool:
    """Return whether a shown RoleChange kept a former Main group. Raises RefusalError source_retired."""
    # A node that joined the group later has never seen the roster of the vault's first share set.
    first_main_id = store.anchors.group_of(anchor.certificate_hash) or group_id
    outcome = _replay_outcomes(anchor, shown.verify_past_main_changes(anchor), first_main_id).get(group_id)
    if outcome is None:
        return False
    store.anchors.record_former_main(anchor.vault_id, group_id, outcome)
    if outcome != CONVERTED:
        raise RefusalError(
            "source_retired", f"group {group_id} was retired by a RoleChange request: use another group"
        )
    return True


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

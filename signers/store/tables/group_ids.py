"""The rule that a group id belongs to one vault on a node (R36).

The coordinator chooses group ids, and the node looks up shares, sessions and certificates by group id alone.
That is safe only because `check_group_vault` runs before a session or a certificate is stored under an id. A
share is stored only by a session. The rule needs no table of its own, so it also covers restored backups and
the data of older releases.
"""

from signers.errors import RefusalError
from signers.store.engine.database import NodeDatabase
from signers.store.tables.sessions import ABORTED, ACTIVE_STATES, FINISHED


def check_group_vault(database: NodeDatabase, vault_id: str, group_id: str) -> None:
    """Refuse a group id that this node knows in another vault. Raises RefusalError group_in_other_vault."""
    if _vaults_of(database, group_id) - {vault_id}:
        raise RefusalError(
            "group_in_other_vault",
            f"this node already knows the group id {group_id} in another vault than {vault_id}, so the"
            " coordinator may be compromised: tell the other holders, and use a new group",
        )


def _vaults_of(database: NodeDatabase, group_id: str) -> set[str]:
    """Return the ids of the vaults in which this node knows the group id."""
    own = database.rows("SELECT DISTINCT vault_id FROM share_sets WHERE group_id = ?", (group_id,))
    # A node has no share set before it has signed `prepared`, and never has one if it only deals.
    own += database.rows(
        """SELECT sessions.vault_id FROM sessions JOIN requests USING (digest)
        WHERE sessions.state IN (?, ?, ?, ?) AND requests.group_id = ?""",
        (*ACTIVE_STATES, FINISHED, ABORTED, group_id),
    )
    # The node's own sets and sessions decide, because releases before 0.3.0 could file a certificate under
    # another vault with the same root keys.
    rows = own or database.rows("SELECT DISTINCT vault_id FROM certificates WHERE group_id = ?", (group_id,))
    return {str(vault_id) for (vault_id,) in rows}

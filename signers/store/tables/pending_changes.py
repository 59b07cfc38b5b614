"""Policy changes and role changes that this node has approved but not verified yet (R12, R16).

The coordinator can withhold the proof that such a change succeeded, so the node restricts itself from the
moment of its own approval (signers.checks.governance.pending_restrictions). A row is deleted only when the
node verifies the change, or when its holder lifts the restriction.
"""

from dataclasses import dataclass

from signers.store.engine.rows import Table, insert, select
from wire.intents.intent import POLICY_CHANGE, Intent


@dataclass(frozen=True)
class PendingChange:
    """One governance change that this node has approved.

    `digest` is in hex. `outcome` is equal for all requests that have the same effect. `intent` and
    `new_policy` are canonical JSON; `new_policy` is empty for a role change. `main_group_id` is the Main
    group at the time of the approval.
    """

    digest: str
    vault_id: str
    request_id: str
    outcome: str
    intent: str
    new_policy: str
    main_group_id: str

    @property
    def parsed_intent(self) -> Intent:
        return Intent.parse(self.intent.encode())


class PendingChanges(Table):
    """The `pending_changes` table."""

    def add(self, intent: Intent, new_policy: str, main_group_id: str) -> None:
        """Record a change, in the transaction that stores this node's approval of it."""
        change = PendingChange(
            digest=intent.digest().hex(),
            vault_id=intent.vault_id,
            request_id=intent.request_id,
            outcome=change_outcome(intent),
            intent=intent.encode().decode(),
            new_policy=new_policy,
            main_group_id=main_group_id,
        )
        insert(self._database, "pending_changes", vars(change), once=True)

    def of_vault(self, vault_id: str) -> list[PendingChange]:
        source = "pending_changes WHERE vault_id = ? ORDER BY request_id"
        return select(self._database, PendingChange, source, vault_id)

    def get(self, digest: str) -> PendingChange | None:
        return self._first(PendingChange, "pending_changes WHERE digest = ?", digest)

    def all(self) -> list[PendingChange]:
        return select(self._database, PendingChange, "pending_changes ORDER BY request_id")

    def clear_verified(self, intent: Intent) -> None:
        """End the restriction of a verified change, and of earlier requests for the same outcome."""
        sql = "DELETE FROM pending_changes WHERE vault_id = ? AND outcome = ?"
        self._execute(sql, intent.vault_id, change_outcome(intent))

    def lift(self, digest: str) -> None:
        """End a restriction at the request of the node's holder."""
        self._execute("DELETE FROM pending_changes WHERE digest = ?", digest)

    def revision(self) -> str:
        """Return a value that changes whenever a change is added, verified or lifted."""
        return " ".join(self._column("SELECT digest FROM pending_changes ORDER BY digest"))


def change_outcome(intent: Intent) -> str:
    """Return a text that is equal for all governance changes with the same effect."""
    if intent.type == POLICY_CHANGE:
        return f"policy {intent.new_policy_hash.hex()}"
    return f"main {intent.target.group_id} {intent.original_main}"

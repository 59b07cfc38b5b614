"""For each vault, the last policy statement that this node delivered and what it learned in return (R12)."""

import json
from dataclasses import dataclass

from signers.store.engine.rows import Table, upsert
from wire.policy.policy_statement import SignedPolicyStatement


@dataclass(frozen=True)
class PolicyStatus:
    """This node's last policy statement for a vault.

    `gaps` lists the reasons why a signing quorum could still avoid the stated policy
    (`signers/checks/governance/policy_enforcement.py`).
    """

    statement: SignedPolicyStatement
    gaps: tuple[str, ...]


class PolicyStatuses(Table):
    """The `policy_status` table."""

    def save(self, status: PolicyStatus) -> None:
        row = {
            "vault_id": status.statement.vault_id,
            "statement": status.statement.encode().decode(),
            "gaps": json.dumps(status.gaps),
        }
        upsert(self._database, "policy_status", "vault_id", row)

    def get(self, vault_id: str) -> PolicyStatus | None:
        rows = self._rows("SELECT statement, gaps FROM policy_status WHERE vault_id = ?", vault_id)
        if not rows:
            return None
        return PolicyStatus(SignedPolicyStatement.parse(rows[0][0].encode()), tuple(json.loads(rows[0][1])))

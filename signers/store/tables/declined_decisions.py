"""The decisions of this node that the coordinator will never count. No verdict depends on them."""

import json

from signers.store.engine.rows import Table, upsert

DECLINED = "declined_decisions"
# The coordinator decides what is stored here, so only the newest entries are kept.
_MAX_KEPT, _MAX_REASON = 100, 200


class DeclinedDecisions(Table):
    """The coordinator's reasons, by digest and decision."""

    def get(self, digest: str, decision: str) -> str:
        """Return why the coordinator does not count this decision, or "" if it has not said so."""
        return self._load().get(f"{digest} {decision}", "")

    def add(self, digest: str, decision: str, reason: str) -> None:
        with self._database.transaction():
            entries = [*self._load().items(), (f"{digest} {decision}", reason[:_MAX_REASON])][-_MAX_KEPT:]
            upsert(self._database, "settings", "name", {"name": DECLINED, "value": json.dumps(entries)})

    def _load(self) -> dict[str, str]:
        return dict(
            json.loads(self._value("SELECT value FROM settings WHERE name = ?", DECLINED, default="[]"))
        )

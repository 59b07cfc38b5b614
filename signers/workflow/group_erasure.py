"""The handling of a completed Erase of one of this node's groups (R16, R28)."""

import logging
from collections.abc import Iterable

from signers.checks import Checks
from signers.coordinator.responses import ShownErasure
from signers.errors import Refusal, contained, plain
from signers.store.store import Store
from signers.workflow import notices
from signers.workflow.ceremony_runner import Runner
from signers.workflow.signing_sessions import Signing

log = logging.getLogger("quorate.node")


class Erasing:
    """The handler of the completed Erase requests that one unlocked node receives."""

    def __init__(self, store: Store, checks: Checks, runner: Runner, signing: Signing) -> None:
        self._store = store
        self._checks = checks
        self._runner = runner
        self._signing = signing
        # The coordinator repeats an Erase every minute; the node logs the same refusal once.
        self._logged: tuple[str, str] | None = None

    def take(self, erasures: Iterable[ShownErasure]) -> bool:
        """Verify each Erase and retire the group's shares. Return whether any share was retired."""
        return sum(map(self._take, erasures)) > 0

    def _take(self, shown: ShownErasure) -> bool:
        digest = shown.documents.digest
        if self._store.history.get([digest]):
            return False
        try:
            with contained():
                checked = self._checks.erasure(shown)
        except Refusal as refusal:
            if self._logged != (digest, refusal.code):
                self._logged = digest, refusal.code
                self._store.log(refusal.code, f"Erase {digest} was refused: {refusal.message}")
                log.warning("event=erase_refused code=%s detail=%s", refusal.code, plain(refusal.message))
            return False
        with self._store.database.transaction():
            self._store.history.keep(shown.as_history(), proved=True)
            retired = self._runner.retire_group(checked.intent, checked.policy)
            if retired:
                notices.group_erased(self._store, checked.intent, checked.policy)
        for session_id in retired:
            self._signing.forget(session_id)
        if retired:
            log.warning("event=group_retired group=%s digest=%s", checked.intent.target.group_id, digest[:16])
        return bool(retired)

"""The handling of a completed Erase of one of this node's groups (R16, R28)."""

import logging
from collections.abc import Iterable
from dataclasses import replace

from signers.coordinator.responses import ShownErasure
from signers.errors import RefusalError, refuse_on_error, sanitize
from signers.store.tables.notice_queue import EVENT, HolderNotice
from signers.workflow.ceremonies.ceremony_runner import CeremonyRunner
from signers.workflow.ceremonies.signing_sessions import SigningSessions
from signers.workflow.context import NodeContext, NodePart
from signers.workflow.notifications import event_notices
from wire.intents.intent import Intent

log = logging.getLogger("quorate.node")


class EraseHandler(NodePart):
    """The handler of the completed Erase requests that one unlocked node receives."""

    def __init__(self, node: NodeContext, runner: CeremonyRunner, signing: SigningSessions) -> None:
        super().__init__(node)
        self._runner = runner
        self._signing = signing
        # The coordinator repeats an Erase every minute; the node logs the same refusal once.
        self._logged: tuple[str, str] | None = None

    def handle(self, erasures: Iterable[ShownErasure]) -> bool:
        """Verify each Erase and retire the group's shares. Return whether any share was retired."""
        return sum(map(self._handle_one, erasures)) > 0

    def _handle_one(self, shown: ShownErasure) -> bool:
        digest = shown.documents.digest
        # An entry that the node has downloaded ends the group's authority, but erases nothing.
        if self._store.history.has(digest):
            group_id = Intent.parse(shown.documents.intent.encode()).target.group_id
            if not self._store.shares.epoch_of(group_id):
                return False
        try:
            with refuse_on_error():
                checked = self._checks.check_erasure(shown)
                intent, documents = checked.intent, shown.as_history()
                if checked.source is not None:
                    entry = replace(documents, named=(checked.source.encode(),))
                    self._checks.add_erasure(intent, entry)
        except RefusalError as refusal:
            if self._logged != (digest, refusal.code):
                self._logged = digest, refusal.code
                self._store.log(refusal.code, f"Erase {digest} was refused: {refusal.message}")
                if refusal.code in ("refresh_first", "recovery_undecided"):
                    text = (
                        f"Your node keeps its shares despite Erase {digest[:16]}, because {refusal.message}."
                    )
                    self._store.notices.add(HolderNotice(f"{EVENT} kept {digest}", text, self._store.now()))
                log.warning("event=erase_refused code=%s detail=%s", refusal.code, sanitize(refusal.message))
            return False
        with self._store.database.transaction():
            retired = self._runner.lifecycle.retire_group(checked.intent, checked.policy)
            if retired:
                event_notices.notify_group_erased(self._store, checked.intent, checked.policy)
        for session_id in retired:
            self._signing.forget_share(session_id)
        if retired:
            log.warning("event=group_retired group=%s digest=%s", checked.intent.target.group_id, digest[:16])
        return bool(retired)

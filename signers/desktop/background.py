"""The desktop app's threads, which run the node and its automatic backups, and their problems."""

import logging
import time
from collections.abc import Callable
from contextlib import AbstractContextManager

from signers.backups import rotation
from signers.backups.automatic import AutomaticBackups
from signers.backups.saved_copy import SavedCopy
from signers.errors import NodeError
from signers.store.engine.opening import ensure_private_folder
from signers.threads import start_thread
from signers.workflow.node import SignerNode

log = logging.getLogger("quorate.app")

_PAUSE_S = 5
_BACKUP_RETRY_S, _BACKUP_INTERVAL_S = 60, 3600
_BACKUP_DAYS = 7
_NODE_FAILED, _BACKUP_FAILED = "Your node is not running", "The automatic backup has failed"


def describe_error(error: Exception) -> str:
    """Return an error's text for the holder. Of a bug only the type is told, as it may quote a secret."""
    if isinstance(error, NodeError):
        return f"{error.message} ({error.code})"
    return (
        str(error) if isinstance(error, OSError) else f"{type(error).__name__}: please report this as a bug"
    )


class Background:
    """The two threads. Each opens its own node with `open_node`, because a store belongs to one thread.

    They end with the process, which is as safe as a kill (R23).
    """

    def __init__(self, open_node: Callable[[], AbstractContextManager[SignerNode]]) -> None:
        self._open_node = open_node
        self._running: SignerNode | None = None
        self._failures: dict[str, str] = {}

    def start(self) -> None:
        start_thread(lambda: self._supervise(self._run_node, _NODE_FAILED, _PAUSE_S))
        start_thread(lambda: self._supervise(self._keep_backups, _BACKUP_FAILED, _BACKUP_RETRY_S))

    def problems(self) -> list[str]:
        """Return a sentence for each thing that does not work at the moment."""
        failures = dict(self._failures)
        if self._running and (error := self._running.last_error):
            failures["Your node is offline, and keeps trying"] = describe_error(error)
        return [f"{subject}: {detail}." for subject, detail in failures.items()]

    def _supervise(self, work: Callable[[SignerNode], None], subject: str, retry_s: int) -> None:
        while True:
            try:
                with self._open_node() as node:
                    work(node)
            except Exception as error:  # noqa: BLE001 - the page shows it, and the work starts again
                self._failures[subject] = describe_error(error)
                log.error("event=failed detail=%s: %s", subject, describe_error(error))
            time.sleep(retry_s)

    def _run_node(self, node: SignerNode) -> None:
        if not node.store.database.lock():
            raise NodeError("already_running", "another process is already running this node")
        self._running = node
        self._failures.pop(_NODE_FAILED, None)
        log.info("event=started node=%s", node.identity.node_id)
        node.run(time.sleep)

    def _keep_backups(self, node: SignerNode) -> None:
        """Rotate the backups every hour, and at once after a new share or password, as a laptop may sleep."""
        backups, done = AutomaticBackups(node), None
        while True:
            shares, password = SavedCopy(node.store).hash_shares(), backups.password()
            due = shares, password, time.time() // _BACKUP_INTERVAL_S
            # A file whose password nobody has written down must not replace older backups.
            if (shares or backups.folder.exists()) and backups.is_confirmed and due != done:
                if not backups.folder.exists():
                    ensure_private_folder(backups.folder)
                result = rotation.rotate_backups(node, backups.folder, password, _BACKUP_DAYS)
                for message in result.unreadable:
                    log.warning("event=backup_unreadable detail=%s", message)
                done = due
                self._failures.pop(_BACKUP_FAILED, None)
            time.sleep(_PAUSE_S)

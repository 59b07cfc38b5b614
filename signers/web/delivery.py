"""The delivery of what the holder has done on the page. It is in force on the node before it is delivered."""

import logging
import time
from collections.abc import Callable

from signers.errors import NodeError
from signers.web.background_calls import NO_ANSWER_YET
from signers.workflow.node import SignerNode
from signers.workflow.sync.outbox import SyncOutbox

log = logging.getLogger("quorate.node")

_RETRY_S = 30


class PageDelivery:
    """The sender of freezes, decisions, card changes and the setup report. Each is sent independently."""

    def __init__(self, node: SignerNode) -> None:
        self._node = node
        self._due: dict[Callable[[], None], float] = {node.send_freezes: 0}

    def start(self) -> None:
        """Send what a form has changed. The running node would notice it only after its current wait."""
        if self._node.store.setting("coordinator"):
            self._due = dict.fromkeys((self._node.send_freezes, self._send_decisions, self._send_setup), 0)
            self.proceed()

    def proceed(self) -> None:
        """Collect the answers that have arrived, and repeat what has failed."""
        for send in [send for send, due in self._due.items() if due <= time.monotonic()]:
            try:
                send()
                del self._due[send]
            except NodeError as error:
                if error.code != NO_ANSWER_YET:
                    log.warning("event=not_delivered code=%s detail=%s", error.code, error.message)
                    self._due[send] = time.monotonic() + _RETRY_S

    def _send_decisions(self) -> None:
        outbox = SyncOutbox.for_operator(self._node.store)
        if outbox.lists or outbox.cards:
            self._node.deliver()

    def _send_setup(self) -> None:
        self._node.setup_reporter.send_if_changed(self._node.transport, may_fail=True)

"""The sender of a node's setup report, which the holder's checklist displays."""

import logging
import time
from collections.abc import Callable
from dataclasses import replace

from signers import __version__
from signers.checks.signing_ability import list_groups_to_refresh
from signers.coordinator.transport import CoordinatorTransport, TransportError
from signers.errors import sanitize
from signers.store.store import NodeStore
from signers.store.tables.anchors import parse_certificate
from signers.workflow.notifications.event_notices import CHANNEL_SETTING
from wire.node_api.setup_report import MAX_BANS, MAX_TRUSTED, SetupReport, trust_tag

log = logging.getLogger("quorate.node")

# The main loop runs once for each pushed event, so it does not read the store every time.
_CHECK_S = 5.0
_RETRY_S = 60.0
# An unchanged report is repeated, because the coordinator may have been upgraded or restored from a dump.
_REPEAT_S = 3600.0


class SetupReporter:
    """The sender of one node's setup reports. A failure never interrupts the node's other work."""

    def __init__(self, store: NodeStore, node_id: str, has_paused_rules: Callable[[], bool]) -> None:
        self._store = store
        self._node_id = node_id
        self._has_paused_rules = has_paused_rules
        # These are the revisions of the tables from which the last report was built.
        self._sources: object = None
        self._next_check_at = self._repeat_at = float("-inf")

    def send_if_due(self, transport: CoordinatorTransport) -> None:
        """Call `send_if_changed`, unless it has run a moment ago or has failed recently."""
        if time.monotonic() >= self._next_check_at:
            self.send_if_changed(transport)

    def send_if_changed(self, transport: CoordinatorTransport, *, may_fail: bool = False) -> None:
        """Send the report if its sources have changed since the last one was sent, or if that one is old.

        With `may_fail`, it raises TransportError if there is no response.
        """
        now, store = time.monotonic(), self._store
        self._next_check_at = now + _CHECK_S
        sources = (
            [x.revision() for x in (store.anchors, store.pins, store.shares)],
            bool(store.setting(CHANNEL_SETTING)),
            store.bans.all(),
            is_paused := self._has_paused_rules(),
        )
        if sources == self._sources and now < self._repeat_at:
            return
        report = replace(self._build_report(), outdated_rules=is_paused)
        try:
            transport.report_setup(report)
        except TransportError as error:
            if may_fail and not error.status:
                raise
            self._next_check_at = now + _RETRY_S
            log.debug("event=setup_not_reported code=%s detail=%s", error.code, sanitize(error.message))
            return
        self._sources, self._repeat_at = sources, now + _REPEAT_S

    def _build_report(self) -> SetupReport:
        store = self._store
        trusted_ids = [
            *reversed(store.anchors.vault_ids(MAX_TRUSTED)),
            *(pin.node_id for pin in store.pins.all()),
        ]
        # Anchors and pins are ordered by age, so the newest remain if there are too many.
        tags = sorted({trust_tag(self._node_id, trusted_id) for trusted_id in trusted_ids[-MAX_TRUSTED:]})
        cannot_sign = tuple(list_groups_to_refresh(store)[:MAX_TRUSTED])
        bans = store.bans.all()
        active = (
            {parse_certificate(each.certificate).hash() for each in store.shares.active()} if bans else ()
        )
        current = tuple(sorted(ban for ban in bans if ban[0] in active)[:MAX_BANS])
        return SetupReport(
            __version__, tuple(tags), bool(store.setting(CHANNEL_SETTING)), cannot_sign, current
        )

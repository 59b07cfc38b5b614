"""Admission control for start orders: which ones the node follows, refuses, or leaves to its next sync.

A refusal names the request, so it ends whichever attempt is open when it arrives. A sync response has only
the open start orders, in the same order for all nodes, and no more than the node has capacity for. A pushed
event may be late, and takes no account of capacity.
"""

import logging

from mpc.errors import MPCError
from mpc.signing import EARLY
from signers.checks.rules.local_policy import LocalPolicy
from signers.checks.verdict import ALREADY_ENDED
from signers.coordinator.responses import StartOrder
from signers.errors import RefusalError
from signers.store.tables.sessions import MAX_SESSIONS
from signers.workflow.ceremonies.ceremony_runner import CeremonyRunner
from signers.workflow.ceremonies.signing_sessions import SigningSessions
from signers.workflow.context import NodeContext, NodePart
from signers.workflow.requests.decisions import RequestDecisions
from wire.node_api.node_api_limits import MAX_CEREMONIES

log = logging.getLogger("quorate.node")

# Pushed events may fill only half of the capacity. The rest is for the oldest ceremonies, so that these find
# all their participants. Otherwise each node could be full of ceremonies that another node has skipped.
_MAX_STARTS_BY_EVENT = MAX_CEREMONIES // 2
# A pushed start order can get these refusals merely because a sync response was faster.
_OVERTAKEN = ("stale_attempt", "already_succeeded", ALREADY_ENDED)


class StartAdmission(NodePart):
    """The handler of the start orders that one unlocked node receives."""

    def __init__(
        self, node: NodeContext, decisions: RequestDecisions, runner: CeremonyRunner, signing: SigningSessions
    ) -> None:
        super().__init__(node)
        self._decisions = decisions
        self._runner = runner
        self._signing = signing
        # The three flags say whether skipped start orders may be waiting at the coordinator, whether that was
        # so at the last sync, and whether a session that this sync started still lacks its first round.
        self._skipped_orders = self._catching_up = self._lacks_round = False

    @property
    def needs_sync(self) -> bool:
        """Return whether a sync is needed to fetch a start order or first round that was missed on the
        stream.
        """
        return self._lacks_round or (
            self._skipped_orders and self._signing.session_count < _MAX_STARTS_BY_EVENT
        )

    def before_sync(self) -> None:
        """Update the flags. Call this just before the node sends a sync request."""
        self._catching_up, self._lacks_round = self._skipped_orders, False
        self._skipped_orders = self._signing.session_count >= _MAX_STARTS_BY_EVENT

    def handle_start(self, start: StartOrder, policy: LocalPolicy, *, from_sync: bool) -> bool:
        """Check a start order and start its session, or refuse or skip it. Return whether the session
        started.

        `from_sync` is true if the order came in a sync response and not as a pushed event.
        """
        digest = start.documents.digest
        if self._store.sessions.get(start.session_id) is not None or self._signing.knows(start.session_id):
            self._store.sessions.resume_polling(start.session_id)
            return False
        if self._signing.session_count >= _MAX_STARTS_BY_EVENT:
            self._skipped_orders = True
            if not from_sync:
                return False
        if len(self._store.sessions.not_closed()) >= MAX_SESSIONS:
            log.warning("event=too_many_sessions limit=%d", MAX_SESSIONS)
            return False
        try:
            checked = self._checks.check_start(self._store.requests.get(digest), start, policy)
            runner = self._runner if checked.intent.makes_shares else self._signing
            runner.start(start, checked)
        except RefusalError as refusal:
            if from_sync or refusal.code not in _OVERTAKEN:
                self._decisions.refuse(digest, refusal)
            else:
                self._skipped_orders = True
            return False
        except MPCError as error:
            # A request that no protocol can run is refused like any other. It must not crash the node.
            self._decisions.refuse(digest, RefusalError("bad_session", str(error)))
            return False
        # An early session's first round is already complete, and the node has missed the event that carried
        # it.
        self._lacks_round |= from_sync and self._catching_up and start.attempt == EARLY
        log.info("event=session_started session=%s attempt=%d", start.session_id[:16], start.attempt)
        return True

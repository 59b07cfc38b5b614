"""Orders to start: which a node follows, which it refuses, and which it leaves to its next `sync`.

A refusal names the request, so it ends whatever attempt is open when it arrives. An answer to `sync` has the
open ones alone, in one order for all nodes and no more than there is room for; a line of the stream may be
late, and knows nothing of room.
"""

import logging

from mpc.errors import MPCError
from mpc.signing import EARLY
from signers.checks import Checks
from signers.checks.policy import Policy
from signers.checks.request_checks import ENDED
from signers.coordinator.answers import Start
from signers.errors import Refusal
from signers.store.sessions import MAX_SESSIONS
from signers.store.store import Store
from signers.vault.decisions import Decisions
from signers.vault.runner import Runner
from signers.vault.signing import Signing
from wire.limits import MAX_CEREMONIES

log = logging.getLogger("quorate.node")

# Lines fill half of the room. The rest is for the oldest ceremonies, which so find all of their participants:
# else each node could be full of those that another has passed over.
_BY_LINES = MAX_CEREMONIES // 2
# What a line may be refused for only because `sync` was quicker.
_OVERTAKEN = ("stale_attempt", "already_succeeded", ENDED)


class Starting:
    """The orders to start of one unlocked node."""

    def __init__(
        self, store: Store, checks: Checks, decisions: Decisions, runner: Runner, signing: Signing
    ) -> None:
        self._store = store
        self._checks = checks
        self._decisions = decisions
        self._runner = runner
        self._signing = signing
        # Whether orders may wait for it at the site; whether they did when it last called `sync`; and whether
        # one that it got there lacks its first round.
        self._left_out = self._catches_up = self._lacks_round = False

    @property
    def has_to_ask(self) -> bool:
        """Whether `sync` would bring what lines have brought in vain."""
        return self._lacks_round or (self._left_out and self._signing.running < _BY_LINES)

    def asking(self) -> None:
        """The node calls `sync` now."""
        self._catches_up, self._lacks_round = self._left_out, False
        self._left_out = self._signing.running >= _BY_LINES

    def follow(self, start: Start, policy: Policy, *, asked: bool) -> bool:
        """Whether it has begun. asked: the order is in an answer to `sync`."""
        digest = start.documents.digest
        if self._store.sessions.get(start.session_id) is not None or self._signing.knows(start.session_id):
            self._store.sessions.ask_again(start.session_id)
            return False
        if self._signing.running >= _BY_LINES:
            self._left_out = True
            if not asked:
                return False
        if len(self._store.sessions.listed()) >= MAX_SESSIONS:
            log.warning("event=too_many_sessions limit=%d", MAX_SESSIONS)
            return False
        try:
            checked = self._checks.start(self._store.requests.get(digest), start, policy)
            runner = self._runner if checked.intent.makes_shares else self._signing
            runner.start(start, checked)
        except Refusal as refusal:
            if asked or refusal.code not in _OVERTAKEN:
                self._decisions.refuse(digest, refusal)
            else:
                self._left_out = True
            return False
        except MPCError as error:
            # A request that no protocol can run is refused like any other; it must not end the node.
            self._decisions.refuse(digest, Refusal("bad_session", str(error)))
            return False
        # Its first round is complete already, and the line with that has gone by.
        self._lacks_round |= asked and self._catches_up and start.attempt == EARLY
        log.info("event=session_started session=%s attempt=%d", start.session_id[:16], start.attempt)
        return True

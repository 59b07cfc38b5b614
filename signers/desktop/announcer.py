"""The desktop app's notifications on this computer. They carry no code, and only lead to the node's page."""

import json
import logging
import webbrowser
from collections import defaultdict
from functools import partial

from signers.checks.verdict import DELAYED
from signers.errors import sanitize
from signers.platforms.notifications import show_notification
from signers.store.store import NodeStore, clock
from signers.store.tables.notice_queue import EVENT, OBJECTED, REFUSED, TAKEOVER
from signers.threads import start_thread
from signers.workflow.notifications.event_notices import DESKTOP_SETTING, current_text, describe_end
from signers.workflow.requests import request_status

log = logging.getLogger("quorate.app")

# Each kind has this budget, so that the coordinator can neither flood the desktop nor crowd out a freeze.
MAX_PER_HOUR = 20
_HOUR_MS = 3600 * 1000
_MAX_TEXT = 200
_WAITING = "waiting"
_NO_OBJECTION = ("", "rejected", "withdrawn")


class Announcer:
    """The sender of one notification for each new request or notice. `problem` is why the last one failed."""

    def __init__(self, store: NodeStore, origin: str) -> None:
        self._store, self._origin = store, origin
        # This has the time, the kind and the keys of each notification of the last hour.
        self._shown: list[tuple[int, str, list[str]]] = []
        self.problem = ""

    def announce_news(self) -> None:
        store, now = self._store, clock()
        # A key is a kind, a space and the name of an event, as in the queue of notices.
        texts = {notice.key: current_text(store, notice) for notice in store.notices.recent(now)}
        for record in store.requests.all():
            can_object = record.code == DELAYED or request_status.is_own_request(store, record)
            if can_object or request_status.waits_for_holder(store, record):
                texts.setdefault(f"{TAKEOVER if record.code else _WAITING} {record.digest}", "")
            elif record.code not in _NO_OBJECTION and store.notices.has(key := f"{REFUSED} {record.digest}"):
                texts[key] = ""  # Other nodes may accept a Recovery that this node refuses.
        stored = store.setting(DESKTOP_SETTING)
        self._shown = [each for each in self._shown if each[0] > now - _HOUR_MS]
        # The coordinator can close a request and present it again, which must not use up the budget.
        repeated = [key for _, _, keys in self._shown for key in keys]
        announced = texts.keys() & [*json.loads(stored or "[]"), *repeated]
        news = defaultdict(list)
        for key in (key for key in texts if key not in announced):
            news["freeze" if key.startswith(f"{EVENT} freeze ") else key.partition(" ")[0]].append(key)
        for kind, keys in news.items():
            if sum(shown_kind == kind for _, shown_kind, _ in self._shown) < MAX_PER_HOUR:
                self._shown.append((now, kind, keys))
                start_thread(partial(self._show, *self._describe(keys[0], texts[keys[0]], len(keys) - 1)))
                announced.update(keys)
        if (value := json.dumps(sorted(announced))) != stored:
            store.set_setting(DESKTOP_SETTING, value)

    def _describe(self, key: str, text: str, others: int) -> tuple[str, str]:
        """Return the text of a notification, and the path to which it leads."""
        (kind, digest, *_), path = key.split(" "), "/history"
        if record := self._store.requests.get(digest):
            has_vote = kind == _WAITING and request_status.waits_for_holder(self._store, record)
            action = "Your approval is needed" if has_vote else "You can object"
            action = (
                "Check a request that is reported as ended" if describe_end(self._store, digest) else action
            )
            action = "A holder objects to a request" if kind == OBJECTED else action
            vault = self._store.vault_names.label(record.vault_id)
            text = f"{action} in vault {vault}: {request_status.request_title(self._store, record)}"
            path = "/overview" if others else f"/request/{digest}"
        return sanitize(" ".join(text.split()), _MAX_TEXT) + f" (and {others} more)" * bool(others), path

    def _show(self, text: str, path: str) -> None:
        # The address names no session, because other programs may see it. The browser resumes its own.
        try:
            self.problem = ""
            if show_notification(text, self._origin + path):
                webbrowser.open(self._origin + path)
        except OSError as error:
            self.problem = str(error)
            log.warning("event=no_desktop_notification detail=%s", error)

"""The times and share sets of this node's last saved backup and its last restore test.

`signers.backups.saved_copy` records them, once somebody has said where the backup's copy is.
"""

import json
from collections.abc import Iterable
from dataclasses import dataclass

from signers.store.store import NodeStore, clock
from wire.codec.canonical_json import Json
from wire.node_api.node_api_limits import MAX_BACKED_UP, rotating_window

BACKUP, DRILL = "backup", "drill"
# This setting says where the holder keeps the copies of the last recovery kit.
PLACE = "backup_place"
# This setting says whether the holder has written down the backup password. Only the desktop app sets it.
PASSWORD_STATE, UNCONFIRMED, CONFIRMED = "backup_password_state", "unconfirmed", "confirmed"


def record_backup_event(store: NodeStore, event: str, certificate_hashes: Iterable[str], time: int) -> None:
    """Record a backup or a restore test: `event` is `BACKUP` or `DRILL`.

    `certificate_hashes` names the share sets in hex, and `time` is in Unix milliseconds.
    """
    sets = sorted(certificate_hashes)
    # Earlier releases send the first setting unchanged, so it must fit into one sync request.
    with store.database.transaction():
        store.set_setting(f"last_{event}", json.dumps({"time": time, "sets": sets[:MAX_BACKED_UP]}))
        more = {"time": time, "sets": sets[MAX_BACKED_UP:], "has_place": True}
        store.set_setting(f"last_{event}_more", json.dumps(more))


def load_backup_status(store: NodeStore) -> dict[str, Json]:
    """Return the time and certificate hashes of the last backup and restore test, or null for each, for the
    coordinator.
    """
    return {event: _load_event(store, event) for event in (BACKUP, DRILL)}


def _load_event(store: NodeStore, event: str) -> Json:
    time = load_event_time(store, event)
    if time is None:
        return None
    return {
        "time": time,
        "sets": list[Json](rotating_window(load_event_sets(store, event), MAX_BACKED_UP, clock())),
    }


def load_event_sets(store: NodeStore, event: str) -> list[str]:
    return _read_event(store, event)[1]


def _read_event(store: NodeStore, event: str) -> tuple[int | None, list[str]]:
    first, more = (json.loads(store.setting(f"last_{event}{part}") or "{}") for part in ("", "_more"))
    if not first:
        return None, []
    # The times differ if an earlier release has made a backup since.
    more = more if more.get("time") == first["time"] else {}
    if more.get("has_place") or (store.setting(PASSWORD_STATE) and store.setting(PLACE)):
        return first["time"], [*first["sets"], *more.get("sets", ())]
    # Before 0.8.0, only the desktop app asked where the copy is. An event without sets is a retraction.
    return first["time"] + 1, []


@dataclass(frozen=True)
class BackupPage:
    """A part of the report of the last backup and restore test, and the position that follows it.

    `events` has the format of `load_backup_status`.
    """

    events: dict[str, Json]
    position: str
    is_last: bool


def load_backup_page(store: NodeStore, position: str) -> BackupPage:
    """Return the page that follows `position`. It has null for both events if nothing is left to report.

    A position has the times of both events and, until the report is complete, "+" and the number of sets so
    far. Any other text starts the report again.
    """
    times = {event: load_event_time(store, event) for event in (BACKUP, DRILL)}
    end = "-".join(str(time or "") for time in times.values()).rstrip("-")
    events: dict[str, Json] = dict.fromkeys(times)
    if position == end:
        return BackupPage(events, end, is_last=True)
    prefix, _, count = position.partition("+")
    start = int(count) if prefix == end and count.isdecimal() else 0
    stop, is_last = start + MAX_BACKED_UP, True
    for event, time in times.items():
        if time is not None:
            sets = load_event_sets(store, event)
            events[event] = {"time": time, "sets": list[Json](sets[start:stop])}
            is_last = is_last and len(sets) <= stop
    return BackupPage(events, end if is_last else f"{end}+{stop}", is_last)


def load_event_time(store: NodeStore, event: str) -> int | None:
    """Return the time of the last `BACKUP` or `DRILL` in Unix milliseconds, or None if there was none."""
    return _read_event(store, event)[0]

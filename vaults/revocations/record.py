"""The record of access changes outside the database: in Redis, or in a file beside SQLite's.

An entry has the form "kind subject value", and a time in Unix microseconds.
"""

import os
import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import redis
from django.db import connection

from foundation.app_settings import app_settings
from foundation.runtime.redis_client import redis_client

SERVER = "server "
# A Redis user without the right to run INFO cannot tell whether the server has restarted.
UNKNOWN_SERVER = f"{SERVER}unknown -"
_NAME, _TIMEOUT_S = "withdrawn-access", 1.0
_ENTRY = re.compile(r"[a-z_.]{1,30} [!-~]{1,80} [!-~]{1,80}")
# Redis stores a time as a floating-point number, which is exact below 2**53.
_MAX_TIME = 2**52
_ADD = """
for i = 1, #ARGV, 2 do
    if tonumber(redis.call('ZSCORE', KEYS[1], ARGV[i]) or 0) < tonumber(ARGV[i + 1]) then
        redis.call('ZADD', KEYS[1], ARGV[i + 1], ARGV[i])
    end
end
"""


class RecordUnavailable(Exception):
    """The record cannot be read or written now."""


def read() -> dict[str, int]:
    """Return the time of each well-formed entry. Raises RecordUnavailable."""
    with _as_unavailable():
        if connection.vendor == "postgresql":
            rows = _redis().zrangebyscore(f"quorate:{_NAME}", 1, _MAX_TIME, withscores=True)
        else:
            lines = b""
            with suppress(FileNotFoundError):
                lines = _file().read_bytes()
            rows = [(entry, int(time)) for entry, time in re.findall(rb"(?m)^(.+) (\d{1,16})$", lines)]
    pairs = sorted((int(time), entry.decode("latin-1")) for entry, time in rows)
    return {entry: time for time, entry in pairs if _ENTRY.fullmatch(entry) and time <= _MAX_TIME}


def summarise() -> tuple[int, int]:
    """Return the number of entries and their latest time. Raises RecordUnavailable."""
    if connection.vendor != "postgresql":
        return len(entries := read()), max(entries.values(), default=0)
    with _as_unavailable():
        newest = _redis().zrevrangebyscore(f"quorate:{_NAME}", _MAX_TIME, 1, 0, 1, withscores=True)
        return _redis().zcard(f"quorate:{_NAME}"), int(newest[0][1]) if newest else 0


def name_server() -> str:
    """Return an entry that changes when Redis restarts or fails over. Raises RecordUnavailable."""
    if connection.vendor != "postgresql":
        return f"{SERVER}- -"
    with _as_unavailable(), suppress(redis.ResponseError, KeyError):
        return f"{SERVER}{_redis().info('replication')['master_replid']} -"
    return UNKNOWN_SERVER


def has(entry: str) -> bool:
    """Return whether the record has this entry. Raises RecordUnavailable."""
    if connection.vendor != "postgresql":
        return entry in read()
    with _as_unavailable():
        return _redis().zscore(f"quorate:{_NAME}", entry) is not None


def add(entries: Mapping[str, int]) -> bool:
    """Add entries after their commit, or return False. The next comparison with the database adds them."""
    with suppress(RecordUnavailable), _as_unavailable():
        if connection.vendor == "postgresql":
            _redis().eval(_ADD, 1, f"quorate:{_NAME}", *(each for pair in entries.items() for each in pair))
            return True
        with open(_file(), "a", opener=lambda path, flags: os.open(path, flags, 0o600)) as file:
            # The line break comes first, so that a line which a crash has cut off spoils no other.
            file.write("".join(f"\n{entry} {time}" for entry, time in entries.items()))
            file.flush()
            os.fsync(file.fileno())
        return True
    return False


@contextmanager
def _as_unavailable() -> Iterator[None]:
    try:
        yield
    except (redis.RedisError, OSError) as error:
        raise RecordUnavailable from error


def _redis() -> Any:
    return redis_client(app_settings.REDIS_URL, _TIMEOUT_S)


def _file() -> Path:
    return Path(connection.settings_dict["NAME"]).with_name(_NAME)

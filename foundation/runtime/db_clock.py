"""The database's clock, which is the shared time of all machines of a coordinator.

Use it for every timestamp that one machine writes and another compares. This clock can also be set, and its
machine can be suspended, so code that detects a timeout should check `has_jumped_since` first.
"""

import logging
import threading
import time
from datetime import datetime
from typing import Any

from django.db import connection
from django.db.models import DateTimeField, Func, Value
from django.db.models.functions import Now
from django.utils import timezone

logger = logging.getLogger(__name__)

# Smaller differences are ignored, because time servers make small corrections all the time.
MAX_SKEW_S = 5.0
# A query that takes longer than this is too imprecise for comparing clocks.
_SLOW_QUERY_S = 1.0
_WARNING_INTERVAL_S = 600.0


_lock = threading.Lock()
# These hold the last sample (database time and monotonic time), the database time just after the last jump,
# and the monotonic time of the last warning about this machine's clock.
_last_sample: tuple[datetime, float] | None = None
_last_jump: datetime | None = None
_last_warning_at = -_WARNING_INTERVAL_S


def now_for_write() -> Any:
    """Return the current time for an ORM write or filter: an expression on Postgres, a value on SQLite."""
    return Now() if connection.vendor == "postgresql" else timezone.now()


def now_sql() -> tuple[str, list[Any]]:
    """Return the current time as a fragment of raw SQL and its parameters."""
    if connection.vendor == "postgresql":
        return "STATEMENT_TIMESTAMP()", []
    return "%s", [connection.ops.adapt_datetimefield_value(timezone.now())]


def now() -> datetime:
    """Return the database's current time as a datetime. On Postgres this costs a query."""
    return now_and_offset()[0]


def now_column() -> Any:
    """Return an expression that selects the current time as an extra column, which saves a round trip."""
    if connection.vendor == "postgresql":
        return Func(function="clock_timestamp", output_field=DateTimeField())
    return Value(timezone.now(), output_field=DateTimeField())


def now_and_offset() -> tuple[datetime, float]:
    """Return the database's current time, and the seconds by which this machine's clock is ahead of it.

    The offset is 0 if the query was too slow to measure it.
    """
    began = time.monotonic()
    local_time = timezone.now()
    database_time = _database_time() if connection.vendor == "postgresql" else local_time
    ended = time.monotonic()
    if ended - began > _SLOW_QUERY_S:
        return database_time, 0.0
    offset_s = (local_time - database_time).total_seconds()
    _detect_clock_problems(database_time, ended, offset_s)
    return database_time, offset_s


def _database_time() -> datetime:
    with connection.cursor() as cursor:
        cursor.execute("SELECT clock_timestamp()")
        database_time: datetime = cursor.fetchone()[0]
    return database_time


def has_jumped_since(since: datetime) -> bool:
    """Return whether this process saw the clock jump after `since`, which makes elapsed time unreliable."""
    return _last_jump is not None and since < _last_jump


def _detect_clock_problems(database_time: datetime, sampled_at: float, offset_s: float) -> None:
    """Record a sample of the database's clock, and warn if it jumped or differs from the local clock."""
    global _last_sample, _last_jump, _last_warning_at
    with _lock:
        if _last_sample is not None:
            seconds = (database_time - _last_sample[0]).total_seconds() - (sampled_at - _last_sample[1])
            if abs(seconds) > MAX_SKEW_S:
                logger.warning(
                    "the database's clock jumped by %+.0f s: it was changed, or its machine was suspended",
                    seconds,
                )
                _last_jump = database_time
        _last_sample = (database_time, sampled_at)
        if abs(offset_s) > MAX_SKEW_S and sampled_at - _last_warning_at > _WARNING_INTERVAL_S:
            logger.warning(
                "this machine's clock differs from the database's clock by %+.0f s; synchronise both clocks",
                offset_s,
            )
            _last_warning_at = sampled_at

"""The time that all machines of a site share: the database's. What one writes and another compares is of it.

The clock of the database may itself be set, and a machine may sleep: who judges silence asks `jumped`.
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

# Time servers correct small errors all the time. A slow answer says little about the moment.
TOLERATED_S = 5.0
_SLOW_S = 1.0
_REPEAT_S = 600.0


_lock = threading.Lock()
# The last look: the shared time, and this process's monotonic clock; the time after the last jump; and when
# this machine's clock was last said to be wrong.
_seen: tuple[datetime, float] | None = None
_jumped: datetime | None = None
_told = -_REPEAT_S


def stamp() -> Any:
    """Now, as part of a statement: an expression where the database has a clock of its own."""
    return Now() if connection.vendor == "postgresql" else timezone.now()


def in_sql() -> tuple[str, list[Any]]:
    """`stamp` for SQL by hand, with its parameters."""
    if connection.vendor == "postgresql":
        return "STATEMENT_TIMESTAMP()", []
    return "%s", [connection.ops.adapt_datetimefield_value(timezone.now())]


def now() -> datetime:
    """Now, for what Python compares."""
    return look()[0]


def in_query() -> Any:
    """`now` as a column of a query, to be asked beside other things."""
    if connection.vendor == "postgresql":
        return Func(function="clock_timestamp", output_field=DateTimeField())
    return Value(timezone.now(), output_field=DateTimeField())


def look() -> tuple[datetime, float]:
    """Now, and how many seconds this machine's clock is ahead of it."""
    began = time.monotonic()
    own = timezone.now()
    found = _database_time() if connection.vendor == "postgresql" else own
    ended = time.monotonic()
    if ended - began > _SLOW_S:
        return found, 0.0
    ahead = (own - found).total_seconds()
    _compare(found, ended, ahead)
    return found, ahead


def _database_time() -> datetime:
    with connection.cursor() as cursor:
        cursor.execute("SELECT clock_timestamp()")
        found: datetime = cursor.fetchone()[0]
    return found


def jumped(since: datetime) -> bool:
    """Whether the time that has passed since then is not to be believed, as far as this process has seen."""
    return _jumped is not None and since < _jumped


def _compare(found: datetime, at: float, ahead: float) -> None:
    global _seen, _jumped, _told
    with _lock:
        if _seen is not None:
            seconds = (found - _seen[0]).total_seconds() - (at - _seen[1])
            if abs(seconds) > TOLERATED_S:
                logger.warning("the database's clock was set, or its machine has slept: %+.0f s", seconds)
                _jumped = found
        _seen = (found, at)
        if abs(ahead) > TOLERATED_S and at - _told > _REPEAT_S:
            logger.warning("this machine's clock is %+.0f s off the database's: set both right", ahead)
            _told = at

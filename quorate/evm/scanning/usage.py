"""The numbers of requests that the scan has sent to the RPC providers, which charge for them."""

from collections import Counter
from datetime import datetime
from typing import Any

from quorate.deposits.models import ChainCursor


def add_requests(cursor: ChainCursor, sent: Counter[str], now: datetime) -> dict[str, Any]:
    """Return the cursor's columns with the requests of one more pass."""
    hourly = _select_last_day(cursor, now)
    hourly[str(_hour(now))] += sent.total()
    return {"requests": dict(Counter(cursor.requests) + sent), "hourly_requests": dict(hourly)}


def count_daily_requests(cursor: ChainCursor, now: datetime) -> int:
    """Return the requests of this hour and of the 23 hours before it."""
    return _select_last_day(cursor, now).total()


def _select_last_day(cursor: ChainCursor, now: datetime) -> Counter[str]:
    return Counter({hour: n for hour, n in cursor.hourly_requests.items() if int(hour) > _hour(now) - 24})


def _hour(time: datetime) -> int:
    return int(time.timestamp()) // 3600

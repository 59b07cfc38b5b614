"""The retry schedule for failed webhook deliveries (docs/api/webhooks.md)."""

import random
import re
from datetime import UTC, datetime, timedelta
from email.utils import parsedate_to_datetime

# Seconds between attempts. The last of the eleven attempts is about three days after the first.
DELAYS_S = (5, 30, 300, 1800, 7200, 18_000, 36_000, 50_400, 72_000, 86_400)
MAX_ATTEMPTS = len(DELAYS_S) + 1
# Up to this fraction is added at random, so that deliveries that failed together are not retried together.
_JITTER = 0.2
_MAX_WAIT_S = 24 * 3600


def next_retry_time(*, tries: int, retry_after: str, now: datetime) -> datetime | None:
    """Return the time of the next attempt after `tries` failed attempts, or None to give up.

    `retry_after` is the receiver's Retry-After header, or "". It can extend the scheduled delay to at most a
    day, but cannot shorten it.
    """
    if tries >= MAX_ATTEMPTS:
        return None
    wait = DELAYS_S[tries - 1] * (1 + random.uniform(0, _JITTER))  # noqa: S311 - jitter is not a secret
    requested = min(_parse_retry_after(retry_after, now), _MAX_WAIT_S)
    return now + timedelta(seconds=max(wait, requested))


def _parse_retry_after(retry_after: str, now: datetime) -> float:
    """Return the delay in seconds from a Retry-After header, or 0 if the header is missing or invalid.

    The header holds a number of seconds or an HTTP date (RFC 9110, 10.2.3).
    """
    text = retry_after.strip()
    if re.fullmatch(r"[0-9]{1,9}", text):
        return float(text)
    try:
        moment = parsedate_to_datetime(text)
    except ValueError:
        return 0.0
    return (moment.replace(tzinfo=moment.tzinfo or UTC) - now).total_seconds()

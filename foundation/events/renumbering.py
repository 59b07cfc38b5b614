"""The numbers of events after a database restore, which must exceed all the numbers that it has lost.

The sequence continues at the time in microseconds, which grows faster than any outbox and fits into a
JavaScript number. The objects' own versions are lost too, so each event's version is then its sequence.
"""

import time

from django.db import connection

from foundation.events.event_feed import newest_sequence
from foundation.events.models import OutboxEvent

# Only `skip_lost_numbers` takes the sequence this high.
FIRST_RENUMBERED = 10**15


def skip_lost_numbers() -> None:
    set_last_number(max(time.time_ns() // 1000, newest_sequence() + 10**6))


def set_last_number(number: int) -> None:
    table = OutboxEvent._meta.db_table
    with connection.cursor() as cursor:
        if connection.vendor == "postgresql":
            cursor.execute("SELECT setval(pg_get_serial_sequence(%s, 'sequence'), %s)", [table, number])
        else:
            cursor.execute("DELETE FROM sqlite_sequence WHERE name = %s", [table])
            cursor.execute("INSERT INTO sqlite_sequence (name, seq) VALUES (%s, %s)", [table, number])

"""Database sessions that run beside the test's own connection."""

import threading
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import psycopg
from django.db import connection, transaction

from foundation.events.models import OutboxEvent
from foundation.events.outbox import emit

ORGANISATION = str(uuid.uuid4())
PATIENCE = 30.0


def other_session():
    parameters = connection.get_connection_params()
    return psycopg.connect(
        **{name: parameters[name] for name in ("dbname", "host", "port", "user", "password")}
    )


def emit_event(type: str = "quorate.node.online", organisation: str = ORGANISATION) -> OutboxEvent:
    return emit(organisation_id=organisation, type=type, data={})


def in_thread(act: Callable[[], object]) -> threading.Thread:
    def run() -> None:
        try:
            act()
        finally:
            connection.close()

    thread = threading.Thread(target=run)
    thread.start()
    return thread


@contextmanager
def open_transaction(*, commit: bool = True, organisation: str = ORGANISATION) -> Iterator[int]:
    """Another connection that has drawn a number and has not committed; ends with the block."""
    drawn, end = threading.Event(), threading.Event()
    numbers: list[int] = []

    def act() -> None:
        with transaction.atomic():
            numbers.append(emit_event("quorate.node.offline", organisation).sequence)
            drawn.set()
            assert end.wait(PATIENCE)
            transaction.set_rollback(not commit)

    thread = in_thread(act)
    assert drawn.wait(PATIENCE)
    try:
        yield numbers[0]
    finally:
        end.set()
        thread.join(PATIENCE)

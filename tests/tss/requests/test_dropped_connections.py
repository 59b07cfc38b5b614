"""When the database drops a connection during a change of a request, all or none of it happens.

The tests need Postgres: they call `pg_terminate_backend` before each statement in turn.
"""

import threading
from collections.abc import Callable
from itertools import count
from typing import Any

import pytest
from django.db import InterfaceError, OperationalError, connection

from tests.tss.consistency import assert_records_agree
from tests.tss.simulation import SimulatedCoordinator, reload_request
from tss import job_queue, services
from tss.models import Approval, TssRequest, Voter

pytestmark = pytest.mark.django_db(transaction=True)


def cut_before(statement: int, act: Callable[[], object]) -> bool:
    """Run `act` on a connection that is dropped before its nth statement; return whether it had that many."""
    numbers = count(1)
    failures: list[BaseException] = []
    cut = threading.Event()

    def cutting(execute: Callable[..., Any], *args: Any) -> Any:
        if next(numbers) == statement and not cut.is_set():
            cut.set()
            _terminate(connection.connection.info.backend_pid)
        return execute(*args)

    def run() -> None:
        try:
            with connection.execute_wrapper(cutting):
                act()
        except (OperationalError, InterfaceError) as error:
            failures.append(error)
        finally:
            connection.close()

    thread = threading.Thread(target=run)
    thread.start()
    thread.join(timeout=30)
    assert not thread.is_alive()
    assert bool(failures) == cut.is_set(), "a cut connection fails the call, and nothing else does"
    return cut.is_set()


def _terminate(pid: int) -> None:
    """Terminate the backend from a third connection, as an operator would."""

    def run() -> None:
        try:
            with connection.cursor() as cursor:
                cursor.execute("SELECT pg_terminate_backend(%s, 5000)", [pid])
                assert cursor.fetchone() == (True,)
        finally:
            connection.close()

    thread = threading.Thread(target=run)
    thread.start()
    thread.join(timeout=10)
    assert not thread.is_alive()


def cut_everywhere(act: Callable[[], object], unchanged: Callable[[], None]) -> int:
    """Drop the connection before each statement of `act` in turn, and return the number of drops."""
    for statement in count(1):
        if not cut_before(statement, act):
            return statement - 1
        unchanged()
    raise AssertionError


def test_a_dropped_connection_during_request_creation_leaves_no_partial_rows(
    coordinator: SimulatedCoordinator,
) -> None:
    def unchanged() -> None:
        assert not TssRequest.objects.exists()
        assert not Voter.objects.exists()

    assert cut_everywhere(coordinator.request, unchanged) > 5
    assert_records_agree(TssRequest.objects.get())


def test_a_dropped_connection_during_the_last_approval_changes_nothing(
    coordinator: SimulatedCoordinator,
) -> None:
    request = coordinator.request()
    *first, last = coordinator.signers
    for signer in first:
        signer.decide(request)

    def unchanged() -> None:
        assert reload_request(request).state == "AwaitingApproval"
        assert Approval.objects.count() == 2
        assert job_queue.count_open_jobs() == 0

    assert cut_everywhere(lambda: last.decide(request), unchanged) >= 5
    assert reload_request(request).state == "Approved"
    # The node whose answer was lost says it again.
    last.decide(request)
    assert len(job_queue.list_due_jobs()) == 1
    assert_records_agree(request)


def test_a_dropped_connection_during_a_cancellation_changes_nothing(
    coordinator: SimulatedCoordinator,
) -> None:
    request = coordinator.approved()

    def unchanged() -> None:
        assert reload_request(request).state == "Approved"
        assert len(job_queue.list_due_jobs()) == 1

    cuts = cut_everywhere(
        lambda: services.cancel_request(actor=coordinator.actor, request=request), unchanged
    )
    assert cuts > 5
    assert reload_request(request).state == "Cancelled"
    assert_records_agree(request)

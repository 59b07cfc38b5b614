"""Fixtures for the tests of forms: an organisation, and test clients of its administrator and operator."""

import time

import pytest
from django.test import Client as Browser

from foundation.runtime import task_queue
from quorate.dashboard import tasks
from tests.quorate.dashboard.conftest import (
    _reset_throttles,
    ann,
    browser_of,
    coordinator,
    keyed,
    recovery_group,
    root,
)
from tests.services.smtp import provide_smtp
from tests.tss.request_helpers import create_member
from tests.tss.simulation import SimulatedCoordinator

__all__ = ["_reset_throttles", "ann", "coordinator", "keyed", "recovery_group", "root"]


def recently_logged_in(username: str) -> Browser:
    """Return the client of a user who logged in a moment ago."""
    browser = browser_of(username)
    session = browser.session
    session["authenticated_at"] = int(time.time())
    session.save()
    return browser


@pytest.fixture
def ada(coordinator: SimulatedCoordinator) -> Browser:
    """The client of an administrator of the organisation."""
    create_member(coordinator, "ada", "admin")
    return recently_logged_in("ada")


@pytest.fixture
def olga(coordinator: SimulatedCoordinator) -> Browser:
    """The client of an operator."""
    create_member(coordinator, "olga", "operator")
    return recently_logged_in("olga")


@pytest.fixture
def smtp(settings):
    with provide_smtp() as server:
        server.configure(settings)
        yield server


@pytest.fixture
def sweep(monkeypatch):
    """Return a function that runs the periodic task, and each task that it enqueues."""
    monkeypatch.setattr(
        task_queue, "enqueue", lambda name, *args: tasks.send_invitation.app.tasks[name](*args)
    )
    monkeypatch.setattr(tasks.mail_pool, "dispatch", lambda email: email[0](email[1]))
    return tasks.write_letters

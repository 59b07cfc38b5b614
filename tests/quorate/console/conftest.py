"""Fixtures for console tests: an organisation, and test clients of its users."""

import time

import pytest
from django.conf import LazySettings
from django.contrib.auth.models import User
from django.test import Client as Browser

from foundation.audit import throttle
from foundation.runtime.jobs import Job
from quorate.dashboard import tasks
from quorate.webhooks import delivery_worker
from quorate.webhooks.tasks import poll_due_deliveries
from tests.due_jobs import run_lane
from tests.services.smtp import provide_smtp
from tests.tss.conftest import coordinator_for, keyed, recovery_group, unproved
from tests.tss.request_helpers import assign_nodes, create_member
from tests.tss.simulation import SimulatedCoordinator

__all__ = ["keyed", "recovery_group", "unproved"]


@pytest.fixture(autouse=True)
def _reset_throttles(settings: LazySettings) -> None:
    """Reset audit throttling and switch off the page rate limit, because both outlive a test."""
    throttle.reset()
    settings.QUORATE = settings.QUORATE | {"PAGE_RATE": 0}


@pytest.fixture
def coordinator(db: None, request: pytest.FixtureRequest) -> SimulatedCoordinator:
    """A 2-of-3 group. Ann owns the node of Holder A."""
    made = coordinator_for(request)
    assign_nodes(create_member(made, "ann", "approver"), made.signers[0])
    return made


def browser_of(username: str) -> Browser:
    browser = Browser()
    browser.force_login(User.objects.get(username=username))
    return browser


@pytest.fixture
def ann(coordinator: SimulatedCoordinator) -> Browser:
    """The client of an approver who is not staff."""
    return browser_of("ann")


@pytest.fixture
def root(coordinator: SimulatedCoordinator) -> Browser:
    """The client of a superuser."""
    User.objects.create(username="root", is_staff=True, is_superuser=True)
    return browser_of("root")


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
    """Return a function that runs the periodic tasks for e-mails, and the steps of the e-mails."""
    monkeypatch.setattr(Job, "dispatch", lambda job, lane: job is delivery_worker.JOB or run_lane(job, lane))
    return lambda: (tasks.queue_due_emails(), poll_due_deliveries())

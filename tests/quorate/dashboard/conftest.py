"""Fixtures for dashboard tests: an organisation, and test clients of its users."""

import pytest
from django.conf import LazySettings
from django.contrib.auth.models import User
from django.test import Client as Browser

from foundation.audit import throttle
from tests.tss.conftest import coordinator_for, keyed, recovery_group
from tests.tss.request_helpers import assign_nodes, create_member
from tests.tss.simulation import SimulatedCoordinator

__all__ = ["keyed", "recovery_group"]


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

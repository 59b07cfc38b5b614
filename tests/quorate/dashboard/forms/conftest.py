"""Fixtures for the tests of forms: an organisation, and test clients of its administrator and operator."""

import time

import pytest
from django.test import Client as Browser

from tests.quorate.dashboard.conftest import _no_rationing, ann, browser_of, keyed, recovery_group, root, site
from tests.tss.request_helpers import member
from tests.tss.simulation import Site

__all__ = ["_no_rationing", "ann", "keyed", "recovery_group", "root", "site"]


def at_work(username: str) -> Browser:
    """Return the client of a user who logged in a moment ago."""
    browser = browser_of(username)
    session = browser.session
    session["authenticated_at"] = int(time.time())
    session.save()
    return browser


@pytest.fixture
def ada(site: Site) -> Browser:
    """The client of an administrator of the organisation."""
    member(site, "ada", "admin")
    return at_work("ada")


@pytest.fixture
def olga(site: Site) -> Browser:
    """The client of an operator."""
    member(site, "olga", "operator")
    return at_work("olga")

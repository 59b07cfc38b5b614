"""Fixtures for the tests of config/, most of them shared with the tests of vaults/ and tss/."""

from collections.abc import Iterator

import pytest
from pytest_django import Settings

from config.views import readiness
from tests.tss.conftest import site
from tests.vaults.conftest import documented_parameters, other, service_node, tenant

__all__ = ["documented_parameters", "other", "service_node", "site", "tenant"]


@pytest.fixture(autouse=True)
def look_each_time(settings: Settings) -> Iterator[None]:
    """Switch off the cache of /readyz, because tests share a process."""
    settings.QUORATE = settings.QUORATE | {"READINESS_S": -1}
    yield
    readiness.forget()

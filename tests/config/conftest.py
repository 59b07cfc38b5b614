"""Fixtures for the tests of config/, most of them shared with the tests of vaults/ and tss/."""

from collections.abc import Iterator

import pytest
from pytest_django import Settings

from config.views import readiness
from tests.tss.conftest import coordinator
from tests.vaults.conftest import documented_parameters, other_tenant, service_node, tenant

__all__ = ["coordinator", "documented_parameters", "other_tenant", "service_node", "tenant"]


@pytest.fixture(autouse=True)
def uncached_readiness(settings: Settings) -> Iterator[None]:
    """Switch off the cache of /readyz, because tests share a process."""
    settings.QUORATE = settings.QUORATE | {"READINESS_S": -1}
    yield
    readiness.clear_cache()

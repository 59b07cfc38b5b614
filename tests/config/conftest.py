"""Fixtures for the tests of config/, most of them shared with the tests of vaults/ and tss/."""

from collections.abc import Iterator

import pytest
from django.db import connections
from pytest_django import Settings

from config.views import readiness
from tests.tss.conftest import coordinator
from tests.vaults.conftest import documented_parameters, other_tenant, service_node, tenant

__all__ = ["coordinator", "documented_parameters", "other_tenant", "service_node", "tenant"]


@pytest.fixture(autouse=True)
def uncached_readiness(settings: Settings, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Switch off the cache and the time limit of /readyz, and let its checks see the test's transaction."""
    settings.QUORATE = settings.QUORATE | {"READINESS_S": -1}
    monkeypatch.setattr(readiness, "_MAX_WAIT_S", 60)
    test_connection = connections["default"]

    def check_database(run) -> None:
        if not any(block._from_testcase for block in test_connection.atomic_blocks):
            readiness._check_database(run)
            return
        connections["default"] = test_connection
        test_connection.inc_thread_sharing()
        try:
            readiness._check_database(run)
        finally:
            test_connection.dec_thread_sharing()
            del connections["default"]

    monkeypatch.setattr(readiness._database, "_check", check_database)
    _clear_readiness()
    yield
    _clear_readiness()


def _clear_readiness() -> None:
    readiness._database.clear()
    readiness._redis.clear()

"""The fixtures of bin/campaign windows."""

import pytest

from tests.windows.machine import windows_machine


@pytest.fixture(scope="package")
def windows():
    with windows_machine() as machine:
        yield machine

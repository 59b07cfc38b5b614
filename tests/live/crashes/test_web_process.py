"""SIGKILL of one of two web processes, while API clients request signatures."""

import pytest

from tests.campaigns import kill_signing

pytestmark = pytest.mark.story


def test_another_web_process_completes_the_requests() -> None:
    said: list[str] = []
    assert kill_signing.campaign(("web",), said.append) == 0, said

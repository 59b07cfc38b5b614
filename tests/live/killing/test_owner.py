"""kill -9 of the web process that owns a vault, while callers have things signed."""

import pytest

from tests.campaigns import kill_signing

pytestmark = [pytest.mark.slow, pytest.mark.story]


def test_t01_another_process_takes_the_vault_over_from_the_rows() -> None:
    said: list[str] = []
    assert kill_signing.campaign(("owner",), said.append) == 0, said

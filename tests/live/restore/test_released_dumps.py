"""The dump of every release loads, and its key signs."""

import pytest

from tests.campaigns.releases import RELEASES, checkout_release
from tests.campaigns.upgrade import restore_dump


@pytest.mark.campaign
@pytest.mark.timeout(900)
@pytest.mark.parametrize("version", RELEASES)
def test_the_dump_of_a_release_loads_and_signs(version, tmp_path):
    restore_dump(checkout_release(version), tmp_path, print)

"""Each transfer is paid once, whatever fails. bin/test runs a short campaign, and bin/chaos a long one."""

import os
import secrets

import pytest

from tests.live.chaos.campaign import run_campaign

pytestmark = pytest.mark.slow


def test_the_records_equal_the_chain_after_every_kind_of_fault(tmp_path):
    run_campaign(tmp_path, "brief", transfers=17, accounts=5)


@pytest.mark.campaign
@pytest.mark.timeout(0)
def test_the_records_equal_the_chain_after_a_long_campaign(tmp_path):
    seed = os.environ.get("QUORATE_CHAOS_SEED") or secrets.token_hex(4)
    run_campaign(tmp_path, seed, int(os.environ.get("QUORATE_CHAOS_TRANSFERS") or 1000), accounts=5)

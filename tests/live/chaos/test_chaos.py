"""Each transfer is paid once and each deposit confirmed once, whatever fails."""

import os
import secrets

import pytest

from tests.live.chaos.campaign import run_campaign
from tests.live.chaos.deposits import MODES, run_deposit_campaign


@pytest.mark.story
def test_the_records_equal_the_chain_after_every_kind_of_fault(tmp_path):
    run_campaign(tmp_path, "brief", transfers=17, accounts=5)


@pytest.mark.campaign
@pytest.mark.timeout(0)
def test_the_records_equal_the_chain_after_a_long_campaign(tmp_path):
    seed = os.environ.get("QUORATE_CHAOS_SEED") or secrets.token_hex(4)
    run_campaign(tmp_path, seed, int(os.environ.get("QUORATE_CHAOS_TRANSFERS") or 1000), accounts=5)


@pytest.mark.story
@pytest.mark.parametrize("mode", MODES)
def test_each_deposit_is_confirmed_once_despite_faults_reorgs_and_kills(tmp_path, mode):
    run_deposit_campaign(tmp_path, "brief", mode, addresses=20, deposits=24)


@pytest.mark.campaign
@pytest.mark.timeout(0)
@pytest.mark.parametrize("mode", MODES)
def test_each_deposit_is_confirmed_once_in_a_long_campaign(tmp_path, mode):
    seed = os.environ.get("QUORATE_CHAOS_SEED") or secrets.token_hex(4)
    deposits = int(os.environ.get("QUORATE_CHAOS_DEPOSITS") or 1000)
    run_deposit_campaign(tmp_path, seed, mode, addresses=10 * deposits, deposits=deposits)

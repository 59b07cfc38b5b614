"""The chaos campaign for deposits on geth as an archive node, which cannot be made to reorganise."""

import os
import secrets

import pytest

from tests.live.chaos.deposits import MODES, run_deposit_campaign

pytestmark = [pytest.mark.campaign, pytest.mark.timeout(0)]


@pytest.mark.parametrize("mode", MODES)
def test_each_deposit_is_confirmed_once_despite_a_lying_provider(tmp_path, mode):
    seed = os.environ.get("QUORATE_CHAOS_SEED") or secrets.token_hex(4)
    deposits = int(os.environ.get("QUORATE_CHAOS_DEPOSITS") or 100)
    run_deposit_campaign(tmp_path, seed, mode, addresses=deposits, deposits=deposits, on_geth=True)

"""The stored messages of @solana/kit and the table of EVM networks are what the current libraries have."""

import json

import pytest

from chains.evm_networks import COIN_DECIMALS, NETWORKS
from tests.chains.library_transactions import KIT_FILE, SOLANA
from tests.live.differential.anvil import run_node

pytestmark = pytest.mark.story

# viem spells these coins differently, and does not mark local chains as test networks.
_VIEM_SYMBOLS = {97: "tBNB", 100: "XDAI", 11142220: "S-CELO"}
_LOCAL_CHAINS = (1337, 31337)


def test_solana_kit_still_builds_the_stored_test_messages(tmp_path):
    built = run_node("build_with_kit.cjs", json.dumps(SOLANA))
    (copy := tmp_path / KIT_FILE.name).write_text(built)
    assert built == KIT_FILE.read_text(), f"if the script has changed, copy {copy} to {KIT_FILE}"


def test_viem_lists_every_network_with_the_same_coin():
    listed = json.loads(run_node("list_viem_chains.cjs"))
    for each in NETWORKS.values():
        is_test = each.is_test and each.id not in _LOCAL_CHAINS
        assert [each.id, _VIEM_SYMBOLS.get(each.id, each.coin), COIN_DECIMALS, is_test] in listed

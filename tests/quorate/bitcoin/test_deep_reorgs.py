"""The scan leaves final blocks by itself only for more verified work, and if no record is touched."""

import pytest

from quorate.bitcoin import metrics
from quorate.bitcoin.scanning import deep_reorgs
from tests.quorate.bitcoin.conftest import BTC, NETWORK

pytestmark = [pytest.mark.paired, pytest.mark.security]
COMMAND = f"`quorate manage bitcoin accept-reorg --network {NETWORK} --block "


def read_alerts():
    values = {each.name: each.samples[0].value for each in metrics.collect()}
    return [each for each in ("halted", "deep_reorg") if values[f"quorate_bitcoin_{each}"]]


@pytest.fixture
def funded(bitcoin):
    """A vault with a coin in block 9, which ten empty blocks follow."""
    bitcoin.fund("1")
    bitcoin.mine(8)
    return bitcoin


def assert_halted(bitcoin, problem, block):
    bitcoin.follow()
    assert read_alerts() == ["halted"]
    for message in (bitcoin.total("error"), bitcoin.post().json["error_message"]):
        assert problem in message
        assert f"{COMMAND}{block}`" in message
    assert bitcoin.total("block_number", "balance") == (19, "1")


def test_the_scan_follows_more_work_with_an_alert_and_finds_the_new_deposits(funded):
    funded.node.reorg(10)
    funded.node.pay({funded.address(): 2 * BTC})
    funded.node.mine(10)
    assert_halted(funded, "has not shown more work", 9)
    funded.mine(1)
    assert (read_alerts(), funded.total("error", "available")) == (["deep_reorg"], (None, "3"))
    assert funded.post().status == 201


def test_a_recorded_transaction_in_a_replaced_block_halts_the_network(funded):
    funded.node.reorg(11)
    funded.node.mine(20)
    assert_halted(funded, "have recorded transactions", 8)


def test_more_blocks_are_not_more_work(bitcoin, monkeypatch):
    bitcoin.fund("1")
    with monkeypatch.context() as harder:
        harder.setattr("tests.bitcoin_nodes._BITS", 0x2007FFFF)
        harder.setattr("tests.bitcoin_nodes._TARGET", 0x07FFFF << 232)
        bitcoin.mine(8)
    bitcoin.node.reorg(8)
    bitcoin.node.mine(30)
    assert_halted(bitcoin, "has not shown more work", 11)


def test_work_that_a_header_only_claims_halts_the_network(funded, monkeypatch):
    funded.node.reorg(7)
    funded.node.mine(1)
    monkeypatch.setattr("tests.bitcoin_nodes._BITS", 0x1D00FFFF)
    funded.node.mine(8)
    assert_halted(funded, "could not be verified", 12)


def test_headers_without_blocks_halt_the_network(funded):
    funded.node.reorg(7)
    funded.node.mine(8)
    funded.node.overrides = {"getblock": lambda *_: None}
    assert_halted(funded, "could not be verified", 12)


def test_a_fork_beyond_the_limit_halts_the_network(funded, monkeypatch):
    funded.node.reorg(7)
    funded.node.mine(8)
    monkeypatch.setattr(deep_reorgs, "MAX_FINAL_REORG", 6)
    assert_halted(funded, "no common block", "LAST_COMMON_BLOCK")
    monkeypatch.setattr(deep_reorgs, "MAX_FINAL_REORG", 7)
    funded.follow()
    assert read_alerts() == ["deep_reorg"]

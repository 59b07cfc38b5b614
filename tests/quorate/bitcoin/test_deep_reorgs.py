"""The scan leaves final blocks by itself only for more verified work, and if no record is touched."""

import itertools
from copy import copy
from unittest.mock import Mock

import httpx2
import pytest
from django.conf import settings
from django.utils import timezone

from quorate.bitcoin import metrics
from quorate.bitcoin.models import ScannedBlock
from quorate.bitcoin.scanning import deep_reorgs
from quorate.bitcoin.statement import BitcoinSource
from quorate.networks.providers import failover
from tests.bitcoin_nodes import RpcError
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
    for answer in (Mock(side_effect=RpcError(-5, "Block not found")), Mock(return_value=None)):
        funded.node.overrides = {"getblock": answer}
        assert_halted(funded, "could not be verified", 12)
    funded.node.overrides = {"getblock": Mock(side_effect=httpx2.ReadTimeout(""))}
    funded.follow()
    assert read_alerts() == ["halted"]


def test_an_outage_during_the_verification_pauses_the_network_without_a_halt(funded):
    funded.send()
    funded.node.mempool.clear()
    funded.node.reorg(7)
    funded.node.pay({funded.address(): 2 * BTC})
    funded.node.mine(8)
    for method, answer in (
        ("getblockheader", httpx2.ReadTimeout("")),
        ("getblockheader", httpx2.Response(429)),
        ("getblockheader", RpcError(-28, "Loading block index")),
        ("getblock", RpcError(-32005, "Busy")),
        ("getblock", httpx2.Response(503)),
        ("getblockcount", httpx2.ConnectError("")),
    ):
        funded.node.overrides = {method: Mock(side_effect=itertools.repeat(answer))}
        funded.follow()
        assert (read_alerts(), funded.node.mempool) == ([], {}), answer
        assert funded.total("block_number", "balance") == (19, "1")
        assert funded.total("error").endswith("Try again later.")
        refusal = funded.post(fee_rate="2")
        assert (refusal.status, "is not verified yet" in refusal.json["error_message"]) == (503, True)
    assert "figures may be wrong" in str(BitcoinSource(funded.account).load_coverage(timezone.now()).warnings)
    funded.node.overrides = {}
    funded.follow()
    assert (read_alerts(), funded.total("error", "available")) == (["deep_reorg"], (None, "2"))
    assert (len(funded.node.mempool), funded.post().status) == (1, 201)


def test_a_url_on_the_old_chain_does_not_end_the_pause(funded, monkeypatch):
    stalled = copy(funded.node)
    stalled.blocks, stalled.url = list(stalled.blocks), "http://quorate:secret@stalled.example"
    client = httpx2.Client(
        transport=httpx2.MockTransport(
            lambda request: (stalled if "stalled" in request.url.host else funded.node).respond(request)
        )
    )
    monkeypatch.setattr(failover, "_client", lambda: client)
    monkeypatch.setitem(settings.QUORATE, "BITCOIN_NODES", {NETWORK: [stalled.url, funded.node.url]})
    funded.node.reorg(7)
    funded.node.mine(8)
    funded.node.overrides = {"getblockheader": Mock(side_effect=httpx2.ReadTimeout(""))}
    funded.follow()
    assert (read_alerts(), funded.post().status) == ([], 503)


def test_a_fork_beyond_the_limit_halts_the_network(funded, monkeypatch):
    funded.node.reorg(7)
    funded.node.mine(8)
    monkeypatch.setattr(deep_reorgs, "MAX_FINAL_REORG", 6)
    assert_halted(funded, "no common block", "LAST_COMMON_BLOCK")
    monkeypatch.setattr(deep_reorgs, "MAX_FINAL_REORG", 7)
    funded.follow()
    assert read_alerts() == ["deep_reorg"]


def test_a_fork_from_before_the_first_scanned_block_is_followed_within_the_limit(bitcoin, monkeypatch):
    assert bitcoin.total("block_number") == ScannedBlock.objects.earliest("number").number + 3 == 8
    bitcoin.node.reorg(6)
    bitcoin.node.mine(7)
    monkeypatch.setattr(deep_reorgs, "MAX_FINAL_REORG", 5)
    bitcoin.follow()
    assert (read_alerts(), "no common block" in bitcoin.total("error")) == (["halted"], True)
    monkeypatch.setattr(deep_reorgs, "MAX_FINAL_REORG", 6)
    bitcoin.follow()
    assert (read_alerts(), bitcoin.total("error", "block_number")) == (["deep_reorg"], (None, 9))

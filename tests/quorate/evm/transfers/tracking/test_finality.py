"""A transfer ends only in a final block, and says so if that takes too long."""

import httpx2
import pytest
from django.conf import settings

from quorate.evm.transfers.tracking.finality import MIN_REFUSALS
from tests.quorate.payments.conftest import read_gauge
from tests.quorate.payments.fake_chain import FakeBlock, FakeChain

pytestmark = pytest.mark.paired

REFUSALS = {
    "geth": {"error": {"code": -32000, "message": "finalized block not found"}},
    "Besu": {"error": {"code": -39001, "message": "Unknown block"}},
    "null": {"result": None},
}


def refuse_finalized(body=REFUSALS["Besu"]):
    return lambda _, parameters: httpx2.Response(200, json=body) if parameters[:1] == ["finalized"] else None


def age_chain(pipeline, blocks=64, seconds=1800):
    for _ in range(blocks):
        pipeline.chain.mine()
    pipeline.chain.blocks[-1].time += seconds
    for _ in range(MIN_REFUSALS):
        pipeline.track()


def test_finality_follows_the_configured_depth(pipeline, monkeypatch):
    monkeypatch.setitem(settings.QUORATE, "ETHEREUM_CONFIRMATIONS", {1: 3})
    transfer = pipeline.broadcast()
    age_chain(pipeline, blocks=2)
    assert pipeline.state(transfer) == "Mined"
    age_chain(pipeline, blocks=1)
    assert pipeline.state(transfer) == "Confirmed"


@pytest.mark.parametrize("refusal", REFUSALS)
def test_a_chain_without_finality_needs_64_blocks_and_30_minutes(pipeline, refusal):
    transfer, pipeline.chain.intercept = pipeline.broadcast(), refuse_finalized(REFUSALS[refusal])
    age_chain(pipeline, blocks=63)
    assert pipeline.state(transfer) == "Mined"
    age_chain(pipeline, blocks=1, seconds=0)
    assert pipeline.state(transfer) == "Mined"
    age_chain(pipeline, blocks=0)
    assert pipeline.state(transfer) == "Confirmed"


def test_one_refusal_does_not_start_the_fallback(pipeline):
    transfer, chain = pipeline.broadcast(), pipeline.chain
    chain.intercept = refuse_finalized()
    for _ in range(64):
        chain.mine()
    chain.blocks[-1].time += 1800
    pipeline.track()
    assert pipeline.state(transfer) == "Mined"


def test_a_chain_that_had_a_final_block_never_gets_the_fallback(pipeline):
    transfer = pipeline.broadcast()
    age_chain(pipeline, blocks=1, seconds=0)
    pipeline.chain.intercept = refuse_finalized()
    age_chain(pipeline)
    assert pipeline.state(transfer) == "Mined"


@pytest.mark.parametrize("second", [None, 502], ids=["has finality", "is down"])
def test_the_fallback_needs_the_refusal_of_every_provider(pipeline, second):
    transfer, pipeline.chain.intercept = pipeline.broadcast(), refuse_finalized()
    pipeline.add_provider(lambda *_: second and httpx2.Response(second))
    age_chain(pipeline)
    assert pipeline.state(transfer) == "Mined"


def test_a_transfer_that_does_not_become_final_gets_a_reason_and_a_metric(pipeline, monkeypatch):
    transfer = pipeline.broadcast()
    age_chain(pipeline, blocks=1, seconds=0)
    assert (pipeline.get(transfer)["state_reason"], read_gauge("quorate_transfers_not_final")["1"]) == ("", 0)
    monkeypatch.setitem(settings.QUORATE, "TRANSFER_FINAL_S", -1)
    age_chain(pipeline, blocks=1, seconds=0)
    assert "ETHEREUM_CONFIRMATIONS" in pipeline.get(transfer)["state_reason"]
    assert [state for _, state in pipeline.events(transfer)].count("Mined") == 2
    assert read_gauge("quorate_transfers_not_final")["1"] == 1
    pipeline.settle()
    assert (pipeline.state(transfer), transfer.state_reason) == ("Confirmed", "")
    assert read_gauge("quorate_transfers_not_final")["1"] == 0


@pytest.mark.parametrize(("is_fork", "state"), [(True, "Mined"), (False, "Confirmed")])
def test_finality_from_another_url_is_ignored_if_that_url_is_on_a_fork(pipeline, is_fork, state):
    transfer, chain = pipeline.broadcast(), pipeline.chain
    chain.mine()
    other = FakeChain(blocks=[chain.blocks[0], FakeBlock() if is_fork else chain.blocks[1], FakeBlock()])
    other.finalize()
    chain.intercept = refuse_finalized()
    pipeline.add_provider(
        lambda method, parameters: httpx2.Response(200, json={"result": getattr(other, method)(*parameters)})
    )
    pipeline.track()
    shown = pipeline.get(transfer)
    assert (shown["state"], "disagree about block 1" in str(shown["provider_error"])) == (state, is_fork)


@pytest.mark.parametrize(("age", "state"), [(60, "Mined"), (7200, "Confirmed")])
def test_finality_is_read_from_another_url_if_the_final_block_of_the_first_is_stale(pipeline, age, state):
    transfer, chain = pipeline.broadcast(), pipeline.chain
    chain.blocks[0].time -= age
    chain.intercept = refuse_finalized({"result": chain.eth_getBlockByNumber("0x0", False)})
    pipeline.add_provider(lambda *_: None)
    pipeline.settle()
    assert pipeline.state(transfer) == state


def test_a_timeout_does_not_start_the_finality_fallback(pipeline):
    def hang(_, parameters):
        if parameters[:1] == ["finalized"]:
            raise httpx2.ReadTimeout("timed out")

    transfer, pipeline.chain.intercept = pipeline.broadcast(), hang
    age_chain(pipeline)
    assert pipeline.state(transfer) == "Mined"


def test_an_overdue_transfer_gets_its_reason_while_finality_cannot_be_read(pipeline, monkeypatch):
    transfer, pipeline.chain.intercept = pipeline.broadcast(), refuse_finalized()
    pipeline.add_provider(lambda *_: httpx2.Response(502))
    monkeypatch.setitem(settings.QUORATE, "TRANSFER_FINAL_S", -1)
    age_chain(pipeline, blocks=1, seconds=0)
    assert "ETHEREUM_CONFIRMATIONS" in pipeline.get(transfer)["state_reason"]

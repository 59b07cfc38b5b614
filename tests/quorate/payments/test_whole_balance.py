"""Transfers of the whole balance, estimates and batches, through the API."""

import httpx2
import pytest

from foundation.events.models import OutboxEvent
from quorate.payments.models import Account, Transfer
from tests.quorate.payments.conftest import RECIPIENT
from tests.quorate.payments.fake_chain import GWEI
from tss.models import TssRequest

pytestmark = pytest.mark.paired


def estimate(pipeline, **changes):
    body = {"chain_id": 1, "from": pipeline.sender, "to": RECIPIENT, "asset": "ETH", "amount": "1"}
    return pipeline.api.post(f"{pipeline.path}/transfers/estimate", body | changes)


def post_batch(pipeline, *changes):
    row = {"to": RECIPIENT, "asset": "USDC", "amount": "5"}
    rows = [row | {"external_id": f"row-{number}"} | change for number, change in enumerate(changes)]
    body = {"chain_id": 1, "from": pipeline.sender, "transfers": rows}
    return pipeline.api.post(f"{pipeline.path}/transfers/batch", body)


@pytest.mark.parametrize("base_fee", [GWEI, None])
def test_the_whole_balance_of_a_coin_leaves_nothing_and_is_sent_once(pipeline, base_fee):
    pipeline.chain.base_fee = base_fee
    transfer = pipeline.broadcast(amount="all", external_id="sweep")
    assert pipeline.newest_request(transfer).signed_request == ""
    pipeline.settle()
    assert pipeline.chain.eth_getBalance(pipeline.sender, "latest") == "0x0"
    assert pipeline.create(amount="all", external_id="sweep") == transfer
    for other in ({"asset": "USDC"}, {"to": pipeline.sender}):
        assert pipeline.post(amount="all", external_id="sweep", **other).error[1] == 2040


def test_the_whole_balance_leaves_out_what_is_queued(pipeline):
    pipeline.create(asset="USDC", amount="400")
    assert pipeline.post(asset="USDC", amount="all").json["amount"] == "600"
    assert estimate(pipeline, asset="USDC", amount="all").json["refusal"]["reason"] == "empty"


def test_named_fees_are_kept_and_taken_from_the_whole_balance(pipeline):
    found = estimate(pipeline, amount="all", max_fee_per_gas=str(10 * GWEI)).json
    assert (found["amount"], found["max_fee"]) == ("99.99979", "0.00021")
    assert found["max_priority_fee_per_gas"] == str(GWEI)


def test_an_estimate_creates_nothing_and_its_numbers_make_the_same_transfer(pipeline):
    models = Account, Transfer, TssRequest, OutboxEvent
    before = [model.objects.count() for model in models]
    found = estimate(pipeline, amount="all", external_id="sweep").json
    assert [model.objects.count() for model in models] == before
    assert (found["refusal"], found["transfer_id"], found["max_fee"]) == (None, None, "0.0000525")

    names = ("amount", "gas", "max_fee_per_gas", "max_priority_fee_per_gas")
    transfer = pipeline.create(external_id="sweep", **{name: found[name] for name in names})
    assert estimate(pipeline, amount="all", external_id="sweep").json == found | {
        "transfer_id": str(transfer.pk)
    }


@pytest.mark.core
def test_an_estimate_says_how_much_gas_is_missing(pipeline):
    pipeline.chain.eth_getBalance = lambda *_: hex(10**13)
    found = estimate(pipeline, asset="USDC", amount="all").json
    assert (found["amount"], found["max_fee"], found["missing_gas"]) == ("1000", "0.0007", "0.00069")
    assert (
        found["refusal"]["reason"] == estimate(pipeline, amount="all").json["refusal"]["reason"] == "no_gas"
    )
    assert estimate(pipeline).json["refusal"]["reason"] == "other"


def test_an_estimate_returns_the_refusal_of_the_request_but_fails_on_bad_input_and_outages(pipeline):
    group = {"target_group_id": str(pipeline.coordinator.vault.pk)}
    refusal, error = estimate(pipeline, **group).json["refusal"], pipeline.post(**group).json
    assert (refusal["error_code"], refusal["error_message"]) == (error["error_code"], error["error_message"])
    assert estimate(pipeline, amount="ALL").error == (400, 2006, "amount")
    pipeline.chain.intercept = lambda *_: httpx2.Response(502)
    assert estimate(pipeline).status == 503


def test_a_batch_has_one_request_and_is_created_once(pipeline):
    rows = post_batch(pipeline, {}, {"asset": "ETH", "description": "rent"}).json["data"]
    assert [(row["nonce"], row["asset"], row["description"]) for row in rows] == [
        (0, "USDC", ""),
        (1, "ETH", "rent"),
    ]
    assert rows[0]["tss_request_id"] == rows[1]["tss_request_id"]
    assert post_batch(pipeline, {}, {"asset": "ETH"}).json["data"] == rows
    assert post_batch(pipeline, {"external_id": "new"}, {"asset": "ETH"}).error[1:] == (
        2040,
        "transfers[1].external_id",
    )
    assert Transfer.objects.count() == 2


@pytest.mark.core
def test_a_batch_with_one_bad_row_creates_nothing(pipeline):
    for change, field in (
        ({"amount": "all"}, "transfers[1].amount"),
        ({"from": RECIPIENT}, "transfers[1].from"),
        ({"description": "x" * 1001}, "transfers[1].description"),
        ({"external_id": "row-0"}, "external_id"),
        ({"amount": "996"}, "amount"),
    ):
        assert post_batch(pipeline, {}, change).error[2] == field
    assert post_batch(pipeline).status == post_batch(pipeline, *[{}] * 65).status == 400
    assert not Transfer.objects.exists()

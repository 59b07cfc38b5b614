"""Holders are not asked for a fee that the mempool refuses. tests/live/bitcoind has this on a real node."""

import pytest

from quorate.bitcoin.models import BitcoinAttempt
from quorate.bitcoin.transfers.mempool_fees import advise_fee
from tests.bitcoin_nodes import RpcError

pytestmark = pytest.mark.paired
REPLACEMENT = f"insufficient fee, rejecting replacement {'ab' * 32}"


def forbid(*_):
    raise RpcError(-32601, "Method not found")


def test_no_rate_is_below_the_floor_of_a_full_mempool(bitcoin):
    bitcoin.fund("1", "1")
    transfer = bitcoin.send()
    bitcoin.node.overrides = {"getmempoolinfo": lambda: {"mempoolminfee": 0.00012}}
    for reply in (bitcoin.post(fee_rate="11.9"), bitcoin.change(transfer, "speed_up", fee_rate="11.9")):
        assert "at least 12 sat/vB" in reply.json["error_message"]
    assert bitcoin.replace(transfer, "speed_up").fee_rate == 12_000
    assert bitcoin.create(amount="0.1").attempts.get().fee_rate == 12_000


@pytest.mark.parametrize(
    "answer", [forbid, lambda: {"size": 0}, lambda: {"mempoolminfee": 1}, lambda: {"mempoolminfee": "NaN"}]
)
def test_without_a_credible_floor_only_a_rate_that_no_node_relays_is_refused(bitcoin, answer):
    bitcoin.fund("1")
    bitcoin.node.overrides = {"getmempoolinfo": answer}
    assert "at least 0.1 sat/vB" in bitcoin.post(fee_rate="0.099").json["error_message"]
    assert bitcoin.post(fee_rate="0.1").status == 201


def test_a_replacement_pays_for_descendants_but_a_huge_fee_needs_the_callers_consent(bitcoin):
    bitcoin.fund("1")
    transfer = bitcoin.send()
    bitcoin.node.overrides = {"getmempoolentry": lambda _: {"fees": {"descendant": 0.0002}}}
    assert "spend its outputs" in bitcoin.change(transfer, "speed_up", fee_rate="20").json["error_message"]
    attempt = bitcoin.replace(transfer, "speed_up")
    assert attempt.fee == 20_000 + attempt.virtual_size
    bitcoin.node.overrides = {"getmempoolentry": lambda _: {"fees": {"descendant": 0.1}}}
    assert bitcoin.change(transfer, "cancel").error == (400, 2006, "max_fee")
    assert bitcoin.change(transfer, "cancel", max_fee="0.11").status == 201


def test_a_replacement_adds_the_increment_of_the_provider(bitcoin):
    bitcoin.fund("1")
    transfer = bitcoin.send()
    policy = {"mempoolminfee": 0.00001, "incrementalrelayfee": 0.00005}
    bitcoin.node.overrides = {"getmempoolinfo": lambda: policy}
    assert bitcoin.change(transfer, "speed_up", fee_rate="6").error == (400, 2006, "fee_rate")
    assert bitcoin.replace(transfer, "speed_up").fee_rate == 7000


def test_an_approved_fee_is_sent_again_without_the_limit_of_the_node(bitcoin):
    def send(text, *options):
        if options != (0,):
            raise RpcError(-25, "Fee exceeds maximum configured by user (e.g. -maxtxfee, maxfeerate)")
        return bitcoin.node.rpc("sendrawtransaction", text)

    bitcoin.fund("1")
    bitcoin.node.overrides = {"sendrawtransaction": send}
    assert bitcoin.state(bitcoin.send()) == "Broadcast"


# Bitcoin Knots 29.4 has given these texts.
@pytest.mark.parametrize(
    ("refusal", "rate"),
    [
        ("min relay fee not met, 200 < 1000", "11"),
        (f"{REPLACEMENT}, less fees than conflicting txs; 0.000002 < 0.000093", "94"),
        (f"{REPLACEMENT}, not enough additional fees to relay; 0.00000001 < 0.000005", "7.99"),
        (f"{REPLACEMENT}; new feerate 0.00002000 BTC/kvB <= old feerate 0.00003120 BTC/kvB", "4.12"),
        ("bad-txns-inputs-missingorspent", ""),
    ],
)
def test_a_refusal_names_the_rate_that_is_needed(refusal, rate):
    advice = advise_fee(BitcoinAttempt(fee=200, virtual_size=100, refusal=refusal))
    assert f"Speed it up with a fee_rate of at least {rate} sat/vB" in advice if rate else advice == ""

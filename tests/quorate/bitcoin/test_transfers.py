"""A transfer reserves its coins, pays at most once, and is ended only by the final spender of its anchor."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from django.db import connection

from chains.bitcoin.transaction import TxOutput
from quorate.bitcoin import provider
from quorate.bitcoin.transfers import signing
from quorate.bitcoin.transfers.funding import CoinSelector, encode_psbt
from tests.bitcoin_nodes import RpcError
from tests.quorate.bitcoin.conftest import BTC, PAYEE, outside_address
from tests.tss.simulation import SYSTEM
from tss.builders import RequestParams
from tss.services import cancel_request, create_request, replace_request, resubmit_request
from vaults.errors import ServiceError
from vaults.models import Node
from wire.intents.sign_batch import PSBT, SignBatch, SignPayload

pytestmark = pytest.mark.paired


def message(reply):
    return reply.json["error_message"]


@pytest.mark.core
@pytest.mark.embedded
def test_a_transfer_pays_once_and_its_change_is_spent_only_when_final(bitcoin):
    (coin,) = bitcoin.fund("1")
    estimate = bitcoin.post("transfers/estimate", external_id=None).json
    transfer = bitcoin.send(external_id="a")
    assert (transfer.anchor, estimate["fee"], estimate["fee_rate"]) == (coin, "0.00000468", "2")
    assert bitcoin.total("available", "reserved", "pending_change") == ("0", "1", "0.49999532")
    # An empty block must not free the coin.
    bitcoin.node.mine_only()
    bitcoin.follow()
    assert f"transfer {transfer.pk}" in message(bitcoin.post(amount="0.1"))
    bitcoin.mine(1)
    assert (
        "not final yet" in bitcoin.post("transfers/estimate", amount="0.1").json["refusal"]["error_message"]
    )
    bitcoin.node.reorg(1)
    bitcoin.mine(1)
    assert bitcoin.total("reserved", "balance") == ("1", "1")
    bitcoin.mine()
    states = ["AwaitingApproval", "Signed", "Broadcast", "Mined", "Broadcast", "Mined", "Confirmed"]
    assert [state for _, state in bitcoin.events("transfer")] == states
    assert (bitcoin.post(external_id="a").json["fee_paid"], bitcoin.paid()) == ("0.00000468", [0.5])
    assert [each["path"][-3:] for each in bitcoin.read("balances/addresses")] == ["1/0", "1/1", "1/2", "1/3"]
    assert len(bitcoin.read("deposits")) == 1
    attempts = [transfer.attempts.get(), *(bitcoin.create(amount="0.01").attempts.get() for _ in range(2))]
    assert len({script for each in attempts for script, _ in each.change}) == 12


def test_concurrent_requests_share_no_coin_and_no_id_on_any_network(bitcoin):
    def at_once(*calls):
        def run(call):
            try:
                return call().json.get("error_code", 0)
            finally:
                connection.close()

        with ThreadPoolExecutor(len(calls)) as threads:
            return sorted(threads.map(run, calls))

    bitcoin.fund("1", "1", "0.1", "0.1")
    assert at_once(*[bitcoin.post] * 3) == [0, 0, 2029]
    assert at_once(
        lambda: bitcoin.post(external_id="both", amount="0.01"),
        lambda: bitcoin.pipeline.post(external_id="both"),
    ) == [0, 2040]
    bitcoin.pipeline.create(external_id="evm")
    bitcoin.create(external_id="btc", amount="0.01")
    for reply in (
        bitcoin.post(external_id="evm"),
        bitcoin.pipeline.post(external_id="btc"),
        bitcoin.post(external_id="btc"),
    ):
        assert reply.json["error_code"] == 2040


def test_coins_are_freed_only_if_signing_never_began(bitcoin):
    bitcoin.fund("1")
    assert bitcoin.change(bitcoin.create(), "cancel").json["state"] == "Cancelled"
    rejected = bitcoin.create()
    request = bitcoin.pipeline.reject()
    bitcoin.follow()
    assert bitcoin.state(rejected) == "Cancelled"
    with pytest.raises(ServiceError, match="transfer"):
        resubmit_request(actor=SYSTEM, request=request)
    failed = bitcoin.create()
    bitcoin.pipeline.fail(final=True)
    bitcoin.mine()
    assert (bitcoin.state(failed), bitcoin.total("available")) == ("AwaitingApproval", "0")
    bitcoin.replace(failed, "cancel")
    bitcoin.mine(2)
    assert (bitcoin.state(failed), failed.outcome) == ("AwaitingApproval", "Cancelled")
    bitcoin.mine(1)
    assert (bitcoin.state(failed), bitcoin.paid()) == ("Cancelled", [])


def test_a_speed_up_adds_only_a_final_coin_and_the_original_can_still_win(bitcoin):
    (anchor,) = bitcoin.fund("0.500003")
    transfer = bitcoin.send(max_fee="0.0001")
    other = bitcoin.node.pay({bitcoin.address(): BTC})
    bitcoin.node.mine_only(bitcoin.node.rpc("getrawtransaction", other))
    for _ in range(2):
        bitcoin.follow()
        assert "not final yet" in message(bitcoin.change(transfer, "speed_up"))
        bitcoin.node.mine_only()
    bitcoin.follow()
    for body, problem in (
        ({"fee_rate": "3"}, "must be at least 3.727"),
        ({"fee_rate": "99"}, "max_fee"),
        ({"fee_rate": "9", "rise": 50}, "rise"),
    ):
        assert problem in message(bitcoin.change(transfer, "speed_up", **body))
    with pytest.raises(ServiceError, match="Bitcoin transfer"):
        replace_request(actor=SYSTEM, request=transfer.attempts.get().request)
    for action, payments in (("speed_up", transfer.payments), ("cancel", ())):
        attempt = bitcoin.replace(transfer, action)
        assert (attempt.inputs, list(bitcoin.node.mempool)) == (
            [anchor, f"{other}:0"],
            [attempt.transaction_hash],
        )
        assert signing.get_spend(attempt.request).psbt.transaction.outputs[: -len(attempt.change)] == payments
    bitcoin.node.mine_only(transfer.attempts.first().signed)
    bitcoin.mine(2)
    assert (bitcoin.state(transfer), transfer.fee_paid, bitcoin.total("available")) == ("Confirmed", 300, "1")


def test_no_answer_to_a_broadcast_ends_a_transfer(bitcoin):
    def refuse(_):
        raise RpcError(-25, "bad-txns-inputs-missingorspent")

    def throttle(_):
        raise RpcError(-32005, "the key secret has no credits")

    bitcoin.fund("1")
    bitcoin.node.overrides = {"sendrawtransaction": refuse}
    transfer = bitcoin.send()
    bitcoin.mine()
    assert bitcoin.state(transfer) == "Signed"
    bitcoin.node.overrides = {"sendrawtransaction": throttle}
    bitcoin.follow()
    assert "(JSON-RPC error -32005)" in bitcoin.total("error")
    assert (bitcoin.state(transfer), "missingorspent" in transfer.state_reason) == ("Signed", True)
    bitcoin.node.overrides = {}
    bitcoin.follow()
    assert (bitcoin.state(transfer), transfer.state_reason) == ("Broadcast", "")
    bitcoin.node.mempool.clear()
    bitcoin.follow()
    bitcoin.mine()
    assert bitcoin.state(transfer) == "Confirmed"


def test_a_coin_that_is_spent_elsewhere_is_shown_at_once_and_never_replaced_silently(bitcoin):
    anchor, second, third = bitcoin.fund("0.4", "0.15", "0.2")
    transfer = bitcoin.create()
    bitcoin.spend_elsewhere([second], [(outside_address(2), 0.1)])
    assert bitcoin.state(transfer) == "AwaitingApproval"
    assert second in transfer.state_reason
    bitcoin.sign()
    bitcoin.mine()
    assert (bitcoin.state(transfer), transfer.attempts.count()) == ("Signed", 1)
    assert bitcoin.replace(transfer, "speed_up").inputs == [anchor, third]
    bitcoin.spend_elsewhere([anchor], [(PAYEE, 0.3)])
    assert (bitcoin.state(transfer), transfer.outcome, bitcoin.total("reserved")) == (
        "Broadcast",
        "Replaced",
        "0.2",
    )
    bitcoin.mine(2)
    assert (bitcoin.state(transfer), bitcoin.total("available")) == ("Replaced", "0.2")
    assert "before you pay again" in transfer.state_reason


def test_an_unknown_transaction_confirms_a_transfer_but_one_output_pays_only_one(bitcoin):
    coins = bitcoin.fund("1", "1")
    transfers = [bitcoin.send(), bitcoin.send()]
    txid = bitcoin.spend_elsewhere(coins, [(PAYEE, 0.5), (bitcoin.address(0, 1), 1.4)])
    bitcoin.mine(2)
    assert [*map(bitcoin.state, transfers), transfers[0].transaction_hash] == ["Confirmed", "Replaced", txid]


def test_many_outputs_credit_customers_and_spend_none_of_the_recipients_coins(bitcoin):
    ann = bitcoin.allocate("ann").json["address"]
    bitcoin.node.pay({ann: BTC})
    (own,) = bitcoin.fund("5")
    outputs = [{"to": to, "amount": "0.001"} for to in (ann, *map(outside_address, range(199)))]
    transfer = bitcoin.send(to=None, amount=None, outputs=outputs)
    bitcoin.mine()
    (deposit,) = bitcoin.read("deposits", "internal=true")
    assert (transfer.anchor, deposit["creditable"], deposit["transfer_id"]) == (own, True, str(transfer.pk))
    assert bitcoin.api.get(f"/transfers/{transfer.pk}").json["outputs"] == outputs


def test_selection_counts_the_parents_bytes_and_the_inputs_and_skips_dust(bitcoin):
    crowd = {outside_address(each): 1000 for each in range(3190)}
    for _ in range(3):
        bitcoin.node.pay({bitcoin.address(): BTC} | crowd)
    bitcoin.fund("0.6")
    assert "fewer if large transactions paid them" in message(bitcoin.post(amount="2.9"))
    assert len(bitcoin.create(amount="2.5").attempts.get().inputs) == 3
    for _ in range(6):
        bitcoin.node.pay({bitcoin.address(each): 1000 for each in range(12)})
    bitcoin.mine()
    assert "lack 0.000122 " in message(bitcoin.post(amount="1.0001", fee_rate="20"))
    assert "at most 64 coins" in message(bitcoin.post(amount="1.00059", fee_rate="1"))


def test_uploaded_psbts_and_transfers_respect_each_others_coins(bitcoin):
    bitcoin.fund("1")
    transfer = bitcoin.create()
    psbt = encode_psbt(
        transfer, CoinSelector(transfer, [TxOutput(9000, transfer.payments[0].script)], 9000, None).fund()
    )
    upload = RequestParams(
        actor=bitcoin.pipeline.coordinator.actor,
        vault=bitcoin.vault,
        type="Sign",
        batch=SignBatch("ecdsa", "", (), (SignPayload(PSBT, psbt),)),
    )
    with pytest.raises(ServiceError, match=f"reserved for transfer {transfer.pk}"):
        create_request(upload)
    bitcoin.change(transfer, "cancel")
    (change := bitcoin.account.addresses.filter(branch=1, index=3)).delete()
    request = create_request(upload)
    assert change.exists()
    assert f"request {request.pk}" in message(bitcoin.post())
    cancel_request(actor=SYSTEM, request=request)
    bitcoin.create()


@pytest.mark.core
def test_a_transfer_is_refused_with_the_reason(bitcoin, monkeypatch):
    bitcoin.fund("1")
    assert "max_fee: must be at least 0.00000282" in message(bitcoin.post(max_fee="0.00000281"))
    assert "BITCOIN_NODES" in message(bitcoin.post(network="btc", to="1BitcoinEaterAddressDontSendf59kuE"))
    monkeypatch.setattr(provider, "REGTEST", "")
    for estimate in ({"errors": ["Insufficient data"]}, {"feerate": 0.5}):
        bitcoin.node.overrides = {"estimatesmartfee": lambda _, estimate=estimate: estimate}
        assert "fee_rate: is required" in message(bitcoin.post())
    Node.objects.update(software="0.5.0")
    assert "Upgrade" in message(bitcoin.post(fee_rate="1"))

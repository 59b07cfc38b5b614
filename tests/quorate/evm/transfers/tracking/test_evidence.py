"""A token payment counts as paid or unpaid only on evidence, and otherwise stays open."""

from datetime import timedelta

import httpx2
import pytest
from django.utils import timezone

from quorate.evm.transfers.tracking import inclusion
from quorate.payments.models import Transfer
from tests.quorate.payments.conftest import RECIPIENT, read_gauge
from tests.quorate.payments.fake_chain import TOKEN, transfer_log

pytestmark = pytest.mark.paired

OTHER = "0x000000000000000000000000000000000000800A"
TRACERS = ["debug_traceTransaction", "trace_replayTransaction"]


def change_results(pipeline, method, **changes):
    """Return an interceptor that replaces these fields in the results of a method."""

    def intercept(name, parameters):
        if name == method and (result := getattr(pipeline.chain, method)(*parameters)):
            return httpx2.Response(200, json={"result": result | changes})
        return None

    return intercept


def change_receipts(pipeline, **changes):
    pipeline.chain.intercept = change_results(pipeline, "eth_getTransactionReceipt", **changes)


def mine(pipeline):
    pipeline.chain.mine()
    pipeline.track()


def summary(pipeline, transfer):
    shown = pipeline.get(transfer)
    return shown["state"], shown["outcome"], shown["amount_received"]


@pytest.mark.parametrize("logs", [[], None])
def test_a_payment_is_confirmed_when_its_logs_arrive_late(pipeline, logs):
    pipeline.chain.tracers = TRACERS
    transfer = pipeline.broadcast(asset="USDC", amount="250")
    change_receipts(pipeline, logs=logs)
    pipeline.settle()
    assert (summary(pipeline, transfer), pipeline.payment_events()) == (("Mined", "Mined", None), ["sent"])
    assert "Do not pay again" in pipeline.get(transfer)["state_reason"]
    assert read_gauge("quorate_transfers_unsettled") == {"1": 1, "5": 0}
    change_receipts(pipeline)
    pipeline.track()
    assert summary(pipeline, transfer) == ("Confirmed", "Confirmed", "250")
    assert (pipeline.get(transfer)["state_reason"], pipeline.payment_events()) == ("", ["sent", "mined"])
    assert read_gauge("quorate_transfers_unsettled") == {"1": 0, "5": 0}


def test_logs_from_a_second_provider_confirm_a_token_transfer(pipeline):
    transfer = pipeline.broadcast(asset="USDC")
    change_receipts(pipeline, logs=[])
    pipeline.add_provider(lambda *_: None)
    pipeline.settle()
    assert summary(pipeline, transfer) == ("Confirmed", "Confirmed", "1")


def test_logs_from_another_block_do_not_confirm_a_token_transfer(pipeline):
    transfer = pipeline.broadcast(asset="USDC")
    change_receipts(pipeline, logs=[])
    pipeline.add_provider(change_results(pipeline, "eth_getTransactionReceipt", blockHash=f"0x{'1' * 64}"))
    pipeline.settle()
    assert summary(pipeline, transfer) == ("Mined", "Mined", None)


def test_logs_that_vanish_do_not_undo_a_payment(pipeline):
    transfer = pipeline.broadcast(asset="USDC")
    mine(pipeline)
    change_receipts(pipeline, logs=[])
    pipeline.settle()
    assert summary(pipeline, transfer) == ("Confirmed", "Confirmed", "1")


def test_the_warning_returns_after_an_older_worker_has_cleared_it(pipeline):
    transfer = pipeline.broadcast(asset="USDC")
    change_receipts(pipeline, logs=[])
    pipeline.settle()
    Transfer.objects.update(state_reason="")
    pipeline.track()
    assert "Do not pay again" in pipeline.get(transfer)["state_reason"]


def test_only_a_transfer_event_that_matches_the_payment_confirms_it(pipeline):
    transfer, sender = pipeline.broadcast(asset="USDC"), pipeline.sender
    right = transfer_log(TOKEN, sender, RECIPIENT, 10**6)
    wrong = {
        "another contract": transfer_log(OTHER, sender, RECIPIENT, 10**6),
        "another sender": transfer_log(TOKEN, OTHER, RECIPIENT, 10**6),
        "another recipient": transfer_log(TOKEN, sender, OTHER, 10**6),
        "no address": right | {"topics": [*right["topics"][:2], f"0x01{right['topics'][2][4:]}"]},
        "nothing": transfer_log(TOKEN, sender, RECIPIENT, 0),
        "removed": right | {"removed": True},
        "another event": right | {"topics": [f"0x{'8c' * 32}", *right["topics"][1:]]},
        "ERC-721": right | {"topics": [*right["topics"], right["data"]], "data": "0x"},
        "no amount": right | {"data": "0x"},
    }
    for name, log in wrong.items():
        change_receipts(pipeline, logs=[log])
        pipeline.settle()
        assert (name, summary(pipeline, transfer)) == (name, ("Mined", "Mined", None))
    words = "".join(each[2:] for each in (*right["topics"][1:], right["data"]))
    change_receipts(pipeline, logs=[right | {"topics": right["topics"][:1], "data": f"0x{words}"}])
    pipeline.track()
    assert summary(pipeline, transfer) == ("Confirmed", "Confirmed", "1")


def test_a_token_with_a_transfer_fee_shows_what_arrived(pipeline):
    transfer, pipeline.chain.token_fee = pipeline.broadcast(asset="USDC", amount="100"), 2 * 10**6
    pipeline.settle()
    assert summary(pipeline, transfer) == ("Confirmed", "Confirmed", "98")
    assert pipeline.get(transfer)["state_reason"].startswith("Only 98 of 100 USDC arrived")


@pytest.mark.parametrize("tracer", TRACERS)
def test_a_trace_shows_that_a_token_returned_false(pipeline, tracer):
    transfer = pipeline.broadcast(asset="USDC")
    pipeline.chain.token_accepts, pipeline.chain.tracers = False, [tracer]
    mine(pipeline)
    assert summary(pipeline, transfer) == ("Mined", "Reverted", None)
    pipeline.chain.tracers = []  # The provider has pruned the state.
    pipeline.settle()
    assert (pipeline.state(transfer), pipeline.payment_events()) == ("Reverted", ["sent", "failed"])
    assert transfer.state_reason.startswith("The token returned false.")


def test_only_a_trace_of_the_call_that_returned_false_is_evidence(pipeline):
    transfer = pipeline.broadcast(asset="USDC")
    pipeline.chain.token_accepts, pipeline.chain.tracers = False, TRACERS[:1]
    for change in (
        {"output": "0x"},
        {"output": None},
        {"to": OTHER},
        {"input": "0x"},
        {"error": "out of gas"},
    ):
        pipeline.chain.intercept = change_results(pipeline, TRACERS[0], **change)
        pipeline.settle()
        assert (change, summary(pipeline, transfer)) == (change, ("Mined", "Mined", None))
    pipeline.chain.intercept = lambda *_: None
    pipeline.add_provider(change_results(pipeline, TRACERS[0], output=f"0x{1:064x}"))
    pipeline.track()
    assert summary(pipeline, transfer) == ("Mined", "Mined", None)


def test_a_transfer_event_confirms_the_payment_even_if_the_token_returned_false(pipeline):
    transfer = pipeline.broadcast(asset="USDC")
    pipeline.chain.token_accepts, pipeline.chain.tracers = False, TRACERS
    mine(pipeline)
    change_receipts(pipeline, logs=[transfer_log(TOKEN, pipeline.sender, RECIPIENT, 10**6)])
    pipeline.settle()
    assert summary(pipeline, transfer) == ("Confirmed", "Confirmed", "1")


@pytest.mark.released
@pytest.mark.parametrize(
    ("stored", "accepts", "state"), [("Reverted", True, "Confirmed"), ("Confirmed", False, "Mined")]
)
def test_an_outcome_that_release_0_3_0_recorded_is_judged_again(pipeline, stored, accepts, state):
    transfer = pipeline.broadcast(asset="USDC")
    mine(pipeline)
    Transfer.objects.update(outcome=stored, amount_received=None)
    pipeline.chain.token_accepts = accepts
    pipeline.settle()
    assert (pipeline.state(transfer), transfer.outcome) == (state, state)


def test_no_state_becomes_final_without_a_fresh_receipt(pipeline):
    transfer = pipeline.broadcast()
    change_receipts(pipeline, status="0x0")
    mine(pipeline)
    for change in ({"blockHash": None}, {"blockHash": f"0x{'1' * 64}"}, {"status": "0x2"}):
        change_receipts(pipeline, **change)
        pipeline.settle()
        assert summary(pipeline, transfer) == ("Mined", "Reverted", None)
    change_receipts(pipeline)
    pipeline.track()
    assert summary(pipeline, transfer) == ("Confirmed", "Confirmed", "1")


def test_a_failure_that_another_provider_denies_is_an_unknown_outcome(pipeline):
    transfer = pipeline.broadcast()
    change_receipts(pipeline, status="0x0")
    pipeline.add_provider(lambda *_: None)
    pipeline.settle()
    assert (summary(pipeline, transfer), pipeline.payment_events()) == (("Mined", "Mined", None), ["sent"])
    assert "another that it succeeded" in pipeline.get(transfer)["state_reason"]


def test_a_failure_after_the_event_was_seen_is_an_unknown_outcome(pipeline):
    transfer = pipeline.broadcast(asset="USDC")
    mine(pipeline)
    change_receipts(pipeline, status="0x0", logs=[])
    for _ in range(2):
        pipeline.settle()
        assert summary(pipeline, transfer) == ("Mined", "Mined", None)
    change_receipts(pipeline)
    pipeline.track()
    assert summary(pipeline, transfer) == ("Confirmed", "Confirmed", "1")


def test_a_reorg_discards_the_evidence(pipeline):
    transfer = pipeline.broadcast(asset="USDC")
    mine(pipeline)
    pipeline.chain.reorg()
    pipeline.track()
    assert (pipeline.state(transfer), transfer.amount_received) == ("Broadcast", None)
    pipeline.chain.token_accepts = False
    pipeline.settle()
    assert summary(pipeline, transfer) == ("Mined", "Mined", None)


def test_unknown_outcomes_hold_up_no_later_transfer(pipeline, monkeypatch):
    monkeypatch.setattr(inclusion, "STEP_SIZE", 1)
    unknown, later = pipeline.broadcast(asset="USDC"), pipeline.broadcast()
    pipeline.chain.token_accepts = False
    pipeline.settle()
    assert (pipeline.state(unknown), pipeline.state(later)) == ("Mined", "Confirmed")
    assert pipeline.create().nonce == 2


def test_an_outcome_that_stays_unknown_is_checked_rarely_and_reported_once(pipeline):
    transfer, chain = pipeline.broadcast(asset="USDC"), pipeline.chain
    chain.token_accepts = False
    pipeline.settle()
    events, long_ago = pipeline.events(transfer), timezone.now() - timedelta(days=1)
    Transfer.objects.update(updated_at=long_ago, checked_at=long_ago, mined_at=long_ago)
    chain.calls.clear()
    pipeline.track()
    pipeline.track()
    assert (chain.calls["debug_traceTransaction"], pipeline.events(transfer)) == (1, events)
    assert (pipeline.get(transfer)["provider_error"], read_gauge("quorate_transfers_not_final")["1"]) == (
        None,
        0,
    )


def test_a_log_that_cannot_be_read_does_not_hide_the_receipt(pipeline):
    transfer, paid = pipeline.broadcast(asset="USDC"), transfer_log(TOKEN, pipeline.sender, RECIPIENT, 10**6)
    change_receipts(pipeline, logs=[None, {}, paid | {"topics": None}, paid | {"data": "0x0"}, paid])
    pipeline.settle()
    assert summary(pipeline, transfer) == ("Confirmed", "Confirmed", "1")


def test_a_url_that_hangs_is_not_awaited_for_each_unknown_outcome(pipeline):
    awaited = []

    def hang(method, _):
        awaited.append(method)
        raise httpx2.ReadTimeout("timed out")

    for _ in range(2):
        pipeline.broadcast(asset="USDC")
    pipeline.chain.token_accepts = False
    pipeline.add_provider(hang)
    pipeline.settle()
    pipeline.track()
    assert len(awaited) == len(["receipt", *TRACERS])


@pytest.mark.parametrize("pruned", ["receipt", "block"])
def test_pruned_history_holds_up_no_later_transfer(pipeline, monkeypatch, pruned):
    def prune(_, parameters):
        if parameters[:1] == [old.transaction_hash if pruned == "receipt" else "0x1"]:
            return httpx2.Response(200, json={"error": {"code": 4444, "message": "pruned history"}})
        return None

    monkeypatch.setattr(inclusion, "STEP_SIZE", 1)
    old = pipeline.broadcast()
    mine(pipeline)
    later, pipeline.chain.intercept = pipeline.broadcast(), prune
    pipeline.settle()
    pipeline.track()
    assert (pipeline.state(old), pipeline.state(later)) == ("Mined", "Confirmed")


def test_a_reorg_of_an_unknown_outcome_is_noticed_behind_a_later_transfer(pipeline):
    first, chain = pipeline.broadcast(asset="USDC"), pipeline.chain
    pipeline.broadcast(asset="USDC")
    chain.token_accepts = False
    mine(pipeline)
    # This is what a pass leaves behind if the block is replaced between the receipts of the two transfers.
    Transfer.objects.filter(pk=first.pk).update(block_hash=f"0x{'1' * 64}")
    pipeline.track()
    pipeline.track()
    assert ("reorged", "Broadcast") in pipeline.events(first)
    assert pipeline.get(first)["block_hash"] == chain.blocks[1].hash


@pytest.mark.parametrize(
    "change", [{"blockHash": None}, {"blockHash": f"0x{'1' * 64}"}], ids=["none", "stale"]
)
def test_a_missing_receipt_gets_a_reason_and_is_taken_from_another_url(pipeline, change):
    transfer, chain = pipeline.broadcast(), pipeline.chain
    change_receipts(pipeline, **change)
    mine(pipeline)
    assert (pipeline.state(transfer), transfer.state_reason) == ("Broadcast", "")
    chain.blocks[1].time -= 600
    mine(pipeline)
    assert "no RPC provider has the receipt" in pipeline.get(transfer)["state_reason"]
    pipeline.add_provider(lambda *_: None)
    pipeline.settle()
    assert (pipeline.state(transfer), transfer.state_reason) == ("Confirmed", "")


def test_a_nonce_used_by_an_unknown_transaction_is_explained_in_the_state_reason(pipeline):
    """An EIP-7702 authorisation uses a nonce in the transaction of another account."""
    transfer = pipeline.broadcast()
    pipeline.chain.intercept = change_results(pipeline, "eth_getBlockByNumber", transactions=[])
    pipeline.chain.mine()
    pipeline.chain.blocks[1].time -= 600
    pipeline.chain.eth_getTransactionReceipt = lambda _: None
    mine(pipeline)
    assert "cannot say by which transaction" in pipeline.get(transfer)["state_reason"]

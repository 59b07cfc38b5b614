"""A signed transfer is paid once and reports its true state, whatever the provider and the chain do."""

from datetime import timedelta

import httpx2
import pytest
from django.conf import settings
from django.db import transaction
from django.utils import timezone

from foundation.events.models import OutboxEvent
from quorate.evm import accounts
from quorate.evm.transfers.orders import OrderedTransfers
from quorate.evm.transfers.preparation import TransferOrder
from quorate.evm.transfers.tracking import broadcast
from quorate.payments import lifecycle
from quorate.payments.models import Account, Attempt, Transfer
from tests.quorate.payments.conftest import RECIPIENT, read_gauge
from tests.quorate.payments.fake_chain import ETHER, GWEI, FakeBlock, RpcFailure, SentTransaction
from tss.errors import StaleRowError
from tss.services import can_resubmit, replace_request, retry_request
from wire.signing.transfer_request import EvmCall

pytestmark = pytest.mark.paired


@pytest.mark.core
def test_a_transfer_goes_from_approval_to_a_final_block(pipeline):
    transfer = pipeline.broadcast()
    pipeline.chain.mine()
    pipeline.track()
    (mined,) = pipeline.chain.mined()
    shown = pipeline.get(transfer)
    assert (shown["state"], shown["outcome"], shown["transaction_hash"]) == ("Mined", "Confirmed", mined.hash)
    assert (shown["nonce"], shown["block_number"], shown["fee_paid"]) == (0, 1, "0.000042")
    pipeline.chain.finalize()
    pipeline.track()
    states = ["AwaitingApproval", "Signed", "Broadcast", "Mined", "Confirmed"]
    assert [state for _, state in pipeline.events(transfer)] == states
    assert pipeline.payment_events() == ["sent", "mined"]
    assert (pipeline.chain.paid_to(RECIPIENT), Account.objects.get().look_at) == (ETHER, None)


def test_a_reverted_transaction_never_counts_as_paid(pipeline):
    transfer = pipeline.broadcast()
    pipeline.chain.mine(reverted=True)
    pipeline.track()
    assert (pipeline.state(transfer), transfer.outcome) == ("Mined", "Reverted")
    pipeline.settle()
    assert (pipeline.state(transfer), transfer.fee_paid) == ("Reverted", 42_000 * GWEI)
    assert pipeline.payment_events() == ["sent", "failed"]


UNKNOWN_OUTCOMES = {
    "gateway error": httpx2.Response(503, json={"message": "upstream"}),
    "rate limit": httpx2.Response(429),
    "rate limit in JSON": httpx2.Response(200, json={"error": {"code": -32005, "message": "slow down"}}),
    "no result": httpx2.Response(200, json={"jsonrpc": "2.0", "id": 1}),
    "null": httpx2.Response(200, json={"result": None}),
    "another hash": httpx2.Response(200, json={"result": "0x" + "11" * 32}),
    "HTML": httpx2.Response(200, text="<html>"),
}


@pytest.mark.parametrize("accepted", [True, False])
def test_a_broadcast_with_an_unknown_outcome_leaves_the_transfer_signed(pipeline, accepted):
    transfer, chain = pipeline.create(), pipeline.chain
    pipeline.sign()
    for name, response in UNKNOWN_OUTCOMES.items():

        def intercept(method, parameters, response=response):
            if method != "eth_sendRawTransaction":
                return None
            if accepted and not chain.mempool:
                chain.eth_sendRawTransaction(*parameters)
            return httpx2.Response(response.status_code, content=response.content)

        chain.intercept = intercept
        pipeline.track()
        assert (name, pipeline.state(transfer), pipeline.payment_events()) == (name, "Signed", [])
    assert "unavailable" in Account.objects.get().provider_error
    chain.intercept = lambda *_: None
    pipeline.settle()
    assert (pipeline.state(transfer), chain.paid_to(RECIPIENT)) == ("Confirmed", ETHER)
    assert Account.objects.get().provider_error == ""


def test_a_failing_broadcast_does_not_stop_the_tracking_of_mined_transfers(pipeline):
    first, second = pipeline.broadcast(), pipeline.create()
    pipeline.sign(second)
    pipeline.chain.intercept = lambda method, _: httpx2.Response(502) if "send" in method else None
    Account.objects.update(failures=20)
    pipeline.settle()
    account = Account.objects.get()
    assert (pipeline.state(first), pipeline.state(second)) == ("Confirmed", "Signed")
    assert "HTTP status 502" in account.provider_error
    assert account.look_at <= timezone.now() + timedelta(seconds=10)


def test_failing_receipts_do_not_stop_broadcasts(pipeline):
    first, second = pipeline.broadcast(), pipeline.create()
    pipeline.chain.mine()
    pipeline.sign(second)
    pipeline.chain.intercept = lambda method, _: httpx2.Response(502) if "Receipt" in method else None
    pipeline.track()
    assert (pipeline.state(first), pipeline.state(second)) == ("Broadcast", "Broadcast")


@pytest.mark.core
def test_a_refused_transaction_stays_open_and_is_sent_again(pipeline):
    def refuse(method, _):
        if method == "eth_sendRawTransaction":
            raise RpcFailure("insufficient funds for gas")

    transfer = pipeline.create()
    pipeline.sign()
    pipeline.chain.intercept = refuse
    pipeline.track()
    pipeline.track(later=True)
    assert (pipeline.state(transfer), pipeline.payment_events()) == ("Signed", [])
    assert "insufficient funds for gas" in transfer.state_reason
    pipeline.chain.intercept = lambda *_: None
    pipeline.settle()
    assert (pipeline.state(transfer), transfer.state_reason) == ("Confirmed", "")


def test_a_dropped_transaction_is_broadcast_again_and_keeps_its_nonce(pipeline):
    first = pipeline.broadcast()
    pipeline.chain.mempool.clear()
    assert pipeline.create().nonce == 1
    pipeline.settle()
    assert (pipeline.state(first), pipeline.payment_events()) == ("Confirmed", ["sent", "mined"])


@pytest.mark.parametrize(("dropped", "sends"), [(True, 2), (False, 1)])
def test_the_transactions_behind_a_dropped_one_do_not_wait_for_their_backoff(pipeline, dropped, sends):
    first, _ = pipeline.broadcast(), pipeline.broadcast()
    Attempt.objects.update(send_at=timezone.now() + timedelta(days=1))
    first.attempts.update(send_at=None)
    if dropped:
        pipeline.chain.mempool.clear()
    pipeline.chain.calls.clear()
    pipeline.track()
    assert (pipeline.chain.calls["eth_sendRawTransaction"], len(pipeline.chain.mempool)) == (sends, 2)


def test_a_receipt_from_an_orphaned_block_is_not_recorded(pipeline):
    transfer, chain = pipeline.broadcast(), pipeline.chain
    chain.mine()
    stale = chain.eth_getTransactionReceipt(transfer.transaction_hash) | {"blockHash": f"0x{'1' * 64}"}
    chain.intercept = lambda method, _: (
        httpx2.Response(200, json={"result": stale}) if method.endswith("Receipt") else None
    )
    pipeline.track()
    assert (pipeline.state(transfer), transfer.outcome) == ("Broadcast", "")


def test_a_reorg_is_reported_and_the_transfers_are_paid_once(pipeline):
    transfers = [pipeline.broadcast(), pipeline.broadcast()]
    pipeline.chain.mine()
    pipeline.track()
    pipeline.chain.reorg()
    pipeline.track()
    for transfer in transfers:
        assert pipeline.events(transfer)[-2:] == [("updated", "Mined"), ("reorged", "Broadcast")]
        assert (pipeline.state(transfer), transfer.block_number, transfer.fee_paid) == (
            "Broadcast",
            None,
            None,
        )
    pipeline.settle()
    assert [pipeline.state(each) for each in transfers] == ["Confirmed"] * 2
    assert pipeline.chain.paid_to(RECIPIENT) == 2 * ETHER


def test_a_missing_receipt_does_not_mean_that_the_transfer_was_replaced(pipeline):
    transfer = pipeline.broadcast()
    pipeline.chain.intercept = lambda method, _: (
        httpx2.Response(200, json={"result": None}) if method.endswith("Receipt") else None
    )
    pipeline.settle()
    assert (pipeline.state(transfer), transfer.outcome) == ("Broadcast", "")
    pipeline.chain.intercept = lambda *_: None
    pipeline.track()
    assert pipeline.state(transfer) == "Confirmed"


def test_a_foreign_transaction_replaces_the_transfer_only_when_its_block_is_final(pipeline):
    transfer, chain = pipeline.broadcast(), pipeline.chain
    foreign = chain.send_foreign(pipeline.sender, 0, EvmCall(bytes(range(20)), 5, b""))
    for _ in range(7):
        chain.mine()
    pipeline.track()
    assert (pipeline.state(transfer), transfer.outcome, transfer.block_number) == ("Broadcast", "Replaced", 1)
    pipeline.settle()
    shown = pipeline.get(transfer)
    assert (shown["state"], shown["replaced_by_hash"], shown["fee_paid"]) == ("Replaced", foreign.hash, None)


@pytest.mark.core
def test_a_signature_that_only_a_holder_completed_is_found_on_the_chain(pipeline):
    transfer = pipeline.create()
    pipeline.fail(final=True)
    pipeline.track()
    assert (pipeline.state(transfer), "may exist" in transfer.state_reason) == ("AwaitingApproval", True)
    filler = Transfer.objects.get(fills_gap=True)
    completed = pipeline.chain.send_foreign(pipeline.sender, 0, transfer.call)
    pipeline.settle()
    assert (pipeline.state(transfer), transfer.transaction_hash) == ("Confirmed", completed.hash)
    assert (pipeline.state(filler), pipeline.newest_request(filler).state) == ("Replaced", "Cancelled")


def test_a_transfer_that_failed_during_signing_is_final_only_when_its_nonce_is_used(pipeline):
    transfer = pipeline.create()
    pipeline.fail(final=True)
    pipeline.settle()
    assert pipeline.state(transfer) == "AwaitingApproval"
    pipeline.sign(Transfer.objects.get(fills_gap=True))
    pipeline.settle()
    assert (pipeline.state(transfer), pipeline.chain.paid_to(RECIPIENT)) == ("Cancelled", 0)


@pytest.mark.parametrize(
    ("action", "state", "paid"), [("speed_up", "Confirmed", ETHER), ("cancel", "Cancelled", 0)]
)
def test_a_replacement_uses_the_same_nonce(pipeline, action, state, paid):
    transfer = pipeline.broadcast()
    assert pipeline.api.post(f"/transfers/{transfer.pk}/{action}").status == 201
    assert pipeline.api.post(f"/transfers/{transfer.pk}/{action}", {"rise": 50}).error[:2] == (400, 2029)
    pipeline.sign(transfer)
    pipeline.settle()
    (mined,) = pipeline.chain.mined()
    assert (pipeline.state(transfer), pipeline.chain.paid_to(RECIPIENT)) == (state, paid)
    assert (transfer.included_hash, transfer.fee_paid) == (mined.hash, 21_000 * (GWEI + mined.fields.tip))
    assert mined.fields.tip == GWEI * 5 // 4


def test_a_cancellation_that_loses_leaves_the_transfer_paid(pipeline):
    transfer = pipeline.broadcast()
    pipeline.api.post(f"/transfers/{transfer.pk}/cancel")
    pipeline.settle()
    assert (pipeline.state(transfer), pipeline.newest_request(transfer).state) == ("Confirmed", "Cancelled")
    assert pipeline.api.post(f"/transfers/{transfer.pk}/cancel", {}).error[:2] == (400, 2029)


def test_a_cancellation_made_through_the_sign_request_cancels_its_transfer(pipeline):
    transfer = pipeline.broadcast()
    replace_request(actor=pipeline.coordinator.actor, request=pipeline.newest_request(), call_off=True)
    pipeline.sign()
    pipeline.settle()
    assert (pipeline.state(transfer), pipeline.chain.paid_to(RECIPIENT)) == ("Cancelled", 0)


def test_two_workers_report_a_change_once(pipeline):
    transfer = pipeline.create()
    stale = Transfer.objects.get()
    lifecycle.change_transfer(transfer, to="Signed")
    with pytest.raises(StaleRowError):
        lifecycle.change_transfer(stale, to="Cancelled")
    with pytest.raises(ValueError, match="cannot become Confirmed"):
        lifecycle.change_transfer(transfer, to="Confirmed")
    assert pipeline.events(transfer) == [("created", "AwaitingApproval"), ("updated", "Signed")]


def test_the_metrics_count_stuck_transfers(pipeline, monkeypatch):
    pipeline.broadcast()
    assert read_gauge("quorate_transfers_stuck") == {"1": 0, "5": 0}
    monkeypatch.setitem(settings.QUORATE, "TRANSFER_STUCK_S", -1)
    assert read_gauge("quorate_transfers_stuck") == {"1": 1, "5": 0}
    pipeline.settle()
    assert read_gauge("quorate_transfers_stuck") == {"1": 0, "5": 0}


def refuse_broadcasts(pipeline, is_refused):
    def intercept(method, parameters):
        if method == "eth_sendRawTransaction" and is_refused(
            SentTransaction.parse(bytes.fromhex(parameters[0][2:])).fields
        ):
            raise RpcFailure("exceeds the configured cap")

    pipeline.chain.intercept = intercept


def test_a_refused_transfer_can_be_cancelled_and_only_then_counts_as_refused(pipeline):
    refuse_broadcasts(pipeline, lambda fields: fields.gas > 21_000)
    transfer = pipeline.create(gas=20_000_000)
    pipeline.sign()
    pipeline.track()
    pipeline.api.post(f"/transfers/{transfer.pk}/cancel")
    pipeline.sign()
    pipeline.settle()
    assert ("updated", "Broadcast") not in pipeline.events(transfer), "only the cancellation was broadcast"
    assert (pipeline.state(transfer), pipeline.payment_events()) == (
        "Cancelled",
        ["sent", "mined", "refused"],
    )


def test_the_original_is_sent_again_if_its_speed_up_is_refused(pipeline):
    transfer = pipeline.broadcast()
    original = transfer.transaction_hash
    refuse_broadcasts(pipeline, lambda fields: fields.tip > GWEI)
    pipeline.api.post(f"/transfers/{transfer.pk}/speed_up")
    pipeline.sign()
    pipeline.chain.mempool.clear()
    pipeline.track()
    assert pipeline.get(transfer)["transaction_hash"] == original
    pipeline.settle()
    assert (pipeline.state(transfer), transfer.transaction_hash) == ("Confirmed", original)


def test_pruned_state_keeps_one_transfer_open_but_not_the_others(pipeline):
    first, second, chain = pipeline.broadcast(), pipeline.broadcast(), pipeline.chain
    chain.send_foreign(pipeline.sender, 0, EvmCall(bytes(range(20)), 5, b""))
    chain.mine()
    chain.intercept = lambda _, parameters: (
        httpx2.Response(403) if parameters == [pipeline.sender, "0x1"] else None
    )
    pipeline.settle()
    assert (pipeline.state(first), pipeline.state(second)) == ("Broadcast", "Confirmed")
    assert "may have been paid" in first.state_reason


def test_a_signature_from_a_late_retry_is_collected(pipeline):
    transfer = pipeline.create()
    request = pipeline.fail()
    transfer.attempts.update(state="lost")
    retry_request(actor=pipeline.coordinator.actor, request=request)
    pipeline.sign()
    pipeline.settle()
    assert pipeline.state(transfer) == "Confirmed"


def test_a_failed_request_is_retried_after_a_pause(pipeline, monkeypatch):
    transfer = pipeline.create()
    pipeline.fail()
    pipeline.track()
    assert (pipeline.newest_request().state, pipeline.create().nonce) == ("Failed", 1)
    monkeypatch.setattr("quorate.payments.attempts.RETRY_DELAY", timedelta(0))
    pipeline.track()
    assert pipeline.newest_request(transfer).state == "Approved"


def test_tracking_resumes_when_a_removed_provider_returns(pipeline, monkeypatch):
    transfer = pipeline.broadcast()
    with monkeypatch.context() as patch:
        patch.setitem(settings.QUORATE, "ETHEREUM_NODES", {})
        pipeline.track()
    pipeline.settle()
    assert pipeline.state(transfer) == "Confirmed"


def test_the_request_of_a_transfer_cannot_be_resubmitted_outside_the_queue(pipeline):
    pipeline.create()
    assert not can_resubmit(pipeline.reject())


def test_a_speed_up_that_the_balance_cannot_cover_is_refused(pipeline):
    transfer = pipeline.broadcast(amount="99.9999")
    pipeline.chain.base_fee = 50 * GWEI
    reply = pipeline.api.post(f"/transfers/{transfer.pk}/speed_up", {})
    assert "insufficient funds" in reply.json["error_message"]
    assert transfer.attempts.count() == 1
    assert pipeline.api.post(f"/transfers/{transfer.pk}/cancel", {}).status == 201


def test_the_request_of_a_speed_up_is_cancelled_once_the_original_is_mined(pipeline):
    transfer = pipeline.broadcast()
    assert pipeline.api.post(f"/transfers/{transfer.pk}/speed_up", {}).status == 201
    pipeline.chain.mine()
    pipeline.track()
    assert (pipeline.state(transfer), pipeline.newest_request(transfer).state) == ("Mined", "Cancelled")


def test_an_unknown_transaction_type_is_not_taken_for_a_known_transaction(pipeline):
    def refuse(method, _):
        if method == "eth_sendRawTransaction":
            raise RpcFailure("unknown transaction type")

    transfer, pipeline.chain.intercept = pipeline.create(), refuse
    pipeline.sign(transfer)
    pipeline.track()
    assert (pipeline.state(transfer), transfer.state_reason.endswith("transaction type")) == ("Signed", True)
    pipeline.add_provider(lambda *_: None)
    pipeline.settle()
    assert pipeline.state(transfer) == "Confirmed"


def test_an_error_for_the_receipt_of_a_replaced_transaction_holds_up_nothing(pipeline):
    def refuse(method, parameters):
        if method == "eth_getTransactionReceipt" and not chain.eth_getTransactionReceipt(*parameters):
            raise RpcFailure("transaction indexing is in progress")

    first, second, chain = pipeline.broadcast(), pipeline.broadcast(), pipeline.chain
    chain.send_foreign(pipeline.sender, 0, EvmCall(bytes(20), 1, b""))
    chain.mine()
    chain.intercept = refuse
    pipeline.settle()
    assert (pipeline.state(first), pipeline.state(second)) == ("Replaced", "Confirmed")


def test_a_failing_receipt_is_reported_as_an_outage_if_the_block_does_not_help(pipeline):
    transfer = pipeline.broadcast()
    pipeline.chain.mine()
    pipeline.chain.intercept = lambda method, parameters: (
        httpx2.Response(502) if "Receipt" in method or parameters == ["0x1", True] else None
    )
    pipeline.track()
    assert (pipeline.state(transfer), transfer.outcome) == ("Broadcast", "")
    assert "HTTP status 502" in Account.objects.get().provider_error


def test_no_webhook_event_carries_the_signed_transaction(pipeline):
    signed = pipeline.broadcast().attempts.get().signed
    events = OutboxEvent.objects.filter(type__startswith="quorate.transfer.")
    assert [signed in str(each.data) for each in events] == [False] * 3


def test_two_workers_report_an_accepted_transaction_once(pipeline):
    pipeline.create()
    first, stale = Attempt.objects.get(), Attempt.objects.get()
    for attempt in (first, stale):
        with transaction.atomic():
            broadcast.record_accepted(attempt)
    assert (Attempt.objects.get().broadcast_at, pipeline.payment_events()) == (first.broadcast_at, ["sent"])


@pytest.mark.core
def test_an_unsigned_transfer_can_be_cancelled_while_the_provider_is_down(pipeline):
    transfer = pipeline.create()
    pipeline.chain.intercept = lambda *_: httpx2.Response(502)
    assert pipeline.api.post(f"/transfers/{transfer.pk}/cancel").status == 201
    assert pipeline.state(transfer) == "Cancelled"


def test_a_transaction_that_a_reorg_moves_to_the_same_height_is_judged_again(pipeline):
    transfer, chain = pipeline.broadcast(), pipeline.chain
    chain.mine()
    pipeline.track()
    chain.blocks[1] = FakeBlock(chain.mined(), reverted=True)
    pipeline.track()
    assert pipeline.events(transfer)[-2:] == [("reorged", "Broadcast"), ("updated", "Mined")]
    assert (pipeline.state(transfer), transfer.outcome) == ("Mined", "Reverted")


@pytest.mark.released
def test_a_migrated_attempt_gets_its_bytes_and_keeps_the_time_of_its_signature(pipeline):
    attempts = pipeline.broadcast().attempts
    before = attempts.values("signed", "signed_at").get()
    attempts.update(signed="")
    pipeline.track()
    assert attempts.values("signed", "signed_at").get() == before


def test_a_call_is_broadcast_while_the_deployment_of_its_contract_is_in_the_mempool(pipeline):
    vault, contract = pipeline.coordinator.vault, accounts.contract_address(pipeline.sender, 0)
    orders = [TransferOrder(EvmCall(b"", 0, b"\x60\0")), TransferOrder(EvmCall(contract, 1, b""))]
    ordered = OrderedTransfers(vault, 1, accounts.find_sender(vault, None), orders)
    transfers = ordered.create(ordered.plan(), pipeline.coordinator.actor)
    pipeline.sign()
    pipeline.track()
    assert [pipeline.state(each) for each in transfers] == ["Broadcast"] * 2

"""eth_sendTransaction pays once however often a client repeats it, and honours or refuses every field."""

from dataclasses import replace
from datetime import timedelta
from itertools import count

import httpx2
import pytest
from django.conf import settings
from django.db import OperationalError
from django.db.backends.utils import CursorWrapper
from django.utils import timezone

from chains.decoders import rlp
from chains.decoders.ethereum import EvmTransaction
from mpc.message_hash import hash_message
from quorate.evm import accounts
from quorate.evm.transfers.driver import DRIVER
from quorate.payments.attempts import follow_requests
from quorate.payments.models import Account, Attempt, Transfer
from quorate.rpc import deduplication
from quorate.rpc.models import Asked
from quorate.rpc.payments import PendingPayment
from tests.quorate.payments.conftest import RECIPIENT
from tests.quorate.payments.fake_chain import ETHER, GWEI, REVERTING, SentTransaction
from tests.quorate.rpc.sample_payments import HIGH_FEES, OTHER, PAYMENT, PENDING, send
from tests.tss.simulation import reload_request
from tss.models import TssRequest
from tss.reports.timeline import build_timeline
from tss.services import replace_request

__all__ = ["send"]

pytestmark = pytest.mark.paired


@pytest.fixture
def pay(rpc_client, pipeline, send):
    """Return a function that runs a payment as a client does, until it has read the receipt."""

    def run(payment, **headers):
        if isinstance(result := send(payment, **headers), tuple):
            assert result[0] == PENDING
            pipeline.sign()
            pipeline.settle()
            result = send(payment, **headers)
        assert rpc_client.ask("eth_getTransactionReceipt", result)["status"] == "0x1"
        return result

    return run


@pytest.mark.core
def test_a_repeated_request_reuses_its_transfer_until_the_receipt_is_read(rpc_client, pipeline, send):
    code, text = send(PAYMENT)
    assert (code, pipeline.newest_request().id in text) == (PENDING, True)
    assert pipeline.newest_request().description == "Requested with the RPC key deploy script"
    assert send(PAYMENT | {"from": pipeline.sender.lower(), "gas": "0x5209"})[0] == PENDING
    pipeline.sign()
    pipeline.track()
    hash = send(PAYMENT)
    assert (rpc_client.ask("eth_getTransactionReceipt", hash), send(PAYMENT)) == (None, hash)
    pipeline.settle()
    assert (send(PAYMENT), Transfer.objects.count()) == (hash, 1)
    assert rpc_client.ask("eth_getTransactionReceipt", hash)["blockNumber"] == "0x1"
    assert (send(PAYMENT)[0], Transfer.objects.count()) == (PENDING, 2)


def test_a_script_with_several_payments_can_be_run_again(pipeline, send, pay):
    first = pay(PAYMENT)
    assert send(OTHER)[0] == PENDING
    assert (pay(PAYMENT), Transfer.objects.count()) == (first, 2)
    second = pay(OTHER)
    # The script has finished, so its next run pays again, even before it reads a receipt.
    assert [send(PAYMENT)[0], send(OTHER)[0], Transfer.objects.count()] == [PENDING, PENDING, 4]
    assert (first != second, pipeline.chain.paid_to(RECIPIENT)) == (True, 3)


def test_a_script_whose_later_payment_was_rejected_does_not_repeat_the_earlier_one(pipeline, send, pay):
    first = pay(PAYMENT)
    send(OTHER)
    pipeline.reject()
    pipeline.track()
    code, text = send(OTHER)
    assert (code, text.startswith("User denied")) == (4001, True)
    assert (pay(PAYMENT), send(OTHER)[0], Transfer.objects.count()) == (first, PENDING, 3)


def test_a_script_that_stopped_at_a_provider_outage_can_be_run_again(pipeline, send, pay):
    first = pay(PAYMENT)
    pipeline.chain.intercept = lambda *_: httpx2.Response(503)
    assert send(OTHER)[0] == -32603
    pipeline.chain.intercept = lambda *_: None
    assert (pay(PAYMENT), Transfer.objects.count()) == (first, 1)
    pay(OTHER)
    assert (send(PAYMENT)[0], Transfer.objects.count()) == (PENDING, 3)


def test_an_idempotency_key_deduplicates_until_it_expires_even_after_the_receipt_is_read(
    pipeline, send, pay, monkeypatch
):
    key = {"Idempotency-Key": "march"}
    hash = pay(PAYMENT, **key)
    assert pay(PAYMENT, **key) == pay(PAYMENT | {"nonce": "0x1"}, **key) == hash
    assert pay(PAYMENT, **{"Idempotency-Key": "april"}) != hash
    monkeypatch.setitem(settings.QUORATE, "IDEMPOTENCY_S", -60)
    assert (send(PAYMENT, **key)[0], Transfer.objects.count()) == (PENDING, 3)


def test_one_idempotency_key_covers_several_different_payments(pay):
    key = {"Idempotency-Key": "march"}
    hashes = [pay(PAYMENT, **key), pay(OTHER, **key)]
    assert [pay(PAYMENT, **key), pay(OTHER | {"gas": "0x9000"}, **key)] == hashes
    assert Transfer.objects.count() == 2


@pytest.mark.parametrize(("first", "second"), [("march", ""), ("", "march")])
def test_requests_with_and_without_an_idempotency_key_share_a_transfer_only_by_nonce(send, first, second):
    send(PAYMENT, **{"Idempotency-Key": first})
    send(PAYMENT | {"nonce": "0x0"}, **{"Idempotency-Key": second})
    assert Transfer.objects.count() == 1
    send(PAYMENT, **{"Idempotency-Key": second})
    assert Transfer.objects.count() == 2


def test_equal_calls_of_a_batch_share_its_idempotency_key(rpc_client):
    calls = [PAYMENT | {"nonce": "0x0"}, PAYMENT | {"nonce": "0x1"}, OTHER]
    batch = [{"id": id, "method": "eth_sendTransaction", "params": [each]} for id, each in enumerate(calls)]
    rpc_client.post(batch, **{"Idempotency-Key": "march"})
    assert Transfer.objects.count() == 2


def test_an_unmined_payment_is_deduplicated_beyond_the_idempotency_window(pipeline, send, monkeypatch):
    send(PAYMENT)
    monkeypatch.setitem(settings.QUORATE, "IDEMPOTENCY_S", -60)
    assert (send(PAYMENT)[0], Transfer.objects.count()) == (PENDING, 1)
    pipeline.sign()
    pipeline.settle()
    assert (send(PAYMENT)[0], Transfer.objects.count()) == (PENDING, 2)


def test_a_repeat_with_another_nonce_reuses_the_transfer_until_its_hash_was_returned(
    rpc_client, pipeline, send, pay
):
    send(PAYMENT | {"nonce": "0x0"})
    assert rpc_client.ask("eth_getTransactionCount", pipeline.sender, "pending") == "0x1"
    assert rpc_client.ask("eth_getTransactionCount", pipeline.sender, "latest") == "0x0"
    hash = pay(PAYMENT | {"nonce": "0x1"})
    assert (pay(PAYMENT | {"nonce": "0x0"}), Transfer.objects.get().nonce) == (hash, 0)
    assert pay(PAYMENT | {"nonce": "0x1"}) != hash
    assert "nonce too low" in send(OTHER | {"nonce": "0x0"})[1]


@pytest.mark.core
def test_equal_payments_that_are_sent_at_once_with_two_nonces_are_not_merged(send):
    send(PAYMENT | {"nonce": "0x0"})
    Asked.objects.update(waiting_until=timezone.now() + timedelta(hours=1))
    assert "still waiting" in send(PAYMENT | {"nonce": "0x1"})[1]
    Asked.objects.update(waiting_until=None, hash_returned_at=timezone.now())
    send(PAYMENT | {"nonce": "0x1"})
    assert sorted(Transfer.objects.values_list("nonce", flat=True)) == [0, 1]


def test_a_provider_that_accepts_and_times_out_does_not_cause_a_second_payment(pipeline, send):
    def accept_and_time_out(method, parameters):
        if method == "eth_sendRawTransaction":
            pipeline.chain.intercept = lambda *_: httpx2.Response(504)
            pipeline.chain.eth_sendRawTransaction(*parameters)
            raise httpx2.ReadTimeout("late")

    send(PAYMENT)
    pipeline.sign()
    pipeline.chain.intercept = accept_and_time_out
    pipeline.track()
    code, text = send(PAYMENT)
    assert (code, "is signed" in text, "unavailable" in text) == (PENDING, True, True)
    pipeline.chain.intercept = lambda *_: None
    pipeline.settle()
    assert [send(PAYMENT)] == [each.hash for each in pipeline.chain.mined()]


@pytest.mark.parametrize("status", [200, 503])
def test_a_provider_that_accepts_and_says_try_again_does_not_cause_a_second_payment(pipeline, send, status):
    def accept_and_fail(method, parameters):
        if method != "eth_sendRawTransaction":
            return None
        if not pipeline.chain.mempool:
            pipeline.chain.eth_sendRawTransaction(*parameters)
        error = {"code": -32603, "message": "upstream timed out, try again"}
        return httpx2.Response(status, json={"jsonrpc": "2.0", "id": 1, "error": error})

    send(PAYMENT)
    pipeline.sign()
    pipeline.chain.intercept = accept_and_fail
    pipeline.track()
    assert [send(PAYMENT)[0], send(PAYMENT)[0]] == [PENDING, PENDING]
    # The provider now answers "already known", which is not a refusal.
    pipeline.chain.intercept = lambda *_: None
    pipeline.track(later=True)
    transfer = Transfer.objects.get()
    assert (transfer.state, send(PAYMENT)) == ("Broadcast", transfer.transaction_hash)


def test_a_timeout_at_the_accounts_lock_asks_for_a_retry(send, monkeypatch):
    def time_out(*_):
        raise OperationalError("canceling statement due to statement timeout")

    with monkeypatch.context() as patch:
        patch.setattr(accounts, "lock_account", time_out)
        code, text = send(PAYMENT)
    assert (code, "send the same request again" in text, Transfer.objects.count()) == (PENDING, True, 0)
    assert ("Awaiting approval" in send(PAYMENT)[1], Transfer.objects.count()) == (True, 1)


def test_the_same_nonce_with_higher_fees_speeds_up_or_replaces_the_payment(pipeline, send):
    send(PAYMENT)
    pipeline.sign()
    pipeline.track()
    slow, faster = send(PAYMENT), PAYMENT | {"nonce": "0x0"} | HIGH_FEES
    assert [send(faster)[0], send(faster)[0], Attempt.objects.count()] == [PENDING, PENDING, 2]
    pipeline.sign()
    pipeline.track()
    assert send(faster) == send(PAYMENT) != slow
    assert "underpriced" in send(faster | OTHER)[1]
    correction = OTHER | {
        "nonce": "0x0",
        "maxFeePerGas": hex(200 * GWEI),
        "maxPriorityFeePerGas": hex(20 * GWEI),
    }
    send(correction)
    pipeline.sign()
    pipeline.settle()
    assert ([send(correction)], pipeline.chain.paid_to(RECIPIENT)) == ([pipeline.chain.mined()[0].hash], 2)
    assert send(PAYMENT)[0] == 4001


def test_a_speed_up_is_checked_like_a_new_payment_and_keeps_its_named_gas(pipeline, send):
    send(PAYMENT | {"gas": hex(90_000)})
    pipeline.sign()
    pipeline.track()
    faster = PAYMENT | {"nonce": "0x0"} | HIGH_FEES
    for change, problem in (
        ({"maxFeePerGas": hex(ETHER)}, "insufficient funds"),
        ({"maxPriorityFeePerGas": hex(101 * GWEI)}, "above the maximum fee"),
        ({"gas": hex(30_000_001)}, "the gas limit of a block"),
        ({"gas": "0x0"}, "at least 21000"),
    ):
        message = send(faster | change)[1]
        assert (problem in message, "may still be mined" in message) == (True, True), message
    assert send(faster | {"gas": hex(30_000)})[0] == PENDING
    assert [each.transaction.gas for each in Attempt.objects.all()] == [90_000, 30_000]


@pytest.mark.core
def test_a_speed_up_of_a_payment_that_was_just_mined_gets_its_hash(pipeline, send):
    send(PAYMENT)
    pipeline.sign()
    pipeline.track()
    pipeline.chain.mine()
    assert send(PAYMENT | {"nonce": "0x0"} | HIGH_FEES) == pipeline.chain.mined()[0].hash
    assert Attempt.objects.count() == 1


def test_a_cancelled_payment_is_reported_and_can_then_be_made_again(pipeline, send):
    send(PAYMENT)
    request = pipeline.sign()
    pipeline.track()
    replace_request(actor=pipeline.coordinator.actor, request=request, call_off=True)
    pipeline.sign()
    pipeline.track()
    pipeline.chain.mine()
    pipeline.track()
    # A reorg could still pay the original, so nothing new is created before the block is final.
    assert [send(PAYMENT)[0], send(PAYMENT)[0]] == [4001, 4001]
    pipeline.settle()
    assert [send(PAYMENT)[0], send(PAYMENT)[0]] == [4001, PENDING]


def test_a_repeated_request_retries_what_the_nodes_could_not_sign(pipeline, send):
    send(PAYMENT)
    request = pipeline.fail()
    pipeline.track()
    assert "Check that they are running" in send(PAYMENT)[1]
    pipeline.coordinator.sign(pipeline.coordinator.start(reload_request(request)))
    pipeline.settle()
    assert [send(PAYMENT)] == [each.hash for each in pipeline.chain.mined()]
    kinds = [event["kind"] for event in build_timeline(request)["entries"]]
    assert kinds[-2:] == ["payment_sent", "payment_mined"]


def test_a_payment_behind_an_unapproved_one_gets_its_hash_before_broadcast(pipeline, send):
    send(PAYMENT)
    send(OTHER)
    pipeline.sign()
    pipeline.track()
    assert (send(OTHER), pipeline.chain.mempool) == (Transfer.objects.get(nonce=1).transaction_hash, {})


def interrupt_query(patch, models, position, action):
    """Run `action` after the query of `models` with this position, in whichever thread."""
    positions, execute = count(), CursorWrapper.execute

    def interrupted(cursor, sql, params=None):
        result = execute(cursor, sql, params)
        if any(f'FROM "{each._meta.db_table}"' in sql for each in models) and next(positions) == position:
            action()
        return result

    patch.setattr(CursorWrapper, "execute", interrupted)


@pytest.mark.parametrize("situation", ["new", "queued", "sped up"])
def test_a_client_gets_no_empty_or_old_hash_when_the_worker_runs_during_its_request(
    pipeline, send, situation
):
    if situation == "queued":
        send(OTHER)
    for position in count():
        payment = PAYMENT | {"value": hex(100 + position)}
        if situation == "sped up":
            send(payment)
            pipeline.sign()
            pipeline.track()
            payment |= {"nonce": hex(position)} | HIGH_FEES
        send(payment)
        pipeline.track()
        pipeline.sign()

        with pytest.MonkeyPatch.context() as patch:
            interrupt_query(patch, (Transfer, Attempt), position, pipeline.track)
            result = send(payment)

        attempt = Attempt.objects.latest("id")
        if not attempt.signed:
            break  # The request has fewer queries than that, so the worker did not run.
        assert result == attempt.transaction_hash or result[:1] == (PENDING,)
    assert position > 1


def test_a_speed_up_behind_a_blocked_nonce_does_not_get_the_old_hash(pipeline, send):
    for payment in (OTHER, PAYMENT):
        send(payment)
        pipeline.sign()
        pipeline.track()
    faster = PAYMENT | {"nonce": "0x1"} | HIGH_FEES
    send(faster)
    pipeline.sign()
    Account.objects.update(blocked_nonce=0)
    follow_requests(DRIVER, "account", Account.objects.get())
    assert send(faster)[0] == PENDING


def test_two_simultaneous_repeats_of_a_finished_payment_share_one_new_transfer(
    pipeline, send, pay, monkeypatch
):
    pay(PAYMENT)
    find_joinable = deduplication.find_joinable

    def find_during_equal_request(context, *arguments):
        monkeypatch.setattr(deduplication, "find_joinable", find_joinable)
        interrupt_query(monkeypatch, (Asked,), 0, lambda: PendingPayment(context, PAYMENT))
        return find_joinable(context, *arguments)

    monkeypatch.setattr(deduplication, "find_joinable", find_during_equal_request)
    assert (send(PAYMENT)[0], Transfer.objects.count()) == (PENDING, 2)


def test_a_call_to_a_contract_whose_deployment_was_rejected_is_held_back(pipeline, send):
    address = hash_message("keccak256", rlp.encode([bytes.fromhex(pipeline.sender[2:]), b""]))[12:]
    deployment = {"data": "0x6000", "nonce": "0x0"}
    send(deployment)
    assert "already deploys this contract" in send(deployment | {"nonce": "0x1"})[1]
    pipeline.reject()
    Asked.objects.update(waiting_until=timezone.now() + timedelta(hours=1))
    send({"to": f"0x{address.hex()}", "value": hex(ETHER), "nonce": "0x1", "gas": "0x10000"})
    pipeline.sign()
    pipeline.track()
    assert pipeline.broadcast().nonce == 0
    pipeline.settle()
    assert pipeline.chain.paid_to(f"0x{address.hex()}") == 0
    assert "that contract does not exist" in Transfer.objects.get(nonce=1).state_reason


@pytest.mark.parametrize("tip", [30 * GWEI, GWEI // 1000])
def test_the_priority_fee_defaults_to_the_suggestion_of_the_provider(pipeline, send, tip):
    pipeline.chain.tip = tip
    send(PAYMENT)
    assert Attempt.objects.get().transaction.tip == tip


def test_a_hidden_mempool_does_not_cause_a_nonce_to_be_reused(rpc_client, pipeline, send):
    send(PAYMENT)
    pipeline.sign()
    pipeline.track()
    pipeline.chain.mempool.clear()
    for address in (pipeline.sender, pipeline.sender.lower(), pipeline.sender.swapcase()):
        assert rpc_client.ask("eth_getTransactionCount", address, "pending") == "0x1"
    send(OTHER)
    assert sorted(Transfer.objects.values_list("nonce", flat=True)) == [0, 1]


def test_named_fields_are_honoured_and_the_others_filled_in(pipeline, send):
    base = EvmTransaction(2, 0, 4 * GWEI, 21_000, bytes.fromhex(RECIPIENT[2:]), 0, b"", chain_id=1, tip=GWEI)
    access = [{"address": RECIPIENT, "storageKeys": []}]
    cases = [
        ({}, {}),
        ({"data": "0x", "input": "0xabcd"}, {"data": b"\xab\xcd", "gas": 175_000}),
        ({"gas": "0x0005209", "chainId": 1}, {"gas": 21_001}),
        ({"type": "0x0", "gasPrice": hex(50 * GWEI)}, {"type": 0, "gas_price": 50 * GWEI, "tip": 0}),
        ({"maxFeePerGas": hex(GWEI + 1), "maxPriorityFeePerGas": "0x1"}, {"gas_price": GWEI + 1, "tip": 1}),
        ({"accessList": access}, {"access_list": ((base.to, ()),)}),
    ]
    for nonce, (fields, expected) in enumerate(cases):
        assert send({"to": RECIPIENT, "value": nonce} | fields)[0] == PENDING
        assert Attempt.objects.latest("id").transaction == replace(base, nonce=nonce, value=nonce, **expected)
    assert pipeline.chain.estimates[-1]["accessList"] == [{"address": RECIPIENT.lower(), "storageKeys": []}]
    assert pipeline.chain.estimates[-2]["maxFeePerGas"] == hex(GWEI + 1)


INVALID = [
    ({"value": str(ETHER)}, "value"),
    ({"value": -1}, "value"),
    ({"value": 1.5}, "value"),
    ({"value": True}, "value"),
    ({"value": "0x"}, "value"),
    ({"value": "0x-1"}, "value"),
    ({"value": hex(2**256)}, "value"),
    ({"nonce": "7"}, "nonce"),
    ({"to": RECIPIENT[:-1] + "e"}, "checksum"),
    ({"to": "0x1234"}, "to"),
    ({"to": None}, "neither to nor data"),
    ({"from": RECIPIENT}, "from"),
    ({"data": "0xab cd"}, "data"),
    ({"data": "0x01", "input": "0x02"}, "different values"),
    ({"chainId": "0x5"}, "chain 5"),
    ({"type": "0x3"}, "types 0, 1 and 2"),
    ({"blobs": []}, "blobs"),
    ({"gasPrice": "0x1", "maxFeePerGas": "0x1"}, "gasPrice"),
    ({"type": "0x0", "maxFeePerGas": "0x1"}, "type 0"),
    ({"maxFeePerGas": hex(GWEI), "maxPriorityFeePerGas": hex(2 * GWEI)}, "above the maximum fee"),
    ({"accessList": [{"address": RECIPIENT}]}, "accessList"),
]


@pytest.mark.core
def test_invalid_transactions_are_refused_by_name(send):
    for fields, name in INVALID:
        code, text = send(PAYMENT | fields)
        assert (fields, code, name in text) == (fields, -32602, True)
    assert "insufficient funds" in send(PAYMENT | {"value": hex(100 * ETHER)})[1]
    assert not TssRequest.objects.filter(type="Sign").exists()


def test_a_revert_is_refused_with_its_reason_unless_it_may_depend_on_the_queue(send):
    reverting = PAYMENT | {"data": f"0x{REVERTING.hex()}", "gas": "0x20000"}
    assert send(reverting) == (3, "The transaction would fail: execution reverted: paused.")
    send(PAYMENT)
    assert "name its gas limit" in send(reverting | {"gas": None})[1]
    assert (send(reverting)[0], Transfer.objects.count()) == (PENDING, 2)


def test_a_payment_on_a_chain_without_a_provider_is_refused(rpc_client, send):
    rpc_client.chain_id = 10
    assert send(PAYMENT | {"nonce": "0x0"} | HIGH_FEES)[0] == 4901


def test_a_signed_transaction_is_returned_but_not_broadcast_or_queued(rpc_client, pipeline, send):
    def sign(payment):
        return rpc_client.ask("eth_signTransaction", payment)

    send(OTHER)
    assert sign(PAYMENT)[0] == PENDING
    pipeline.sign()
    pipeline.track()
    raw = sign(PAYMENT)
    assert (SentTransaction.parse(bytes.fromhex(raw[2:])).fields.nonce, pipeline.chain.mempool) == (1, {})
    pipeline.chain.eth_sendRawTransaction(raw)
    pipeline.sign(Transfer.objects.get())
    assert sign(PAYMENT) == raw
    pipeline.settle()
    # Its nonce is mined, so the same request now means another payment.
    assert sign(PAYMENT)[0] == PENDING


@pytest.mark.parametrize(
    ("change", "name", "value"), [({"gas": hex(50_000)}, "gas", 50_000), ({"type": "0x0"}, "type", 0)]
)
def test_a_signed_transaction_can_be_corrected_under_its_nonce(rpc_client, pipeline, change, name, value):
    payment = PAYMENT | {"nonce": "0x0"}
    for wanted in (payment, payment | change):
        assert rpc_client.ask("eth_signTransaction", wanted)[0] == PENDING
        pipeline.sign()
        raw = rpc_client.ask("eth_signTransaction", wanted)
    signed = SentTransaction.parse(bytes.fromhex(raw[2:])).fields
    assert (signed.nonce, getattr(signed, name)) == (0, value)


def test_typed_data_of_another_chain_is_refused(rpc_client, pipeline):
    def sign(chain_id):
        document = {
            "types": {"Note": [{"name": "number", "type": "uint256"}]},
            "domain": {"name": "Trial", "chainId": chain_id},
            "primaryType": "Note",
            "message": {"number": 1},
        }
        return rpc_client.ask("eth_signTypedData_v4", pipeline.sender, document)[0]

    assert [sign(each) for each in (5, "0x5", 1, "1", "0x1")] == [-32602, -32602, PENDING, PENDING, PENDING]

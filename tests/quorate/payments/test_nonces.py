"""Nonces come from the chain and from the coordinator's records, and no transfer is stranded behind a gap."""

from concurrent.futures import ThreadPoolExecutor

import httpx2
import pytest
from django.db import connection

from quorate.evm.transfers import queue, replacement
from quorate.evm.transfers.driver import DRIVER
from quorate.evm.transfers.services import _withdraw_gap_fillers
from quorate.evm.transfers.tracking import gaps
from quorate.payments.attempts import follow_requests
from quorate.payments.models import Transfer
from tests.quorate.payments.conftest import RECIPIENT
from tests.quorate.payments.fake_chain import ETHER, GWEI
from tss.models import TssRequest
from wire.signing.transfer_request import EvmCall

pytestmark = pytest.mark.paired

HIGH_FEES = {"max_fee_per_gas": str(100 * GWEI), "max_priority_fee_per_gas": str(10 * GWEI)}


def test_the_first_nonce_comes_from_the_chain_and_its_mempool(pipeline):
    for nonce in range(3):
        pipeline.chain.send_foreign(pipeline.sender, nonce, EvmCall(bytes(range(20)), 0, b""))
        if nonce < 2:
            pipeline.chain.mine()
    transfer = pipeline.broadcast()
    pipeline.settle()
    assert (pipeline.state(transfer), transfer.nonce) == ("Confirmed", 3)


def test_the_queue_is_read_in_one_query_so_that_a_concurrent_confirmation_cannot_free_a_nonce(
    pipeline, django_assert_num_queries
):
    account = pipeline.broadcast().account
    for _ in ("broadcast", "confirmed"):
        with django_assert_num_queries(1):
            assert queue.next_free_nonce(account, 0) == 1
        pipeline.settle()


def test_a_lagging_provider_never_causes_a_nonce_to_be_reused(pipeline):
    pipeline.chain.send_foreign(pipeline.sender, 0, EvmCall(bytes(20), 1, b""))
    pipeline.broadcast()
    pipeline.settle()
    pipeline.chain.intercept = lambda method, _: (
        httpx2.Response(200, json={"result": "0x0"}) if method.endswith("Count") else None
    )
    assert [pipeline.broadcast().nonce, pipeline.create().nonce] == [2, 3]


def test_concurrent_transfers_get_distinct_nonces_and_repeats_are_deduplicated(pipeline):
    if connection.vendor != "postgresql":
        pytest.skip("the test database of SQLite is in memory, and has no second writer")
    with ThreadPoolExecutor(8) as threads:
        replies = list(threads.map(lambda number: pipeline.post(external_id=f"id-{number // 2}"), range(16)))
    assert {reply.status for reply in replies} == {201}
    assert sorted(Transfer.objects.values_list("nonce", flat=True)) == list(range(8))


def test_a_transfer_that_awaits_approval_visibly_delays_later_ones(pipeline):
    first, second = pipeline.create(), pipeline.create()
    pipeline.sign(second)
    pipeline.track()
    shown = pipeline.get(second)
    assert (shown["state"], shown["waits_for"]["nonce"], pipeline.chain.mempool) == ("Signed", 0, {})
    assert str(first.pk) in shown["waits_for"]["reason"]
    pipeline.sign(first)
    pipeline.settle()
    assert (pipeline.get(second)["waits_for"], pipeline.chain.paid_to(RECIPIENT)) == (None, 2 * ETHER)


def test_the_next_transfer_takes_the_nonce_of_a_rejected_one(pipeline):
    rejected, _ = pipeline.create(), pipeline.create()
    pipeline.reject(rejected)
    pipeline.track()
    assert (pipeline.state(rejected), Transfer.objects.count()) == ("Cancelled", 2)
    assert [pipeline.create().nonce, pipeline.create().nonce] == [0, 2]


def test_a_rejection_frees_the_nonce_and_the_funds_before_a_worker_has_seen_it(pipeline):
    rejected, _ = pipeline.create(amount="90"), pipeline.create()
    pipeline.reject(rejected)
    corrected = pipeline.create(amount="80")
    pipeline.sign(corrected)
    pipeline.settle()
    assert (corrected.nonce, pipeline.state(rejected), pipeline.state(corrected)) == (
        0,
        "Cancelled",
        "Confirmed",
    )


def strand(pipeline, **first):
    """Return a signed transfer behind a rejected one."""
    rejected, behind = pipeline.create(**first), pipeline.create()
    pipeline.sign(behind)
    pipeline.reject(rejected)
    pipeline.track()
    return behind


def test_a_filler_closes_the_gap_once_it_is_approved(pipeline):
    behind = strand(pipeline)
    pipeline.settle()
    filler = Transfer.objects.get(fills_gap=True)
    assert (filler.nonce, filler.to, filler.value, pipeline.state(behind)) == (
        0,
        pipeline.sender,
        0,
        "Signed",
    )
    pipeline.sign(filler)
    pipeline.settle()
    assert (pipeline.state(filler), pipeline.state(behind)) == ("Confirmed", "Confirmed")


def test_a_new_transfer_takes_the_place_of_an_unapproved_filler(pipeline):
    behind = strand(pipeline)
    filler, new = Transfer.objects.get(fills_gap=True), pipeline.create()
    assert (new.nonce, pipeline.newest_request(filler).state) == (0, "Cancelled")
    pipeline.sign(new)
    pipeline.settle()
    assert [pipeline.state(each) for each in (filler, new, behind)] == ["Cancelled", "Confirmed", "Confirmed"]


def test_a_filler_that_is_approved_while_a_transfer_is_created_keeps_its_nonce(pipeline, monkeypatch):
    strand(pipeline)
    request = pipeline.newest_request(Transfer.objects.get(fills_gap=True))
    original = queue.QueueSnapshot.has_unapproved_filler

    def approve_meanwhile(snapshot, *arguments):
        TssRequest.objects.filter(pk=request.pk).update(state="Running")
        return original(snapshot, *arguments)

    monkeypatch.setattr(queue.QueueSnapshot, "has_unapproved_filler", approve_meanwhile)
    assert pipeline.create().nonce == 2


def test_a_rejected_filler_is_not_requested_again(pipeline):
    behind = strand(pipeline)
    pipeline.reject(Transfer.objects.get(fills_gap=True))
    pipeline.track()
    assert Transfer.objects.filter(fills_gap=True).count() == 1
    assert "was not approved" in pipeline.get(behind)["waits_for"]["reason"]


def test_a_gap_left_by_an_explicit_nonce_gets_no_automatic_filler(pipeline):
    behind = strand(pipeline, nonce=0)
    assert not Transfer.objects.filter(fills_gap=True).exists()
    assert "The next new transfer takes it" in pipeline.get(behind)["waits_for"]["reason"]


def test_a_transfer_with_a_later_nonce_is_held_until_the_earlier_nonce_is_used(pipeline):
    later = pipeline.create(nonce=1)
    pipeline.sign()
    pipeline.settle()
    assert (pipeline.state(later), Transfer.objects.count()) == ("Signed", 1)
    assert pipeline.broadcast().nonce == 0
    pipeline.settle()
    assert (pipeline.state(later), later.nonce) == ("Confirmed", 1)


def test_a_named_nonce_replaces_a_transfer_only_with_higher_fees(pipeline):
    first = pipeline.broadcast(amount="10")
    for fees in ({}, {"max_fee_per_gas": str(100 * GWEI)}):
        reply = pipeline.post(nonce=0, **fees)
        assert (reply.error, "underpriced" in reply.json["error_message"]) == ((400, 2029, "nonce"), True)
    correction = pipeline.broadcast(nonce=0, **HIGH_FEES)
    pipeline.settle()
    assert (pipeline.state(first), pipeline.state(correction)) == ("Replaced", "Confirmed")
    assert pipeline.chain.paid_to(RECIPIENT) == ETHER
    assert "too low" in pipeline.post(nonce=0, **HIGH_FEES).json["error_message"]
    assert "too high" in pipeline.post(nonce=300).json["error_message"]


def test_a_nonce_more_than_256_ahead_is_refused(pipeline):
    assert "too high" in pipeline.post(nonce=257).json["error_message"]
    assert pipeline.create(nonce=256).nonce == 256


def test_fillers_that_expire_are_requested_only_up_to_the_limit(pipeline, monkeypatch):
    monkeypatch.setattr(gaps, "MAX_FILLERS", 2)
    behind = strand(pipeline)
    for _ in range(2):
        TssRequest.objects.filter(state="AwaitingApproval").update(state="Expired")
        pipeline.track()
    assert [each.state for each in Transfer.objects.filter(fills_gap=True)] == ["Cancelled"] * 2
    assert "was not approved" in pipeline.get(behind)["waits_for"]["reason"]


def test_only_a_filler_that_awaits_approval_gives_way(pipeline):
    account = pipeline.create().account
    assert not queue.QueueSnapshot(account, 0).has_unapproved_filler()
    replacement.fill_gap(replacement.prepare_gap_filler(account, 1))
    assert queue.QueueSnapshot(account, 0).has_unapproved_filler()


def test_a_final_transfer_leaves_the_queue(pipeline):
    account = pipeline.broadcast().account
    assert queue.live_attempts(account, 0).count() == 1
    pipeline.settle()
    assert not queue.live_attempts(account, 0).exists()


def test_the_cancellation_of_a_transfer_that_failed_during_signing_reserves_only_its_fee(pipeline):
    transfer = pipeline.create(amount="90")
    pipeline.fail(final=True)
    follow_requests(DRIVER, "account", transfer.account)
    assert pipeline.api.post(f"/transfers/{transfer.pk}/cancel").status == 201
    assert queue.QueueSnapshot(transfer.account, 0).reserved_funds() == {queue.COIN: 21_000 * 5 * GWEI}


def test_a_filler_that_the_holders_have_approved_is_not_withdrawn(pipeline):
    account = pipeline.create().account
    replacement.fill_gap(replacement.prepare_gap_filler(account, 1))
    filler = Transfer.objects.get(fills_gap=True)
    TssRequest.objects.filter(pk=pipeline.newest_request(filler).pk).update(state="Approved")
    _withdraw_gap_fillers(account, [1])
    assert pipeline.newest_request(filler).state == "Approved"

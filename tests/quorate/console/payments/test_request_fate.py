"""A request shows what became of its own transaction, and its title says what kind it is."""

import re
from datetime import timedelta

import pytest
from django.urls import reverse

from quorate.console.payments.payment_status import prefetch_transfers, request_status
from quorate.payments.models import Transfer
from tests.quorate.bitcoin.conftest import NETWORK, PAYEE, bitcoin, pipeline
from tests.quorate.console.browsing import hidden_fields, page, preview_and_submit, words
from tests.quorate.console.payments.paying import exported, olga
from tests.quorate.payments.conftest import RECIPIENT
from tests.tss.simulation import SYSTEM
from tss.models import TssRequest
from tss.reports.labels import request_title
from tss.services import cancel_request

__all__ = ["bitcoin", "olga", "pipeline"]
pytestmark = pytest.mark.paired

PAY, CANCEL = f"Pay 1 ETH to {RECIPIENT}", "Cancel the transaction with nonce 0"


def listed(browser):
    """Return the title and the status of each Sign request, oldest first, as all their pages show them."""
    found = browser.get(reverse("admin:requests"), {"type": "Sign"})
    rows = [(x, page(browser, "request", x.pk).context) for x in reversed(found.context["found"].rows)]
    for request, shown in rows:
        assert f"{shown['title']} Sign · " in words(found)
        assert shown["title"] == request_title(request)
        assert f" {shown['status'].label} " in words(found)
    return [(shown["title"], shown["status"].label) for _, shown in rows]


def search(browser, text):
    """Return the status of each request that the text finds."""
    found = browser.get(reverse("admin:requests"), {"text": text}).context["found"]
    return [request_status(each).label for each in found.rows]


def replace(pipeline, browser, transfer, instead):
    request = preview_and_submit(browser, "replace_transfer", transfer.pk, instead=instead, rise=25)
    pipeline.sign(transfer)
    pipeline.track()
    return request


def mine(pipeline, mempool, **how):
    pipeline.chain.mempool = mempool
    pipeline.chain.mine(**how)
    pipeline.track()


def finalize(pipeline):
    pipeline.chain.finalize()
    pipeline.track()


@pytest.mark.core
def test_a_replacement_that_loses_is_too_late(pipeline, olga):
    transfer = pipeline.broadcast()
    original = dict(pipeline.chain.mempool)
    _, cancellation = (replace(pipeline, olga, transfer, each) for each in ("same", "nothing"))
    assert "The payment may still be made" in words(page(olga, "request", cancellation.pk))
    mine(pipeline, original)
    assert [status for _, status in listed(olga)] == ["Mined", "Too late", "Too late"]
    finalize(pipeline)
    assert listed(olga) == [(PAY, "Confirmed"), (f"Speed-up: {PAY}", "Too late"), (CANCEL, "Too late")]
    shown = words(page(olga, "request", cancellation.pk))
    assert "The cancellation came too late. The payment was made, so do not pay it again." in shown
    assert words(olga.get("/admin/tss/tssrequest/")).count("Confirmed") == 1
    assert (search(olga, "Confirmed"), search(olga, "replaced")) == (["Confirmed"], [])


def test_a_cancellation_that_loses_to_a_reverted_payment_does_not_call_it_paid(pipeline, olga):
    transfer = pipeline.broadcast()
    original = dict(pipeline.chain.mempool)
    cancellation = replace(pipeline, olga, transfer, "nothing")
    mine(pipeline, original, reverted=True)
    finalize(pipeline)
    assert "came too late. The payment reverted" in words(page(olga, "request", cancellation.pk))


def test_a_mined_cancellation_is_confirmed_and_its_payment_is_cancelled(pipeline, olga):
    transfer = pipeline.broadcast()
    replace(pipeline, olga, transfer, "nothing")
    mine(pipeline, pipeline.chain.mempool)
    assert listed(olga) == [(PAY, "Replaced, not final"), (CANCEL, "Mined")]
    finalize(pipeline)
    assert listed(olga) == [(PAY, "Cancelled"), (CANCEL, "Cancellation confirmed")]
    assert (search(olga, "cancelled"), search(olga, "confirmed")) == (
        ["Cancelled"],
        ["Cancellation confirmed"],
    )


def test_both_searches_find_a_status_and_the_same_word_in_a_note(pipeline, olga):
    paid = pipeline.broadcast(description="Rent")
    pipeline.settle()
    waiting = pipeline.broadcast(description="Confirmed by phone")
    original = pipeline.broadcast(description="Salary")

    def transactions(text):
        return [row.source for row in page(olga, "transfers", paid.vault_id, text=text).context["history"]]

    assert transactions("Confirmed") == [waiting, paid]
    assert (transactions("broadcast salary"), transactions("confirmed salary")) == ([original], [])
    assert search(olga, "Confirmed") == ["Broadcast", "Confirmed"]
    assert (search(olga, "broadcast salary"), search(olga, "confirmed salary")) == (["Broadcast"], [])
    replace(pipeline, olga, original, "same")
    mine(pipeline, pipeline.chain.mempool)
    assert (search(olga, "replaced"), search(olga, "mined")) == (["Replaced by speed-up"], ["Mined", "Mined"])


def test_a_cancellation_that_loses_to_an_unknown_transaction_is_replaced(pipeline, olga):
    transfer = pipeline.broadcast()
    replace(pipeline, olga, transfer, "nothing")
    pipeline.chain.send_foreign(pipeline.sender, 0, transfer.call._replace(value=5))
    mine(pipeline, pipeline.chain.mempool)
    finalize(pipeline)
    assert listed(olga) == [(PAY, "Replaced"), (CANCEL, "Replaced")]


@pytest.mark.parametrize("is_hash_known", [True, False])
def test_a_sped_up_payment_is_listed_as_paid_once(pipeline, olga, is_hash_known, django_assert_num_queries):
    transfer = pipeline.broadcast()
    preview_and_submit(olga, "replace_transfer", transfer.pk, instead="same", rise=25)
    pipeline.sign(transfer)
    assert [status for _, status in listed(olga)] == ["Broadcast", "Signed"]
    pipeline.track()
    if not is_hash_known:
        pipeline.chain.send_foreign(pipeline.sender, 0, transfer.call)
    mine(pipeline, pipeline.chain.mempool)
    finalize(pipeline)
    assert listed(olga) == [(PAY, "Replaced by speed-up"), (f"Speed-up: {PAY}", "Confirmed")]
    rows = list(
        TssRequest.objects.filter(type="Sign").order_by("created_at").prefetch_related(*prefetch_transfers())
    )
    with django_assert_num_queries(0):
        assert [request_status(each).label for each in rows] == ["Replaced by speed-up", "Confirmed"]


@pytest.mark.parametrize(("hours", "status"), [(-1, "Too late"), (1, "Cancelled")])
def test_an_unsigned_cancellation_is_too_late_if_it_ended_after_the_payment(pipeline, olga, hours, status):
    transfer = pipeline.broadcast()
    request = preview_and_submit(olga, "replace_transfer", transfer.pk, instead="nothing", rise=25)
    request = cancel_request(actor=SYSTEM, request=request)
    pipeline.settle()
    Transfer.objects.update(mined_at=request.updated_at + timedelta(hours=hours))
    assert listed(olga) == [(PAY, "Confirmed"), (CANCEL, status)]
    assert exported(olga, pipeline.coordinator)[0]["state"] == "Cancelled"


def test_bitcoin_cancellations_consolidations_and_speed_ups_are_named(bitcoin, olga):
    def submit(form, **fields):
        url = f"{reverse(f'desk:{form}', args=[bitcoin.vault.pk])}?network={NETWORK}"
        olga.post(url, hidden_fields(olga.post(url, fields)) | {"act": "send"})
        request = bitcoin.pipeline.newest_request()
        bitcoin.sign()
        return request, request.bitcoin_attempts.get().transfer

    bitcoin.fund("1", "2")
    bitcoin.replace(bitcoin.send(), "cancel")
    bitcoin.mine()
    merge, _ = submit("consolidate_coins", max_fee_rate="100", max_coins=2)
    bitcoin.mine()
    bitcoin.replace(submit("send_all_coins", to=PAYEE)[1], "speed_up")
    bitcoin.mine()
    assert [(re.sub(r"(?<=2\.99)\d+| to .*", "", title), status) for title, status in listed(olga)] == [
        ("Pay 0.5 test BTC", "Cancelled"),
        ("Cancel a Bitcoin transfer", "Cancellation confirmed"),
        ("Consolidate coins", "Confirmed"),
        ("Pay 2.99 test BTC", "Replaced by speed-up"),
        ("Speed-up: Pay 2.99 test BTC", "Confirmed"),
    ]
    assert "Paid." not in words(page(olga, "request", merge.pk))


def test_a_request_is_found_by_its_state_type_and_vault(pipeline, olga):
    pipeline.create()
    cancelled = cancel_request(actor=SYSTEM, request=pipeline.newest_request(pipeline.create()))
    for text, expected in {"Cancelled sign treasury": [cancelled], "cancelled reserve": []}.items():
        assert olga.get(reverse("admin:requests"), {"text": text}).context["found"].rows == expected

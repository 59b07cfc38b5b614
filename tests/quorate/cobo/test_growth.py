"""Cobo's lists, and the entries of a batch, cost no query for each transaction."""

import pytest

from quorate.cobo.models import Order
from tests.quorate.cobo.backend import succeeded
from tests.quorate.deposits.recorded import deposit
from tests.quorate.growth import count_queries, subscribe
from tests.quorate.payments.conftest import RECIPIENT
from tss.models import Refusal, TssRequest

pytestmark = pytest.mark.paired


def test_the_lists_make_no_query_for_each_transaction(backend, pipeline):
    def add_one_of_each_kind():
        deposit(backend.address)
        deposit(backend.address, sender=pipeline.sender)
        backend.broadcast("message_sign")
        backend.work()
        backend.create("message_sign")
        backend.create()
        Order.objects.update(callback_status="Approved")

    counts = []
    for turn in (1, 2):
        add_one_of_each_kind()
        lists = (lambda: backend.find("limit=50"), lambda: backend.api.get("/developers/callback_messages"))
        assert (len(lists[0]()), len(lists[1]().json["data"])) == (5 * turn, 3 * turn)
        counts.append(list(map(count_queries, lists)))
    assert counts[0] == counts[1]


def test_each_listed_transaction_shows_only_its_own_refusals(backend, pipeline):
    refused, other = backend.create(), backend.create()
    first = TssRequest.objects.filter(type="Sign").earliest("pk")
    Refusal.objects.create(
        request=first, node_id=pipeline.coordinator.signers[0].node_id, code="x", message="No"
    )
    shown = {
        x["transaction_id"]: x.get("state_reason", "") for x in backend.api.get("/transactions").json["data"]
    }
    assert ("refused (x): No." in shown[refused], "refused" in shown[other]) == (True, False)


def test_a_batch_from_a_wallets_address_makes_no_query_for_each_row(backend, pipeline):
    subscribe(pipeline, "wallets.transaction.created")

    def post(count):
        rows = [
            {"to": RECIPIENT, "asset": "ETH", "amount": "0.001", "external_id": f"{count}-{x}"}
            for x in range(count)
        ]
        body = {"chain_id": 1, "from": backend.address, "transfers": rows}
        assert len(succeeded(pipeline.api.post(f"{pipeline.path}/transfers/batch", body))["data"]) == count

    post(1)
    assert count_queries(lambda: post(2)) == count_queries(lambda: post(9))
    assert [backend.events(each) for each in backend.find("limit=50")] == [["created"]] * 12

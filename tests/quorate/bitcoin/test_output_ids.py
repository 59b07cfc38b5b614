"""The id of an output is paid once: across batches, single transfers and networks, and after a restore."""

import random
import string
from concurrent.futures import ThreadPoolExecutor

import pytest
from django.db import connection, transaction

from quorate.bitcoin.models import BitcoinTransfer, OutputId
from quorate.bitcoin.transfers.orders import BitcoinOrder
from quorate.bitcoin.transfers.output_ids import MAX_TOTAL_LENGTH
from quorate.payments import external_ids
from tests.quorate.bitcoin.conftest import NETWORK, PAYEE, RULES, Bitcoin
from tests.quorate.bitcoin.simulated_node import SimulatedNode
from tests.quorate.restore.conftest import site  # noqa: F401
from tss.notes import seal_note
from wire.node_api.node_api_limits import MAX_NOTE
from wire.signing.bitcoin_request import BitcoinTransferRequest

pytestmark = pytest.mark.paired
DUPLICATE = 2040


def batch(*ids, **more):
    outputs = [{"to": PAYEE, "amount": "0.001", "external_id": each} for each in ids]
    return {"to": None, "amount": None, "outputs": outputs, **more}


def assert_taken(bitcoin, external_id):
    count = BitcoinTransfer.objects.count()
    for body in (batch("new", external_id), {"external_id": external_id, "amount": "0.001"}):
        assert bitcoin.post(**body).json["error_code"] == DUPLICATE
    assert BitcoinTransfer.objects.count() == count


@pytest.mark.security
def test_an_id_stays_taken_through_a_speed_up_and_a_cancellation(bitcoin):
    bitcoin.fund("1", "1", "1")
    created = bitcoin.post(**batch("a", None, "b", external_id="june")).json
    assert [each.get("external_id") for each in created["outputs"]] == ["a", None, "b"]
    assert bitcoin.post(**batch("a", None, "b", external_id="june")).json == created
    for ids in (("b", None, "a"), ("a", "c", "b"), (None, None, None)):
        assert bitcoin.post(**batch(*ids, external_id="june")).json["error_code"] == DUPLICATE
    refused = bitcoin.post(**batch("c", "b", "june"))
    assert refused.error[1:] == (DUPLICATE, "outputs[1].external_id")
    assert (
        f"“b” (transfer {created['transfer_id']}, which may still be paid), “june”"
        in refused.json["error_message"]
    )
    estimate = bitcoin.post("transfers/estimate", **batch("a", external_id=None)).json
    assert estimate["refusal"]["error_code"] == DUPLICATE
    assert [each["external_id"] for each in bitcoin.read("transfers", "external_id=b")] == ["june"]
    bitcoin.sign()
    transfer = BitcoinTransfer.objects.get()
    for action in ("speed_up", "cancel"):
        bitcoin.replace(transfer, action)
        assert_taken(bitcoin, "a")
    bitcoin.mine()
    assert bitcoin.state(transfer) == "Cancelled"
    assert_taken(bitcoin, "a")
    assert bitcoin.post(**batch("c", "new")).status == 201


def test_the_ids_of_outputs_are_shared_with_evm_chains(bitcoin):
    bitcoin.fund("1", "1")
    bitcoin.create(**batch("a"))
    assert bitcoin.pipeline.post(external_id="a").json["error_code"] == DUPLICATE
    assert bitcoin.pipeline.post(external_id="b").status == 201
    assert bitcoin.post(**batch("c", "b")).error[1:] == (DUPLICATE, "outputs[1].external_id")


def test_concurrent_requests_cannot_share_an_id(bitcoin):
    def submit(number):
        try:
            if number % 3 == 0:
                return bitcoin.pipeline.post(external_id="a")
            return bitcoin.post(**batch(f"own-{number}", "a") if number % 3 == 1 else {"external_id": "a"})
        finally:
            connection.close()

    bitcoin.fund(*["1"] * 6)
    with ThreadPoolExecutor(6) as pool:
        replies = list(pool.map(submit, (1, 0, 2, 4, 7, 10)))
    assert sorted(each.json.get("error_code", 0) for each in replies) == [0, *[DUPLICATE] * 5]


def test_every_id_is_locked_against_other_networks_until_the_commit(bitcoin):
    bitcoin.fund("1")
    body = {"network": NETWORK, **batch("a", None, "b", external_id="june")}
    with transaction.atomic(), connection.cursor() as cursor:
        BitcoinOrder(bitcoin.vault, BitcoinTransferRequest.parse(body)).create(
            2000, bitcoin.pipeline.coordinator.actor
        )
        cursor.execute("SELECT count(*) FROM pg_locks WHERE classid = %s", [external_ids._LOCK_CLASS])
        assert cursor.fetchone() == (3,)


def test_ids_must_be_distinct_and_fit_into_the_note_for_a_restore(bitcoin):
    bitcoin.fund("1")
    for body in (batch("a", "a"), batch("b", "a", external_id="a"), batch("a", ""), batch("a", "é")):
        assert bitcoin.post(**body).error == (400, 2006, "outputs[1].external_id")
    draw, alphabet = random.Random(1).choices, string.printable[:95]
    ids = ["".join(draw(alphabet, k=MAX_TOTAL_LENGTH // 200)) for _ in range(200)]
    assert bitcoin.post(**batch(*ids[1:], f"{ids[0]}x")).error == (400, 2006, "outputs")
    assert bitcoin.post(**batch(*map(str, range(201)))).error == (400, 2006, "outputs")
    assert len(seal_note(bitcoin.create(**batch(*ids)).attempts.get().request)) <= MAX_NOTE


@pytest.fixture
def backed_up(site, monkeypatch):  # noqa: F811
    """A vault with real nodes, whose database has a backup."""
    site.write_rules(RULES)
    made = Bitcoin(site.pipeline, SimulatedNode(), monkeypatch, site.sign)
    made.fund("1", "2", "3")
    site.back_up()
    return made


def let_nodes_report(bitcoin, site):  # noqa: F811
    bitcoin.follow()
    site.answer()
    bitcoin.follow()


@pytest.mark.security
def test_the_ids_come_back_from_the_nodes_after_a_restore(backed_up, site):  # noqa: F811
    bitcoin = backed_up
    bitcoin.replace(bitcoin.send(**batch("a", "b")), "speed_up")
    bitcoin.mine()
    dropped = bitcoin.send(**batch("c", external_id="june"))
    bitcoin.node.mempool.clear()
    site.restore()
    assert (OutputId.objects.count(), bitcoin.post(**batch("a")).status) == (0, 503)
    let_nodes_report(bitcoin, site)
    for each in "abc":
        assert_taken(bitcoin, each)
    assert bitcoin.send(**batch("c", external_id="june")) == dropped
    bitcoin.mine()
    assert bitcoin.paid() == [0.001] * 3


@pytest.mark.security
@pytest.mark.parametrize(
    ("lost", "later"),
    [
        (batch("a", "b"), batch("c", "a")),
        (batch("a", "b"), {"external_id": "a"}),
        ({"external_id": "a"}, batch("c", "a")),
    ],
)
def test_a_late_report_stops_a_transfer_that_has_taken_one_of_its_ids(backed_up, site, lost, later):  # noqa: F811
    bitcoin = backed_up
    bitcoin.send(**lost)
    bitcoin.mine()
    site.restore()
    bitcoin.follow()
    site.end_by_hand()
    second = bitcoin.create(**later)
    let_nodes_report(bitcoin, site)
    bitcoin.mine()
    assert (bitcoin.state(second), BitcoinTransfer.objects.get(is_duplicate=True).state) == (
        "Cancelled",
        "Confirmed",
    )
    if "outputs" in lost:
        assert_taken(bitcoin, "b")

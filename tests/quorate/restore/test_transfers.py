"""After a restore, no transfer pays twice, and no final status is contradicted."""

import pytest
from django.utils import timezone

from quorate.cobo import callbacks
from quorate.cobo.models import Callback
from quorate.deposits.models import Deposit
from quorate.evm import addresses
from quorate.evm.scanning.changes import DepositChanges
from quorate.evm.scanning.confirmation import judge_deposits
from quorate.evm.scanning.holding import Holding
from quorate.evm.scanning.reading.blocks import Movement
from quorate.payments.errors import VaultRestored
from quorate.payments.lifecycle import change_transfer
from quorate.payments.models import Attempt, Transfer
from quorate.rpc import rpc_keys
from tests.quorate.cobo.backend import Backend
from tests.quorate.deposits.recorded import deposit, record_block
from tests.quorate.payments.conftest import RECIPIENT
from tests.quorate.payments.fake_chain import ETHER
from tests.quorate.rpc.conftest import VaultRpcClient
from tests.tss.simulation import SYSTEM
from tests.wire.cobo_bodies import source
from tss.documents import parse_intent
from tss.models import TssRequest
from tss.services import expire_overdue
from vaults.models import Node
from wire.signing.signed_request import verify

pytestmark = [pytest.mark.paired, pytest.mark.security]


def test_paid_transfers_come_back_and_are_not_paid_again(site):
    waiting = site.pipeline.create(external_id="open")
    site.back_up()
    site.sign()
    lost = site.pay("lost", amount="60", description="Invoice 7")
    before = site.pipeline.get(lost)
    site.restore()

    TssRequest.objects.update(expires_at=timezone.now())
    expire_overdue()
    site.pipeline.track()
    assert site.states() == {"open": site.pipeline.newest_request().state} == {"open": "AwaitingApproval"}
    assert site.pipeline.post(asset="LOST").status == 503
    assert site.cancel(waiting).error[:2] == (503, 90001)
    sweep = {"chain_id": 1, "asset": "ETH", "to": site.pipeline.sender, "min_amount": "1", "external_id": "s"}
    assert site.pipeline.api.post(f"{site.pipeline.path}/sweeps", sweep).error[:2] == (503, 90001)
    for id, amount in (("open", "1"), ("lost", "60"), ("new", "1")):
        assert site.pipeline.post(external_id=id, amount=amount).error[:2] == (503, 90001)

    site.answer("Carol")
    assert site.is_restored
    site.answer("Bob")
    assert site.states() == {"open": "Confirmed", "lost": "Confirmed"}
    after = site.pipeline.post(external_id="lost", amount="60").json
    changed = {name for name in before if before[name] != after[name]}
    assert changed <= {"version", "attempts", "created_timestamp", "updated_timestamp"}
    assert after["attempts"][0]["signed_transaction"] == before["attempts"][0]["signed_transaction"]
    for events in map(site.events, (waiting, lost)):
        versions = [each["resource_version"] for each in events]
        assert versions == sorted(set(versions)) == [each["data"]["version"] for each in events]
    site.pay("new")
    assert site.paid == 62


def test_each_row_of_a_lost_batch_keeps_its_id(site):
    rows = [{"to": RECIPIENT, "asset": "ETH", "amount": "1", "external_id": id} for id in "ab"]

    def post():
        body = {"chain_id": 1, "from": site.pipeline.sender, "transfers": rows}
        reply = site.pipeline.api.post(f"{site.pipeline.path}/transfers/batch", body)
        return [each["transfer_id"] for each in reply.json["data"]]

    site.back_up()
    ids = post()
    site.sign()
    site.chain.mempool.clear()
    site.restore()
    site.answer()
    assert site.states() == {"a": "held", "b": "held"}
    assert post() == ids
    site.sign()
    site.pipeline.settle()
    assert (site.states(), site.paid) == ({"a": "Confirmed", "b": "Confirmed"}, 2)


def test_an_unsigned_transfer_waits_for_the_client(site):
    site.pipeline.create(external_id="wanted")
    refunded = site.pipeline.create(external_id="refunded", amount="2")
    site.back_up()
    assert site.cancel(refunded).json["state"] == "Cancelled"
    site.restore(command=False)
    request = site.pipeline.newest_request()
    for _ in range(2):
        site.holders.step(request)
    assert (request.state, request.ceremonies.count()) == ("Approved", 0)

    site.answer()
    assert site.states() == {"wanted": "held", "refunded": "held"}
    later = site.pipeline.create(external_id="later")
    assert later.nonce == 2
    assert site.cancel(later).json["state"] == site.cancel(refunded).json["state"] == "Cancelled"
    assert site.pay("wanted").nonce == 0
    request = site.pipeline.newest_request()
    assert (
        verify(request.signed_request, parse_intent(request.intent), request.policy).external_id == "wanted"
    )
    assert (site.states()["wanted"], site.paid) == ("Confirmed", 1)


def test_an_equal_transaction_belongs_to_the_transfer_that_was_signed(site):
    refunded = site.pipeline.create(external_id="refunded")
    site.back_up()
    site.cancel(refunded)
    site.pay("paid")
    site.restore()
    site.answer()
    assert site.states() == {"refunded": "Cancelled", "paid": "Confirmed"}


@pytest.mark.parametrize("is_dropped", [False, True])
def test_a_signed_transfer_that_is_not_mined_pays_once(site, is_dropped):
    site.back_up()
    site.send("signed")
    if is_dropped:
        site.chain.mempool.clear()
    site.restore()
    site.answer()
    assert site.states() == {"signed": "held"}
    assert Transfer.objects.count() == 1, "a gap filler would cancel it"
    site.pay("signed")
    assert (site.states(), site.paid) == ({"signed": "Confirmed"}, 1)


@pytest.mark.parametrize(
    ("action", "final", "paid"), [("speed_up", "Confirmed", 1), ("cancel", "Cancelled", 0)]
)
def test_a_lost_replacement_decides_as_before(site, action, final, paid):
    site.back_up()
    transfer = site.send("replaced")
    assert site.pipeline.api.post(f"/transfers/{transfer.pk}/{action}").status < 300
    site.sign()
    site.restore()
    site.answer()
    if action == "cancel":
        site.pipeline.create(external_id="replaced")
        assert Attempt.objects.count() == 2, "a repetition must not undo the cancellation"
    site.pipeline.settle()
    assert (site.states(), site.paid) == ({"replaced": final}, paid)
    assert Transfer.objects.get().fee_paid


def test_an_id_that_was_repeated_before_anybody_noticed_is_not_paid_again(site):
    site.back_up()
    site.pay("lost")
    site.restore(command=False, keeps_mark=False)
    assert site.pipeline.create(external_id="lost").nonce == 1
    bob = site.nodes["Bob"]
    bob.restore_uploader.upload_if_due(bob.transport)
    assert site.is_restored
    site.answer()
    assert (site.states(), site.paid) == ({"lost": "Confirmed"}, 1)


@pytest.mark.parametrize("is_signed", [False, True])
def test_a_late_node_stops_the_repetition_of_a_paid_id(site, is_signed):
    site.back_up()
    site.pay("lost")
    site.restore()
    site.end_by_hand()
    request = site.pipeline.newest_request(site.pipeline.create(external_id="lost"))
    if is_signed:
        Node.objects.update(restore_question=0)
        assert site.holders.run(request).state == "Succeeded"
    site.nodes["Bob"].restore_uploader.upload_missing(site.nodes["Bob"].transport)
    site.holders.run(request)
    site.pipeline.track()
    assert (
        site.pipeline.api.post(f"/transfers/{Transfer.objects.get(external_id='').pk}/speed_up").status == 400
    )
    site.pipeline.settle()
    assert (site.states(), site.paid) == ({"lost": "Confirmed"}, 1)


def test_a_speed_up_that_looked_like_another_transaction_is_matched_again(site):
    transfer = site.pipeline.create(external_id="paid")
    site.back_up()
    site.sign()
    site.pipeline.api.post(f"/transfers/{transfer.pk}/speed_up")
    site.sign()
    site.chain.mine()
    site.restore(command=False, keeps_mark=False)
    site.pipeline.track()
    assert site.pipeline.get(transfer)["outcome"] == "Replaced"
    site.nodes["Bob"].restore_uploader.upload_missing(site.nodes["Bob"].transport)
    site.answer()
    site.pipeline.settle()
    assert site.states() == {"paid": "Confirmed"}


def test_a_repeated_json_rpc_request_joins_its_lost_transfer(site, monkeypatch):
    def send():
        return tool.ask(
            "eth_sendTransaction", {"from": site.pipeline.sender, "to": RECIPIENT, "value": hex(ETHER)}
        )

    monkeypatch.setattr("quorate.rpc.waiting.MAX_WAIT_S", 0.0)
    tool = VaultRpcClient(
        site.holders, site.chain, rpc_keys.create_key(actor=SYSTEM, vault=site.vault, name="script")
    )
    site.back_up()
    send()
    site.sign()
    site.restore()
    assert "restored" in send()[1]
    site.answer()
    assert "is held" in send()[1]
    site.pipeline.settle()
    assert [send()] == [each.hash for each in site.chain.mined()]


def test_what_is_unknown_stays_unknown_until_a_late_node_answers(site):
    paid = site.pipeline.create(external_id="paid")
    site.back_up()
    site.sign()
    site.restore()
    site.end_by_hand()
    assert site.states() == {"paid": "held"}
    assert site.cancel(paid).json["state"] == "AwaitingApproval"
    site.pipeline.settle()
    paid.refresh_from_db()
    assert paid.needs_settlement
    assert "may belong to a transfer that a restore has lost" in paid.state_reason
    site.answer("Alice")
    assert site.states() == {"paid": "Confirmed"}


def test_a_restored_vault_ends_no_transfer_as_unpaid(site):
    site.send("paid")
    site.chain.mine()
    site.send("reverted")
    site.chain.mine(reverted=True)
    site.back_up()
    site.restore()
    site.pipeline.settle()
    assert site.states() == {"paid": "Confirmed", "reverted": "Mined"}
    with pytest.raises(VaultRestored):
        change_transfer(Transfer.objects.get(state="Mined"), to="Reverted")
    site.answer()
    assert site.states()["reverted"] == "Reverted"


def test_gas_is_held_until_its_transfer_is_known(site):
    def judge():
        changes = DepositChanges()
        judge_deposits(Holding.of(found), found.block_number, found.block_number, changes)
        changes.save()
        shown = site.pipeline.api.get(f"/deposits/{found.pk}").json
        return shown["state"], shown["hold_reason"], shown["not_creditable_reason"]

    addresses.watch_next_addresses()
    customer = addresses.allocate_address(actor=SYSTEM, vault=site.vault, external_id="customer").checksummed
    site.back_up()
    gas = site.pipeline.get(site.send("gas", to=customer, is_gas=True))
    site.restore()
    assert deposit(customer, token="").state == "Confirmed"
    record_block([Movement(gas["transaction_hash"], "", gas["from"].lower(), customer.lower(), ETHER)])
    found = Deposit.objects.get(internal=True)
    assert judge() == ("Mined", "unknown_transfer", "unknown_transfer")
    site.answer()
    assert judge() == ("Mined", "unknown_transfer", "unknown_transfer")
    site.pipeline.settle()
    assert judge() == ("Confirmed", None, "gas")


def test_cobos_orders_are_completed_or_wait_for_a_repetition(site, monkeypatch):
    backend, asked = Backend(site.pipeline), []
    monkeypatch.setattr(callbacks, "ask", lambda order: asked.append(order.request_id) or "Approved")
    Callback.objects.create(organisation=site.vault.organisation, url="https://backend.example")
    paid, waiting = (backend.create(request_id=id) for id in ("paid", "waiting"))
    site.back_up()
    backend.api.post(f"/transactions/{waiting}/cancel")
    backend.work()
    site.sign()
    lost = backend.create(request_id="lost")
    backend.work()
    site.sign()
    site.chain.mempool.popitem()
    site.pipeline.chain.mine()
    site.restore()
    backend.work()
    site.answer()
    backend.work()
    assert [backend.get(id).get("held", False) for id in (paid, waiting, lost)] == [False, True, True]
    assert backend.create(request_id="paid") == paid
    for id in ("lost", "waiting"):
        backend.create(request_id=id)
        backend.work()
        site.sign()
    site.pipeline.settle()
    assert [backend.status(id) for id in (paid, waiting, lost)] == ["Completed"] * 3
    assert (asked, len(site.chain.mined())) == (["paid", "lost", "waiting"], 3)


def test_the_paid_order_of_a_lost_wallet_is_never_refused(site):
    backend = Backend(site.pipeline)
    site.back_up()
    wallet, (address,) = backend.create_wallet()
    backend.source = source(wallet, address)
    backend.create(request_id="paid")
    site.sign()
    site.restore()
    assert [backend.post(request_id=id).status for id in ("paid", "new")] == [503, 503]
    assert backend.post(source=source("unknown", address)).status == 404
    site.answer()
    assert [backend.post(request_id=id).status for id in ("paid", "new")] == [503, 404]

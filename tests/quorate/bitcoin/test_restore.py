"""After a restore of the database, real nodes and the chain bring the Bitcoin transfers back."""

import pytest
from django.core.management import CommandError, call_command
from django.utils import timezone

from quorate.bitcoin import addresses
from quorate.bitcoin.models import BitcoinAccount, BitcoinTransfer
from quorate.bitcoin.transfers.restore import explain_unknown_spends
from quorate.restore import guard, state
from tests.quorate.bitcoin.conftest import BTC, NETWORK, PAYEE, RULES, Bitcoin, consolidation
from tests.quorate.bitcoin.simulated_node import SimulatedNode
from tests.quorate.restore.conftest import site  # noqa: F401
from tests.quorate.restore.dumps import lose_redis, manage
from tests.signers.world import DEMO_POLICY
from tests.tss.real_vaults import upload_history
from tests.tss.simulation import SYSTEM
from tss.models import State, TssRequest
from vaults.services import create_vault

pytestmark = pytest.mark.paired


@pytest.fixture
def bitcoin(site, monkeypatch):  # noqa: F811
    site.write_rules(RULES)
    made = Bitcoin(site.pipeline, SimulatedNode(), monkeypatch, site.sign)
    made.site = site
    return made


def answer(bitcoin, *names):
    bitcoin.follow()
    bitcoin.site.answer(*names)
    bitcoin.follow()


def test_lost_transfers_come_back_with_their_ids_and_pay_once(bitcoin):
    bitcoin.fund("1", "2")
    cancelled, unsigned = bitcoin.create(amount="0.1"), bitcoin.create(amount="0.2")
    bitcoin.site.back_up()
    for each in (cancelled, unsigned):
        bitcoin.change(each, "cancel")
    bitcoin.node.pay({bitcoin.allocate("lost").json["address"]: 5 * BTC})
    bitcoin.mine()
    mined = bitcoin.send(amount="4")
    bitcoin.mine(1)
    dropped = bitcoin.send(external_id="dropped")
    bitcoin.node.mempool.clear()
    bitcoin.site.restore(keeps_mark=False)
    assert [bitcoin.post(external_id="dropped").status, bitcoin.change(unsigned, "cancel").status] == [
        503,
        503,
    ]
    assert bitcoin.allocate("new").json["error_code"] == 2029
    bitcoin.site.answer()
    assert "has not caught up" in state.select_open().get().waits_for
    answer(bitcoin)
    bitcoin.mine()
    assert list(map(bitcoin.state, (cancelled, unsigned, mined, dropped))) == [
        "Cancelled",
        "held",
        "Confirmed",
        "held",
    ]
    assert bitcoin.total("reserved") == "3"
    # The scan saw the change of the lost address before it knew that address.
    assert sorted(each["amount"] for each in bitcoin.read("deposits")) == ["1", "2", "5"]
    assert bitcoin.send(external_id="dropped") == dropped
    assert bitcoin.change(unsigned, "cancel").json["state"] == "Cancelled"
    bitcoin.mine()
    assert (bitcoin.state(dropped), bitcoin.paid()) == ("Confirmed", [4, 0.5])


def test_a_block_reveals_a_forgotten_restore_and_an_unknown_spend_needs_an_administrator(bitcoin):
    _, other = bitcoin.fund("1", "2")
    transfer = bitcoin.create()
    bitcoin.site.back_up()
    bitcoin.sign()
    txid = bitcoin.spend_elsewhere([other], [(PAYEE, 1.9)])
    bitcoin.mine()
    bitcoin.site.restore(command=False, keeps_mark=False)
    bitcoin.follow()
    assert (bitcoin.site.is_restored, bitcoin.state(transfer)) == (True, "AwaitingApproval")
    answer(bitcoin)
    assert state.select_open().get().waits_for.endswith(f"transaction {txid}.")
    bitcoin.site.end_by_hand()
    bitcoin.follow()
    assert bitcoin.state(transfer) == "Confirmed"


@pytest.mark.security
def test_late_proof_of_a_loss_stops_allocation_until_the_first_free_index_is_stated(bitcoin, monkeypatch):
    bitcoin.fund("1")
    bitcoin.allocate("before")
    bitcoin.site.back_up()
    lost_at, lost = timezone.now(), bitcoin.allocate("lost").json
    bitcoin.site.restore(command=False, keeps_mark=False)
    monkeypatch.setattr(guard, "database_identity", lambda: "another/1/5/7")
    answer(bitcoin)
    call_command("address_allocation", "resume")
    assert not bitcoin.site.is_restored
    state.notice_lost_commit(lost_at)
    answer(bitcoin)
    assert not bitcoin.site.is_restored
    call_command("address_allocation", "resume")
    assert bitcoin.allocate("next").json["error_code"] == 2029
    index = lost["index"] + 1
    addresses.state_first_free_index(actor=SYSTEM, vault=bitcoin.site.vault, network=NETWORK, index=index)
    state.notice_lost_commit(lost_at)
    assert bitcoin.allocate("next").json["index"] == index


def test_an_expired_request_does_not_end_a_transfer_that_an_unread_block_has_paid(bitcoin):
    bitcoin.fund("1")
    transfer = bitcoin.create()
    bitcoin.site.back_up()
    bitcoin.node.mine(25)
    bitcoin.sign()
    bitcoin.node.mine()
    bitcoin.site.restore(command=False, keeps_mark=False)
    TssRequest.objects.filter(pk=transfer.attempts.get().request_id).update(state=State.EXPIRED)
    bitcoin.node.overrides = {"getblockcount": lambda: 5}
    bitcoin.follow()
    bitcoin.node.overrides = {}
    bitcoin.follow()
    assert (bitcoin.site.is_restored, bitcoin.state(transfer)) == (True, "AwaitingApproval")


@pytest.mark.security
def test_a_key_that_the_backup_lacks_gives_no_address_out_twice_and_gets_its_coins_back(bitcoin):
    def allocate(name):
        return bitcoin.allocate(name), bitcoin.api.post(f"{bitcoin.path}/addresses", {"external_id": name})

    holders = bitcoin.site.holders
    vault = create_vault(actor=SYSTEM, organisation=holders.organisation, name="New", type="Org-Controlled")
    holders.vault = bitcoin.vault = bitcoin.site.vault = vault
    bitcoin.path, group = f"/vaults/{vault.pk}", holders.group("Alice", "Bob", "Carol")
    bitcoin.site.write_rules(DEMO_POLICY)
    bitcoin.site.back_up()
    holders.succeed("KeyGen", group)
    assert [each.status for each in allocate("ann")] == [201, 201]
    bitcoin.fund("1")
    bitcoin.site.restore(keeps_mark=False)
    bitcoin.follow()
    upload_history(holders)
    waits_for = explain_unknown_spends(vault.restores.get())
    bitcoin.follow()
    bitcoin.site.end_by_hand()
    refusals = ["first free index" in each.json.get("error_message", "") for each in allocate("bob")]
    assert (refusals, bitcoin.total("balance"), "not caught up" in waits_for) == ([True, True], "1", True)


def test_a_late_report_moves_a_repeated_id_back_to_its_anchor(bitcoin):
    bitcoin.fund("1", "2")
    bitcoin.site.back_up()
    original = bitcoin.send(external_id="a")
    bitcoin.mine()
    bitcoin.site.restore()
    bitcoin.follow()
    bitcoin.site.end_by_hand()
    repeated = bitcoin.create(external_id="a")
    assert repeated.anchor != original.anchor
    answer(bitcoin)
    bitcoin.mine()
    assert (bitcoin.state(repeated), repeated.anchor, bitcoin.paid()) == ("Confirmed", original.anchor, [0.5])
    assert BitcoinTransfer.objects.get(is_duplicate=True).state == "Cancelled"


@pytest.mark.security
def test_lost_orders_without_an_amount_come_back_and_are_not_repeated(bitcoin):
    bitcoin.fund("0.01", "0.01", "1")
    bitcoin.site.back_up()
    merged = bitcoin.send(external_id="tidy", **consolidation())
    bitcoin.node.mempool.clear()
    everything = bitcoin.send(external_id="cold", amount="all")
    bitcoin.replace(everything, "speed_up", fee_rate="10")
    del bitcoin.node.mempool[merged.attempts.get().transaction_hash]
    bitcoin.fund("5")
    bitcoin.site.restore()
    answer(bitcoin)
    assert [*map(bitcoin.state, (merged, everything)), everything.amount] == ["held", "Confirmed", BTC - 1100]
    assert bitcoin.create(external_id="cold", amount="all") == everything
    assert bitcoin.send(external_id="tidy", **consolidation()) == merged
    bitcoin.mine()
    assert (bitcoin.state(merged), merged.kind, bitcoin.paid()) == ("Confirmed", "consolidation", [0.999989])
    assert (BitcoinTransfer.objects.count(), len(bitcoin.read("coins"))) == (2, 2)


@pytest.mark.security
def test_a_restore_unfreezes_no_coin(bitcoin):
    earlier, undone = bitcoin.fund("1", "3")
    bitcoin.freeze(earlier)
    bitcoin.site.back_up()
    (later,) = bitcoin.fund("2")
    bitcoin.freeze(later)
    bitcoin.freeze(undone)
    for each in (earlier, undone):
        bitcoin.freeze(each, "unfreeze")
    transfer = bitcoin.send(external_id="a")
    bitcoin.node.mempool.clear()
    bitcoin.site.restore(command=False)
    bitcoin.follow()
    assert {each["outpoint"] for each in bitcoin.read("coins", "state=frozen")} == {earlier, later}
    answer(bitcoin)
    assert f"{earlier} is frozen" in bitcoin.post(external_id="a").json["state_reason"]
    assert bitcoin.state(transfer) == "held"


@pytest.mark.security
def test_the_operator_repeats_freezes_that_were_lost_with_the_record(bitcoin, monkeypatch):
    (earlier,) = bitcoin.fund("1")
    bitcoin.site.back_up()
    (later,) = bitcoin.fund("2")
    lose_redis(monkeypatch)
    bitcoin.site.restore(command=False)
    vault_id = BitcoinAccount.objects.get().vault_id
    command = ("bitcoin", "freeze", "--vault", vault_id, "--network", NETWORK, "--reason", "Stolen")
    assert [manage(*command, "--outpoint", each)["is_known"] for each in (earlier, later)] == [True, False]
    with pytest.raises(CommandError, match="TXID:POSITION"):
        manage(*command, "--outpoint", "1")
    bitcoin.follow()
    assert {each["outpoint"] for each in bitcoin.read("coins", "state=frozen")} == {earlier, later}

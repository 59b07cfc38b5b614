"""A treasurer lists and freezes coins, sends everything, and consolidates."""

import json
from concurrent.futures import ThreadPoolExecutor
from threading import Event

import pytest
from django.db import connection, transaction

from foundation.audit.sequencer import current_rows
from quorate.bitcoin import freezes
from quorate.bitcoin.transfers import signing
from tests.quorate.bitcoin.conftest import BTC, NETWORK, PAYEE, consolidation, outside_address
from tests.tss.simulation import SYSTEM
from tests.vaults.api.tokens import Reader
from tss.builders import RequestParams
from tss.services import create_request
from vaults.errors import ServiceError
from vaults.models import ApiKey
from wire.intents.sign_batch import PSBT, SignBatch, SignPayload

pytestmark = pytest.mark.paired


def message(reply):
    return reply.json["error_message"]


def states(bitcoin, query=""):
    return {each["outpoint"]: each["state"] for each in bitcoin.read("coins", query)}


def test_the_list_has_each_unspent_coin_with_its_state(bitcoin):
    reserved, frozen, free = bitcoin.fund("1", "2", "3")
    transfer = bitcoin.create()
    bitcoin.freeze(frozen.upper(), reason="Court order")
    pending = f"{bitcoin.node.pay({bitcoin.allocate('ann').json['address']: BTC})}:0"
    bitcoin.mine(1)
    assert states(bitcoin) == {reserved: "reserved", frozen: "frozen", free: "available", pending: "pending"}
    assert states(bitcoin, f"state=frozen&state=pending&outpoint={frozen}") == {frozen: "frozen"}
    first = bitcoin.api.get(f"{bitcoin.path}/coins", f"network={NETWORK}&limit=1").json
    rest = bitcoin.read("coins", f"after={first['pagination']['after']}")
    assert ([each["external_id"] for each in first["data"]], len(rest)) == (["ann"], 3)
    notes = {each["reserved_for"] or each["frozen_reason"] for each in rest}
    assert notes == {f"transfer {transfer.pk}", "Court order", None}
    assert bitcoin.total("balance", "available", "reserved", "frozen") == ("7", "3", "3", "2")
    token = Reader(bitcoin.vault.organisation, bitcoin.vault)
    assert token.read(f"{bitcoin.path}/coins", f"network={NETWORK}")["data"] == bitcoin.read("coins")
    for query in ("", "network=ltc", f"network={NETWORK}&state=spent"):
        assert bitcoin.api.get(f"{bitcoin.path}/coins", query).status == 400


@pytest.mark.security
@pytest.mark.embedded
def test_nothing_spends_a_frozen_coin_until_it_is_unfrozen(bitcoin):
    exact, frozen = bitcoin.fund("0.500003", "1")
    earlier = bitcoin.create(amount="0.9")
    assert f"reserved for transfer {earlier.pk}" in message(bitcoin.freeze(frozen))
    bitcoin.change(earlier, "cancel")
    assert [bitcoin.freeze(frozen, reason=each).json["frozen_reason"] for each in "ab"] == ["a", "a"]
    assert "1 BTC is frozen" in message(bitcoin.post(amount="0.9"))
    assert "needs two coins" in message(bitcoin.post(**consolidation()))
    assert bitcoin.post("transfers/estimate", amount="all").json["amount"] == "0.5000008"
    psbt = SignPayload(PSBT, signing.get_spend(earlier.attempts.get().request).data)
    upload = {"vault": bitcoin.vault, "type": "Sign", "batch": SignBatch("ecdsa", "", (), (psbt,))}
    with pytest.raises(ServiceError, match="is frozen"):
        create_request(RequestParams(actor=bitcoin.pipeline.coordinator.actor, **upload))
    transfer = bitcoin.send()
    assert "1 BTC is frozen" in message(bitcoin.change(transfer, "speed_up"))
    assert [bitcoin.freeze(frozen, "unfreeze").json["frozen"] for _ in range(2)] == [False, False]
    assert bitcoin.replace(transfer, "speed_up").inputs == [exact, frozen]
    events = current_rows().filter(act__startswith="vault.coin_").order_by("pk")
    assert [(each.act, json.loads(each.detail), each.actor[:8]) for each in events] == [
        ("vault.coin_frozen", {"outpoint": frozen, "reason": "a"}, "api_key:"),
        ("vault.coin_unfrozen", {"outpoint": frozen}, "api_key:"),
    ]


@pytest.mark.security
def test_a_freeze_needs_its_scope_and_a_known_coin_and_outlasts_a_reorg(bitcoin):
    txid = bitcoin.node.pay({bitcoin.address(): BTC})
    bitcoin.mine(1)
    for action in ("freeze", "unfreeze"):
        codes = [
            bitcoin.freeze(each, action).json["error_code"] for each in (txid, f"{txid}:00", f"{txid}:1")
        ]
        assert codes == [2006, 2006, 2028]
    assert bitcoin.freeze(f"{txid}:0", reason="x" * 201).json["error_code"] == 2006
    bitcoin.freeze(f"{txid}:0")
    bitcoin.node.reorg(1)
    bitcoin.node.mine_only()
    bitcoin.mine(1)
    assert states(bitcoin) == {}
    bitcoin.node.mine_only(bitcoin.node.rpc("getrawtransaction", txid))
    bitcoin.mine()
    ApiKey.objects.update(scopes=["mpc_vault.read", "mpc_key_group.create"])
    assert [bitcoin.freeze(f"{txid}:0", each).status for each in ("freeze", "unfreeze")] == [403, 403]
    assert states(bitcoin) == {f"{txid}:0": "frozen"}


@pytest.mark.security
def test_a_selection_waits_for_a_freeze_that_has_begun(bitcoin):
    def run(call):
        try:
            return call()
        finally:
            connection.close()

    def is_waiting():
        with connection.cursor() as cursor:
            cursor.execute("SELECT 1 FROM pg_locks WHERE pg_backend_pid() = ANY(pg_blocking_pids(pid))")
            return cursor.fetchone()

    _, coin = bitcoin.fund("0.500003", "2")
    transfer = bitcoin.send()
    for call in (bitcoin.post, lambda: bitcoin.change(transfer, "speed_up")):
        with ThreadPoolExecutor(1) as threads, transaction.atomic():
            freezes.freeze_coin(SYSTEM, bitcoin.account, coin, "")
            racing = threads.submit(run, call)
            while not (is_waiting() or racing.done()):
                Event().wait(0.01)
        assert "2 BTC is frozen" in message(racing.result())
        bitcoin.freeze(coin, "unfreeze")


def test_a_transfer_of_everything_is_sped_up_at_the_recipients_cost(bitcoin):
    inputs = bitcoin.fund("2", "1")
    transfer = bitcoin.send(amount="all", external_id="cold")
    bitcoin.fund_alone(BTC)
    faster = bitcoin.replace(transfer, "speed_up", fee_rate="10")
    assert (transfer.amount, faster.inputs, faster.change) == (3 * BTC - 356, inputs, [])
    bitcoin.mine()
    shown = bitcoin.post(amount="all", external_id="cold").json
    assert [shown[name] for name in ("transfer_id", "kind", "state", "amount", "fee_paid", "coins_left")] == [
        *(str(transfer.pk), "all", "Confirmed", "2.9999822", "0.0000178", 0)
    ]
    assert (bitcoin.paid(), bitcoin.total("balance")) == ([2.9999822], "1")
    for other in ({"amount": "2.9999822"}, {"amount": "all", "to": outside_address(2)}, consolidation()):
        assert bitcoin.post(external_id="cold", **other).json["error_code"] == 2040


def test_a_transfer_of_everything_can_be_cancelled_and_its_original_can_still_win(bitcoin):
    for winner, state in ((-1, "Cancelled"), (0, "Confirmed")):
        bitcoin.fund("1")
        transfer = bitcoin.send(amount="all")
        bitcoin.replace(transfer, "speed_up")
        bitcoin.replace(transfer, "cancel")
        bitcoin.node.mine_only(list(transfer.attempts.all())[winner].signed)
        bitcoin.mine()
        assert bitcoin.state(transfer) == state
    assert (bitcoin.paid(), bitcoin.total("balance")) == ([transfer.amount / BTC], "0")
    assert "insufficient funds" in message(bitcoin.post(amount="all"))


def test_a_transfer_of_everything_reports_the_coins_that_do_not_fit(bitcoin):
    bitcoin.deposit(130, BTC // 1000)
    estimate = bitcoin.post("transfers/estimate", amount="all").json
    assert (estimate["refusal"], estimate["amount"], estimate["coins_left"]) == (None, "0.06391212", 66)
    assert "max_fee" in message(bitcoin.post(amount="all", max_fee="0.00008787"))
    parts = [bitcoin.create(amount="all") for _ in range(3)]
    assert [each.coins_left for each in parts] == [66, 3, 0]


def test_coins_that_are_not_worth_a_transfer_do_not_make_a_repeated_call_send_later_deposits(bitcoin):
    bitcoin.deposit(64, BTC // 1000)
    bitcoin.fund("0.000006")
    assert bitcoin.create(amount="all").coins_left == 0
    assert "insufficient funds" in message(bitcoin.post(amount="all"))


def test_a_consolidation_merges_the_smallest_coins_only_below_its_rate(bitcoin):
    bitcoin.fund("40", "0.004", "0.003", "0.002", "0.001", "0.000001")
    assert "current fee rate is 2 sat/vB" in message(bitcoin.post(**consolidation("1.9")))
    assert bitcoin.change(limited := bitcoin.create(**consolidation(max_coins=2)), "cancel").status == 201
    assert limited.attempts.get().change[0][1] == 300_000 - 356
    transfer = bitcoin.send(external_id="tidy", **consolidation("2"))
    faster = bitcoin.replace(transfer, "speed_up", fee_rate="10")
    assert (len(faster.inputs), faster.cancels, bitcoin.state(transfer)) == (4, False, "Broadcast")
    bitcoin.node.overrides = {"estimatesmartfee": lambda _: {"feerate": 0.001}}
    bitcoin.mine()
    shown = bitcoin.post(external_id="tidy", **consolidation("2")).json
    assert [shown[name] for name in ("kind", "state", "amount", "outputs")] == [
        "consolidation",
        "Confirmed",
        "0",
        [],
    ]
    assert sorted(each["amount"] for each in bitcoin.read("coins")) == ["0.000001", "0.0099686", "40"]
    assert len(bitcoin.read("deposits")) == 6


def test_another_spend_of_the_anchor_completes_no_order_without_an_amount(bitcoin):
    for order in (consolidation(), {"amount": "all"}):
        bitcoin.fund("1", "1")
        transfer = bitcoin.send(**order)
        bitcoin.spend_elsewhere([transfer.anchor], [(PAYEE, 0.1), (outside_address(2), 0.8)])
        bitcoin.mine()
        assert bitcoin.state(transfer) == "Replaced"

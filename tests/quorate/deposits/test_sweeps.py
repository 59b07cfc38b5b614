"""Sweeps through the API. tests/live/clients/test_sweeps.py has real nodes and a real chain."""

from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import httpx2
import pytest
from django.db import connection, transaction
from django.db.models import F, QuerySet
from django.utils import timezone

from quorate.deposits.models import AddressBalance
from quorate.evm.scanning.reading.blocks import Movement
from quorate.evm.sweeps import batches, creation, planning, sweep_senders, worker
from quorate.payments.models import AddressCounter, Attempt, Sweep, Transfer, WatchedAddress
from quorate.restore import access
from tests.quorate.deposits.recorded import allocate, deposit, record_block
from tests.quorate.deposits.sweeping import Customers, advance
from tests.quorate.payments.conftest import RECIPIENT
from tests.quorate.payments.fake_chain import GWEI
from tests.tss.simulation import SYSTEM
from tss.documents import parse_intent
from tss.models import TssRequest
from tss.services import replace_request
from vaults.models import ApiKey
from wire.signing.signed_request import verify

pytestmark = pytest.mark.paired


@pytest.fixture
def customers(pipeline, vault, monkeypatch):
    monkeypatch.setattr(batches, "RETRY_PAUSES_S", (0,))
    return Customers(pipeline)


def states(sweep):
    return [each["state"] for each in sweep["senders"]]


def sign_requests():
    return TssRequest.objects.filter(type="Sign").order_by("created_at")


def test_one_call_funds_and_empties_each_address_once_with_two_requests(customers, pipeline):
    started = customers.post()
    assert (started.status, states(started.json), sign_requests().count()) == (201, ["Pending"] * 3, 0)
    assert states(customers.post(external_id="overlapping").json) == ["Skipped"] * 3
    advance()
    advance()
    assert Transfer.objects.count() == 2, "nothing is emptied before the gas is mined"
    sweep = customers.finish(started)
    assert (states(sweep), sweep["amount_confirmed"]) == (["Confirmed"] * 3, "3000")
    assert [each["gas_amount"] for each in sweep["senders"]] == [None, "0.0007", "0.0007"]
    assert [parse_intent(each.intent).gas_for for each in sign_requests()] == [(101, 102), ()]
    for request in sign_requests():
        assert verify(request.signed_request, parse_intent(request.intent), request.policy).sweep_gas
    assert pipeline.chain.count(pipeline.sender) == 0
    assert customers.post().json == sweep
    assert customers.post(max_gas="2").error == (400, 2040, "external_id")

    for transfer in Transfer.objects.all():
        parts = transfer.transaction_hash, transfer.token, transfer.account.address, transfer.recipient
        record_block([Movement(*map(str.lower, parts), transfer.amount)])
        found, shown = pipeline.api.get("/deposits").json["data"][0], pipeline.get(transfer)
        assert (found["transfer_id"], shown["sweep_id"]) == (str(transfer.pk), sweep["sweep_id"])
        assert found["is_gas"] == shown["is_gas"] == (not transfer.token)
        assert found["not_creditable_reason"] == ("own_address" if transfer.token else "gas")


def test_a_minimum_selects_the_customers_highest_balances(customers, pipeline, vault, monkeypatch):
    deposit(pipeline.sender, 10**12)
    for amount in (999, 1001, 10_000):
        deposit(allocate(vault, f"has-{amount}"), amount * 10**6)
    started = customers.post(min_amount="1001")
    assert [each["address_index"] for each in started.json["senders"]] == [105, 104]
    assert not started.json["has_more"]
    # The chain itself has only 1,000 USDC at each address.
    assert "less than the minimum" in customers.finish(started)["senders"][0]["state_reason"]
    monkeypatch.setattr(creation, "MAX_SENDERS", 1)
    limited = customers.post(external_id="2").json
    assert (limited["has_more"], len(limited["senders"])) == (True, 1)


def test_a_crash_or_a_lost_lease_in_either_step_doubles_nothing(customers, monkeypatch):
    def crash(*_):
        raise SystemExit

    def lose_lease(prepared):
        if prepared.sender.address == customers.addresses[-1]:
            Sweep.objects.update(fence=F("fence") + 1, leased_until=None)
        return find_missing_gas(prepared)

    started, find_missing_gas = customers.post(), planning.find_missing_gas
    for transfers in (0, 2):
        with monkeypatch.context() as patch:
            patch.setattr(QuerySet, "bulk_update", crash)
            with pytest.raises(SystemExit):
                advance()
        Sweep.objects.update(leased_until=None)  # The dead worker's lease runs out.
        with monkeypatch.context() as patch:
            patch.setattr(planning, "find_missing_gas", lose_lease)
            advance()
        assert Transfer.objects.count() == transfers
        customers.step()
    assert states(customers.finish(started)) == ["Confirmed"] * 3
    assert (Transfer.objects.count(), sign_requests().count()) == (5, 2)


def test_the_maximum_of_gas_holds_over_all_batches(customers, monkeypatch):
    monkeypatch.setattr(worker, "MAX_ROWS", 2)
    sweep = customers.finish(customers.post(max_gas="0.0015"))
    assert states(sweep) == ["Confirmed", "Confirmed", "Skipped"]
    assert "maximum of gas" in sweep["senders"][2]["state_reason"]


@pytest.mark.parametrize("reason", ["did not arrive", "insufficient funds", "no gas to an index"])
def test_senders_that_get_no_gas_stop_no_other(customers, pipeline, monkeypatch, reason):
    if reason == "insufficient funds":
        customers.without_gas.add(customers.gas_from)
    if reason == "no gas to an index":
        monkeypatch.setattr(batches, "MAX_GAS_INDEX", 100)
    started = customers.post()
    advance()
    if reason == "did not arrive":
        pipeline.reject()
    sweep = customers.finish(started)
    assert states(sweep) == ["Confirmed", "Skipped", "Skipped"]
    assert reason in sweep["senders"][2]["state_reason"]


@pytest.mark.parametrize(("base_fee", "state"), [(3 * GWEI, "Confirmed"), (5 * GWEI, "Skipped")])
def test_one_top_up_covers_a_base_fee_that_has_tripled(customers, pipeline, base_fee, state):
    started = customers.post(senders=customers.addresses[2:], min_amount=None)
    customers.step()
    pipeline.chain.base_fee = base_fee
    assert states(customers.finish(started)) == [state]


def test_a_failing_or_lagging_provider_only_delays_a_sweep(customers, pipeline):
    started, chain = customers.post(), pipeline.chain
    chain.intercept = lambda *_: httpx2.Response(502)
    advance()
    assert "unavailable" in customers.post().json["state_reason"]
    chain.intercept = lambda *_: None
    customers.step()
    newest = chain.blocks.pop()
    advance()
    chain.blocks.append(newest)
    assert states(customers.finish(started)) == ["Confirmed"] * 3


@pytest.mark.parametrize("ended", ["gas", "transfers"])
def test_a_request_that_ends_unsigned_stops_the_later_batches(customers, pipeline, monkeypatch, ended):
    monkeypatch.setattr(worker, "MAX_ROWS", 1)
    started = customers.post(senders=customers.addresses[1:])
    if ended == "transfers":
        customers.step()
    advance()
    request = pipeline.reject()
    sweep = customers.finish(started)
    assert sign_requests().last() == request
    assert f"request {request.pk} ended unsigned" in sweep["senders"][1]["state_reason"]


@pytest.mark.parametrize("cause", ["unmined gas", "failed signing", "no provider"])
def test_a_sweep_that_is_stuck_for_a_day_releases_its_addresses(customers, pipeline, monkeypatch, cause):
    def wait(hours):
        Sweep.objects.update(created_at=F("created_at") - timedelta(hours=hours))
        sign_requests().update(updated_at=F("updated_at") - timedelta(hours=hours))
        advance()
        return set(states(customers.post().json))

    customers.post()
    if cause == "no provider":
        monkeypatch.setattr(worker, "has_provider", lambda _: False)
    else:
        advance()
        assert wait(48) == {"Pending"}, "the holders may take their time"
        pipeline.sign() if cause == "unmined gas" else pipeline.fail(final=True)
        pipeline.track()
    assert (wait(23), wait(2)) == ({"Pending"}, {"Skipped"})
    assert states(customers.post(external_id="next").json) == ["Pending"] * 3


def test_a_fee_bump_of_all_top_ups_keeps_their_mark_and_its_rejection_stops_nothing(
    customers, pipeline, monkeypatch
):
    monkeypatch.setattr(worker, "MAX_ROWS", 2)
    started = customers.post()
    advance()
    request = pipeline.sign()
    for call_off, mark in ((False, (101,)), (True, ())):
        replace_request(actor=SYSTEM, request=request, call_off=call_off)
        pipeline.track()
        assert parse_intent(pipeline.reject().intent).gas_for == mark
    assert states(customers.finish(started)) == ["Confirmed"] * 3


@pytest.mark.core
def test_a_coin_is_swept_with_one_request(customers, pipeline):
    started = customers.post(asset="ETH", senders=customers.addresses[:2], gas_from=None, max_gas=None)
    assert (states(customers.finish(started)), sign_requests().count()) == (["Confirmed", "Skipped"], 1)
    assert pipeline.chain.eth_getBalance(customers.addresses[0], "latest") == "0x0"


def test_fee_bumps_keep_the_mark_as_gas_and_each_transfers_own_account(customers, pipeline):
    customers.post()
    advance()
    pipeline.sign()
    pipeline.track()
    for index, action, mark in ((101, "speed_up", (101,)), (102, "cancel", ())):
        pipeline.api.post(f"/transfers/{Transfer.objects.get(gas_for=index).pk}/{action}")
        assert parse_intent(pipeline.reject().intent).gas_for == mark
    pipeline.settle()
    advance()
    request = pipeline.sign()
    pipeline.track()
    assert pipeline.api.post(f"/requests/{request.pk}/replace", {}).status == 201
    pipeline.track()
    adopted = Attempt.objects.filter(request__replaces=request).order_by("position")
    assert [(each.position, each.transfer.account.address) for each in adopted] == [
        *enumerate(customers.addresses)
    ]


@pytest.mark.parametrize("change", ["revoked_at", "expires_at", "token"])
def test_a_sweep_requests_nothing_once_its_key_or_its_token_is_gone(customers, monkeypatch, change):
    customers.post()
    if change == "token":
        Sweep.objects.update(token=RECIPIENT)
    else:
        ApiKey.objects.update(**{change: timezone.now()})
    for _ in range(3):
        advance()
    assert (Sweep.objects.get().state, sign_requests().count()) == ("Finished", 0)


@pytest.mark.security
def test_a_sweep_waits_while_a_restore_may_have_revived_its_key(customers, monkeypatch):
    customers.post()
    monkeypatch.setattr(access, "find_obstacle", lambda: access.UNREADABLE)
    advance()
    assert (Sweep.objects.get().state_reason, sign_requests().count()) == (access.UNREADABLE, 0)


@pytest.mark.core
def test_an_invalid_sweep_is_refused_at_once(customers, pipeline, monkeypatch):
    first = customers.addresses[0]
    for changes, field in (
        ({"to": RECIPIENT}, "to"),
        ({"to": first}, "to"),
        ({"gas_from": first}, "gas_from"),
        ({"to": customers.gas_from}, "gas_from"),
        ({"to": customers.gas_from, "gas_from": pipeline.sender}, "gas_from"),
        ({"senders": [customers.gas_from]}, "gas_from"),
        ({"asset": "ETH"}, "gas_from"),
        ({"gas_from": None}, "gas_from"),
        ({"max_gas": None}, "max_gas"),
        ({"min_amount": None}, "min_amount"),
        ({"senders": []}, "senders"),
        ({"senders": [first, first.lower()]}, "senders"),
        ({"senders": [pipeline.sender]}, "senders"),
        ({"senders": [first, RECIPIENT]}, "senders[1]"),
        ({"description": "x" * 1001}, "description"),
        ({"target_group_id": "main"}, "target_group_id"),
        ({"chain_id": 10, "asset": "ETH", "gas_from": None, "max_gas": None}, "chain_id"),
    ):
        assert customers.post(**changes).error[::2] == (400, field), changes
    monkeypatch.setattr(sweep_senders, "followed_chains", list)
    assert customers.post().error == (400, 2029, "senders")
    assert not Sweep.objects.exists()


def test_a_minimum_selects_a_full_sweep_of_equal_balances(customers, vault):
    rows = WatchedAddress.objects.bulk_create(
        WatchedAddress(vault=vault, index=index, address=f"0x{index:040x}") for index in range(200, 1400)
    )
    values = AddressBalance.objects.values("vault_id", "chain_id", "token", "decimals", "balance").first()
    AddressBalance.objects.bulk_create(AddressBalance(address=row, **values) for row in rows)
    sweep = customers.post().json
    assert (len(sweep["senders"]), sweep["has_more"]) == (1024, True)


@pytest.mark.parametrize("lags", ["sender", "gas address"])
def test_a_lagging_nonce_only_delays_a_sweep(customers, pipeline, monkeypatch, lags):
    chain, address = pipeline.chain, customers.addresses[0] if lags == "sender" else customers.gas_from
    pipeline.create(**{"from": address, "asset": "ETH", "amount": "60"})
    customers.step()
    terms = {"asset": "ETH", "senders": [address], "gas_from": None, "max_gas": None}
    started = customers.post(**(terms if lags == "sender" else {}))
    with monkeypatch.context() as patch:
        patch.setattr(chain, "eth_getTransactionCount", lambda *_: "0x0")
        advance()
    assert set(states(customers.finish(started))) == {"Confirmed"}


def test_a_step_asks_for_nothing_twice_about_one_sender(customers, pipeline):
    asked, balance = [], pipeline.chain.eth_getBalance
    customers.post(asset="ETH", senders=customers.addresses[:1], gas_from=None, max_gas=None)
    pipeline.chain.eth_getBalance = lambda *parameters: asked.append(parameters) or balance(*parameters)
    advance()
    assert (Transfer.objects.count(), len(asked)) == (1, 1)


def test_a_sweep_on_another_chain_keeps_no_address_busy(customers):
    customers.post()
    Sweep.objects.update(chain_id=5)
    assert states(customers.post(external_id="next").json) == ["Pending"] * 3


def test_a_sweep_takes_its_addresses_under_a_lock_that_the_next_sweep_needs(customers, monkeypatch):
    def is_locked():
        try:
            with transaction.atomic():
                return not AddressCounter.objects.select_for_update(skip_locked=True)
        finally:
            connection.close()

    def observe(sweep, **options):
        with ThreadPoolExecutor(1) as other:
            observed.append(other.submit(is_locked).result())
        save(sweep, **options)

    if connection.vendor != "postgresql":
        pytest.skip("SQLite has only one writer, and no row locks")
    observed, save = [], Sweep.save
    monkeypatch.setattr(Sweep, "save", observe)
    customers.post()
    assert observed == [True]


def test_one_top_up_covers_a_higher_tip_on_a_chain_with_almost_no_base_fee(customers, pipeline):
    pipeline.chain.base_fee = 1
    started = customers.post(senders=customers.addresses[2:], min_amount=None)
    customers.step()
    pipeline.chain.eth_maxPriorityFeePerGas = lambda: hex(GWEI * 14 // 10)
    assert states(customers.finish(started)) == ["Confirmed"]
    assert Attempt.objects.latest("id").transaction.gas == 120_000

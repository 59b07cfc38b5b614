"""One token or one depositor neither holds up the other deposits nor multiplies the cost of the scan."""

from datetime import timedelta
from types import SimpleNamespace

import pytest
from django.conf import settings

from foundation.runtime import db_clock
from quorate.deposits.models import BalanceReading, ChainCursor
from quorate.evm.scanning import differences, leased_chain, search
from quorate.evm.scanning.reading import log_ranges
from quorate.networks.providers import failover
from quorate.payments.models import WatchedAddress
from tests.live.deposits.exchange import TRACE_METHODS, UNLISTED_TOKEN, fail, found, hide_logs
from tests.quorate.payments.fake_chain import ETHER, TOKEN

RECEIPTS, LOGS = "eth_getBlockReceipts", "eth_getLogs"
CONFIRMED = [("1", "Confirmed")]


@pytest.fixture
def mode():
    return "selective"


def allocate(exchange, count):
    return [exchange.allocate(f"other-{number}") for number in range(count)]


def break_token(exchange):
    """Let every call of the token time out at the provider, and return the growing list of these calls."""
    calls = []

    def time_out(result, parameters):
        if TOKEN[2:].lower() not in str(parameters).lower():
            return result
        calls.append(parameters)
        return fail("execution aborted (timeout = 5s)")(result, parameters)

    exchange.distortions["eth_call"] = time_out
    return calls


def test_a_token_that_times_out_holds_up_no_deposit_of_the_coin(exchange, monkeypatch):
    monkeypatch.setattr(failover, "_PAUSE_S", 86_400)
    # Parallel calls that time out fail together, with no success between them.
    monkeypatch.setattr(failover, "_FAILURES_BEFORE_PAUSE", 2)
    monkeypatch.setattr(leased_chain, "_MAX_REQUESTS", 1)
    exchange.prune_state()
    break_token(exchange)
    for address in allocate(exchange, 8):
        exchange.call("issue", 5, to=address)
    exchange.send(value=ETHER)
    for _ in range(2):
        exchange.confirm()
    assert CONFIRMED[0] in found(exchange)


def test_a_slow_token_is_not_awaited_for_each_address(exchange, monkeypatch):
    monkeypatch.setattr(leased_chain, "_MAX_REQUESTS", 1)
    calls = break_token(exchange)
    monkeypatch.setattr(leased_chain, "time", SimpleNamespace(monotonic=lambda: 10.0 * len(calls)))
    for address in allocate(exchange, 4):
        exchange.call("issue", 10**6, to=address)
    exchange.scan(1)
    assert len({call["data"] for call, _ in calls if "to" in call}) == 1
    exchange.distortions = {}
    exchange.confirm()
    assert found(exchange) == CONFIRMED * 4


@pytest.mark.parametrize("token", ["", UNLISTED_TOKEN])
def test_the_many_differences_of_one_asset_do_not_delay_the_search_of_another(exchange, monkeypatch, token):
    monkeypatch.setattr(search, "_SEARCHES_PER_PASS", 1)
    hide_logs(exchange)
    exchange.call("issue", 10**6)
    exchange.confirm()
    exchange.check_all_balances()
    exchange.mine()
    head = exchange.chain.ask("eth_getBlockByNumber", "latest", False)
    block = {"chain_id": 1, "block_number": int(head["number"], 16), "block_hash": head["hash"]}
    due = {"balance": 1, "difference": 1, "search_from": 5, "search_at": db_clock.now_for_write()}
    for address in WatchedAddress.objects.all():
        BalanceReading.objects.create(address=address, token=token, **block, **due)
    exchange.scan()
    assert found(exchange) == CONFIRMED


def test_a_rebasing_token_is_recognised_while_first_searches_are_still_waiting(exchange, monkeypatch):
    monkeypatch.setattr(search, "_REBASING_DIFFERENCES", 1)
    monkeypatch.setattr(search, "_MAX_BLOCKS", 2)
    # Every balance of this token is the block's number.
    exchange.chain.ask("anvil_setCode", TOKEN, "0x4360005260206000f3")
    for _ in range(3):
        exchange.send(value=0)
        exchange.mine()
    exchange.check_all_balances()
    exchange.scan()
    exchange.calls.clear()
    exchange.scan()
    assert not exchange.calls[RECEIPTS]


def test_the_readings_of_a_rebasing_token_do_not_pile_up(exchange, monkeypatch):
    monkeypatch.setattr(differences, "KEPT_DIFFERENCES", 2)
    monkeypatch.setattr(search, "_SEARCHES_PER_PASS", 0)
    exchange.chain.ask("anvil_setCode", TOKEN, "0x4360005260206000f3")
    for _ in range(6):
        exchange.confirm()
        exchange.check_all_balances()
    assert BalanceReading.objects.filter(address__external_id="customer-1").count() == 3


def test_a_long_search_of_logs_is_spread_over_its_attempts(exchange, monkeypatch):
    def limit_range(logs, parameters):
        return logs if parameters[0]["fromBlock"] == parameters[0]["toBlock"] else fail()(logs, parameters)

    monkeypatch.setattr(log_ranges, "_RANGES_PER_ATTEMPT", 8)
    hide_logs(exchange)
    exchange.mine(20)
    exchange.call("issue", 10**6)
    exchange.confirm()
    exchange.check_all_balances()
    exchange.prune_state()
    exchange.distortions[LOGS] = limit_range
    exchange.calls.clear()
    exchange.scan()
    assert exchange.calls[LOGS] < 16
    exchange.retry(2)
    exchange.confirm()
    assert found(exchange) == CONFIRMED


@pytest.mark.parametrize("is_turned_off", [False, True])
def test_without_traces_dust_from_a_contract_adds_no_passes(exchange, monkeypatch, is_turned_off):
    monkeypatch.setitem(settings.QUORATE, "DEPOSIT_SCAN_INTERVAL_S", 86_400)
    monkeypatch.setitem(settings.QUORATE, "CHAINS_WITHOUT_TRACES", [1] * is_turned_off)
    exchange.lack(*TRACE_METHODS)
    exchange.call("forward", value=1)
    exchange.scan(1)
    assert ChainCursor.objects.get().look_at > db_clock.now() + timedelta(hours=1)


def test_the_searches_of_one_pass_read_a_block_once(exchange):
    exchange.lack(*TRACE_METHODS)
    for address in allocate(exchange, 4):
        exchange.call("forward", value=1, to=address)
    exchange.scan(1)
    assert exchange.calls[RECEIPTS] == 1

"""The selective reading pays only for what concerns a watched address, and misses no deposit silently."""

from datetime import timedelta

import pytest
from django.conf import settings
from django.db.models import F

from foundation.runtime import db_clock
from quorate.deposits.models import AddressBalance, BalanceReading, ChainCursor
from quorate.evm import addresses
from quorate.evm.provider import RpcProvider
from quorate.evm.scanning import balance_check, search, settlement
from quorate.evm.scanning.reading import balances
from quorate.networks.providers import pacing
from tests.live.deposits.exchange import CUSTOMER, TRACE_METHODS, UNLISTED_TOKEN, fail, found, hide_logs
from tests.quorate.payments.fake_chain import ETHER, TOKEN
from tests.tss.request_helpers import create_member
from tests.tss.simulation import SYSTEM
from vaults.actors import Actor

RECEIPT, RECEIPTS, LOGS = "eth_getTransactionReceipt", "eth_getBlockReceipts", "eth_getLogs"
BLOCK, TRACE = "eth_getBlockByNumber", TRACE_METHODS[0]
CONFIRMED = [("1", "Confirmed")]


@pytest.fixture
def mode():
    """No setting names a reading, as in a new installation."""
    return ""


def unattributed(exchange):
    return exchange.metric("quorate_balance_changes_unattributed")["1"]


def mine_traffic(exchange, blocks):
    for _ in range(blocks):
        exchange.call("issue", 5, to=CUSTOMER)
        exchange.call("issue", 0)
        exchange.mine()


def limit_batches(exchange, size):
    def limit(result, parameters):
        is_too_large = "to" not in parameters[0] and len(parameters[0]["data"]) > 40 * size
        return fail("out of gas")(result, parameters) if is_too_large else result

    exchange.distortions["eth_call"] = limit
    balances._known_sizes.clear()


def watch_many(exchange):
    addresses.state_first_free_index(actor=SYSTEM, vault=exchange.vault, index=201)
    exchange.scan()
    exchange.calls.clear()


def test_a_block_is_read_once_and_only_deposits_need_receipts(exchange, monkeypatch):
    monkeypatch.setitem(settings.QUORATE, "ETHEREUM_CONFIRMATIONS", {1: 100})
    exchange.send(value=ETHER)
    exchange.call("issue", 10**6)
    mine_traffic(exchange, 20)
    exchange.scan()
    read = []
    exchange.distortions[BLOCK] = lambda block, parameters: read.append(parameters) or block
    monkeypatch.setitem(settings.QUORATE, "ETHEREUM_CONFIRMATIONS", {1: 1})
    exchange.scan()
    assert found(exchange) == CONFIRMED * 2
    # These blocks have the deposits and their balance readings.
    assert sorted(int(number, 16) for number, is_full in read if is_full) == [3, 4, 23]
    assert [exchange.calls[each] for each in (RECEIPT, RECEIPTS, TRACE)] == [4, 0, 0]
    assert exchange.metric("quorate_deposit_scan_requests") == exchange.calls


def test_only_the_blocks_behind_a_difference_are_traced(exchange):
    for _ in range(2):
        mine_traffic(exchange, 3)
        exchange.call("forward", value=ETHER)
    mine_traffic(exchange, 5)
    exchange.scan()
    assert exchange.events("amount") == [("confirmed", "1")] * 2
    assert (exchange.calls[TRACE], unattributed(exchange)) == (2, 0)


def test_the_final_reading_traces_an_internal_call_again(exchange):
    exchange.call("forward", value=ETHER)
    exchange.scan(1)
    exchange.distortions[TRACE] = lambda rows, _: [{"result": rows[0]["result"] | {"calls": []}}]
    exchange.confirm()
    assert exchange.deposits("hold_reason") == [("not_in_final_block",)]


def test_a_payment_from_a_contract_is_found_although_it_is_spent_at_once(exchange):
    exchange.use_signing_address()
    exchange.call("forward", value=ETHER)
    exchange.mine()
    exchange.send(CUSTOMER, ETHER - 21_000 * 10**10, sender=exchange.address, gas=hex(21_000))
    exchange.confirm()
    assert (found(exchange), exchange.totals()["ETH"]) == (CONFIRMED, ("0", "0"))


def test_without_old_state_all_blocks_since_the_last_comparison_are_traced(exchange):
    exchange.prune_state()
    exchange.call("forward", value=ETHER)
    for _ in range(2):
        exchange.confirm()
    assert (found(exchange), exchange.total()["untraced_blocks"]) == (CONFIRMED, 0)


def test_a_failed_trace_is_shown_and_tried_again_before_the_next_interval(exchange, monkeypatch):
    def is_paused():
        return ChainCursor.objects.get().look_at > db_clock.now() + timedelta(hours=1)

    monkeypatch.setitem(settings.QUORATE, "DEPOSIT_SCAN_INTERVAL_S", 86_400)
    exchange.distortions = dict.fromkeys(TRACE_METHODS, fail())
    exchange.call("forward", value=ETHER)
    exchange.confirm()
    assert (exchange.total()["untraced_blocks"], unattributed(exchange), is_paused()) == (1, 1, False)
    exchange.distortions = {}
    exchange.retry()
    assert (found(exchange), unattributed(exchange), is_paused()) == (CONFIRMED, 0, True)


def test_a_difference_without_a_cause_is_reported_until_it_is_booked(exchange):
    exchange.lack(*TRACE_METHODS)
    exchange.call("forward", value=ETHER)
    exchange.scan(1)
    exchange.confirm()
    exchange.retry(search.MAX_SEARCHES)
    assert exchange.calls[RECEIPTS] == search.MAX_SEARCHES
    assert (exchange.events(), unattributed(exchange)) == ([("unexplained",)], 1)
    actor = Actor.of_member(create_member(exchange.pipeline.coordinator, "ada", "admin"))
    settlement.book_adjustment(
        actor=actor, balance=AddressBalance.objects.get(), amount=ETHER, note="A reward"
    )
    assert unattributed(exchange) == 0


def test_a_search_survives_the_reorg_of_a_later_block(exchange):
    watch_many(exchange)
    exchange.call("forward", value=ETHER)
    exchange.distortions = {"eth_call": fail(), RECEIPTS: lambda *_: None}
    assert "does not give the balances" in exchange.scan(1)
    del exchange.distortions["eth_call"]
    exchange.scan(1)
    exchange.roll_back()
    exchange.distortions = {}
    exchange.confirm()
    assert found(exchange) == CONFIRMED


@pytest.mark.parametrize("next_mode", ["selective", "full"])
def test_a_crash_before_the_comparison_loses_no_payment(exchange, monkeypatch, next_mode):
    def crash(*_):
        raise SystemExit

    exchange.call("forward", value=ETHER)
    with monkeypatch.context() as patch:
        patch.setattr(balance_check, "_store_readings", crash)
        with pytest.raises(SystemExit):
            exchange.confirm()
    ChainCursor.objects.update(leased_until=None)  # The dead worker's lease runs out.
    monkeypatch.setitem(settings.QUORATE, "DEPOSIT_SCAN_MODES", {1: next_mode})
    exchange.confirm()
    exchange.scan()
    assert found(exchange) == CONFIRMED


def test_a_sparse_bloom_filter_reveals_missing_logs_at_once(exchange):
    exchange.distortions[LOGS] = lambda *_: []
    exchange.call("issue", 10**6)
    exchange.confirm()
    assert found(exchange) == CONFIRMED


@pytest.mark.parametrize("is_first_wrong", [True, False])
def test_a_log_that_only_one_reading_has_is_enough(exchange, is_first_wrong):
    exchange.call("issue", 10**6)
    for blocks, is_wrong in ((1, is_first_wrong), (2, not is_first_wrong)):
        exchange.distortions = {}
        if is_wrong:
            hide_logs(exchange)
        exchange.scan(blocks)
    assert exchange.events() == [("mined",), ("confirmed",)][is_first_wrong:]
    assert not exchange.calls[RECEIPTS]


@pytest.mark.parametrize("is_pruned", [False, True])
def test_a_log_that_both_readings_lack_is_found_after_the_next_round(exchange, is_pruned):
    hide_logs(exchange)
    exchange.call("issue", 10**6)
    exchange.confirm()
    assert found(exchange) == []
    if is_pruned:
        exchange.distortions = {}
        exchange.prune_state()
    exchange.check_all_balances()
    exchange.confirm()
    assert (found(exchange), exchange.totals()["USDC"], exchange.calls[TRACE]) == (CONFIRMED, ("1", "0"), 0)


def test_for_a_token_whose_searches_keep_failing_only_logs_are_searched(exchange, monkeypatch):
    monkeypatch.setattr(search, "_REBASING_DIFFERENCES", 1)
    hide_logs(exchange)
    exchange.call("issue", 10**6)
    exchange.confirm()
    exchange.check_all_balances()
    BalanceReading.objects.update(searches=F("searches") + 2)
    exchange.retry(2)
    assert (exchange.calls[RECEIPTS], unattributed(exchange)) == (0, 1)
    assert not BalanceReading.objects.exclude(search_at=None)


def test_doubled_and_altered_logs_change_no_deposit(exchange):
    exchange.distortions[LOGS] = lambda logs, _: [log | {"data": f"0x{9:064x}"} for log in logs * 2]
    exchange.call("issue", 10**6)
    exchange.confirm()
    assert exchange.events("amount") == [("confirmed", "1")]


def test_an_orphaned_block_of_a_stale_node_is_not_taken_for_the_final_one(exchange):
    exchange.send(value=ETHER)
    exchange.scan(1)
    exchange.distortions[BLOCK] = lambda block, parameters: (
        block | {"hash": f"0x{'11' * 32}", "transactions": []} if parameters == ["0x4", True] else block
    )
    exchange.distortions[LOGS] = lambda *_: []
    assert "disagree about block 4" in exchange.scan(2)
    assert exchange.events() == [("mined",)]


@pytest.mark.parametrize("limit", [0, 3])
def test_a_range_is_halved_to_the_provider_s_limit_before_receipts_replace_it(exchange, limit):
    def limit_range(logs, parameters):
        blocks = int(parameters[0]["toBlock"], 16) - int(parameters[0]["fromBlock"], 16) + 1
        return logs if blocks <= limit else fail("block range is too wide", -32005)(logs, parameters)

    hide_logs(exchange)
    exchange.distortions[LOGS] = limit_range
    for _ in range(7):
        exchange.call("issue", 10**6)
        exchange.mine()
    exchange.confirm()
    assert (found(exchange), exchange.calls[RECEIPTS]) == (CONFIRMED * 7, 0 if limit else 7)


@pytest.mark.parametrize("method", [LOGS, "eth_call"])
def test_a_rate_limit_selects_no_costlier_method(exchange, monkeypatch, method):
    monkeypatch.setattr(pacing, "_MAX_INTERVAL_S", 0.001)
    balances._known_sizes.clear()
    exchange.distortions[method] = fail("rate limit", 429)
    mine_traffic(exchange, 2)
    assert "rate limit" in exchange.scan()
    assert not exchange.calls.keys() & {RECEIPTS, TRACE, "eth_getBalance"}


@pytest.mark.parametrize("reason", ["setting", "cursor of 0.4.0", "no batches"])
def test_every_block_is_read_in_full_where_the_selective_reading_is_off(exchange, monkeypatch, reason):
    if reason == "setting":
        monkeypatch.setitem(settings.QUORATE, "DEPOSIT_SCAN_MODES", {1: "full"})
    elif reason == "cursor of 0.4.0":
        ChainCursor.objects.update(is_selective=ChainCursor._meta.get_field("is_selective").db_default)
    else:
        limit_batches(exchange, 0)
    mine_traffic(exchange, 1)
    assert (exchange.scan(), exchange.calls[RECEIPTS], exchange.calls[TRACE]) == ("", 1, 1)


@pytest.mark.parametrize(("size", "calls"), [(3000, 1 + 2), (110, 3 + 2 + 5)])
def test_a_round_reads_as_many_balances_in_one_call_as_the_provider_allows(exchange, size, calls):
    watch_many(exchange)
    limit_batches(exchange, size)
    exchange.check_all_balances()
    assert (exchange.calls["eth_call"], exchange.calls["eth_getBalance"]) == (calls, 0)


def test_a_broken_token_is_not_asked_for_each_address(exchange):
    watch_many(exchange)
    exchange.chain.ask("anvil_setCode", TOKEN, "0x60206000fd")
    exchange.check_all_balances()
    assert exchange.total()["error"] == "Some balances of USDC could not be read."
    assert exchange.calls["eth_call"] == 4


def test_a_balance_that_a_batch_cannot_hold_is_read_singly(exchange):
    exchange.call("issue", 2**96)
    exchange.call("issue", 2**96 - 2, to=CUSTOMER)
    exchange.confirm()
    asked = RpcProvider(1), [CUSTOMER, exchange.address, UNLISTED_TOKEN]
    assert balances.read_batch(*asked, TOKEN, "latest").balances == [2**96 - 2, None, 0]
    assert balances.read_batch(*asked, CUSTOMER, "latest").balances == [None] * 3
    exchange.check_all_balances()
    assert (exchange.total()["error"], exchange.events()) == (None, [("confirmed",)])


def test_a_found_block_is_searched_again_after_its_state_is_gone(exchange):
    exchange.distortions[TRACE] = lambda rows, _: [{"result": rows[0]["result"] | {"calls": []}}]
    exchange.call("forward", value=ETHER)
    exchange.confirm()
    exchange.distortions = {}
    exchange.prune_state()
    exchange.retry()
    exchange.confirm()
    assert found(exchange) == CONFIRMED


def test_a_deposit_that_splits_an_interval_does_not_end_the_search_before_it(exchange):
    exchange.call("forward", value=ETHER)
    exchange.mine(2)
    later = exchange.call("forward", value=ETHER)
    exchange.distortions[TRACE] = lambda rows, _: (
        rows if rows[0]["txHash"] == later else [{"result": rows[0]["result"] | {"calls": []}}]
    )
    exchange.confirm()
    assert (found(exchange), unattributed(exchange)) == (CONFIRMED, 1)
    exchange.distortions = {}
    exchange.retry()
    assert found(exchange) == CONFIRMED * 2


@pytest.mark.parametrize("is_known", [False, True])
def test_a_missing_receipt_does_not_discard_the_blocks_before_it(exchange, is_known):
    for _ in range(2):
        last = exchange.call("issue", 10**6)
        exchange.mine()
    if is_known:
        exchange.scan()
    exchange.distortions[RECEIPT] = lambda receipt, parameters: None if parameters == [last] else receipt
    assert "malformed" in exchange.scan(3)
    assert found(exchange) == CONFIRMED + [("1", "Mined")] * is_known

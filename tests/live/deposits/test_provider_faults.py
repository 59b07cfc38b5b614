"""A provider that lags, omits logs or limits its results delays a deposit, and never hides or invents one."""

import pytest
from django.conf import settings

from quorate.deposits.scanner import MAX_TRACE_FAILURES
from quorate.payments import provider
from tests.live.deposits.exchange import CONFIRMATIONS, TRACE_METHODS, fail
from tests.quorate.payments.fake_chain import ETHER

pytestmark = pytest.mark.story

RECEIPTS, LOGS, BLOCK = "eth_getBlockReceipts", "eth_getLogs", "eth_getBlockByNumber"
OTHER_HASH, NO_BLOOM = f"0x{'11' * 32}", f"0x{'00' * 256}"
NO_RECEIPTS = {RECEIPTS: fail(code=-32601), "eth_getTransactionReceipt": lambda *_: None}


def change_full_blocks(**fields):
    return lambda block, parameters: block | fields if parameters[1] else block


FAULTS = {
    "no block": {BLOCK: lambda block, parameters: None if parameters[1] else block},
    "a block without its transactions": {BLOCK: change_full_blocks(transactions=[])},
    "no receipts": {RECEIPTS: lambda *_: None},
    "a missing receipt": {RECEIPTS: lambda rows, _: rows[:-1]},
    "a receipt without logs": {RECEIPTS: lambda rows, _: [rows[0] | {"logs": []}, *rows[1:]]},
    "receipts without logs and blooms": {
        RECEIPTS: lambda rows, _: [row | {"logs": [], "logsBloom": NO_BLOOM} for row in rows]
    },
    "receipts of another fork": {RECEIPTS: lambda rows, _: [row | {"blockHash": OTHER_HASH} for row in rows]},
    "no logs": NO_RECEIPTS | {LOGS: lambda *_: []},
    "a missing log": NO_RECEIPTS | {LOGS: lambda logs, _: logs[1:]},
    "repeated logs": NO_RECEIPTS | {LOGS: lambda logs, _: logs * 2},
    "removed logs": NO_RECEIPTS | {LOGS: lambda logs, _: [log | {"removed": True} for log in logs]},
}


@pytest.mark.long_story
@pytest.mark.parametrize("fault", FAULTS)
def test_the_scan_waits_while_the_provider_returns_an_incomplete_block(exchange, fault):
    exchange.call("issue", 10**6)
    exchange.call("issue", 2 * 10**6)
    exchange.distortions = FAULTS[fault]
    assert "unavailable" in exchange.scan(CONFIRMATIONS + 1)
    assert "unavailable" in exchange.total()["error"]
    assert exchange.events() == []
    exchange.distortions = {}
    assert exchange.scan() == ""
    assert exchange.events("amount") == [("confirmed", "1"), ("confirmed", "2")]


@pytest.mark.parametrize("is_listed", [False, True])
def test_the_scan_falls_back_to_receipts_if_the_first_log_is_missing_or_removed(exchange, is_listed):
    exchange.lack(RECEIPTS)
    exchange.distortions[LOGS] = lambda logs, _: [logs[0] | {"removed": True}] * is_listed + logs[1:]
    exchange.call("issue", 10**6)
    exchange.call("issue", 2 * 10**6)
    exchange.confirm()
    assert exchange.events("amount") == [("confirmed", "1"), ("confirmed", "2")]


def test_the_scan_fetches_single_receipts_if_the_provider_limits_its_results(exchange):
    exchange.distortions = dict.fromkeys((RECEIPTS, LOGS), fail("query returned more than 1 results", -32005))
    exchange.call("issueTwice", 10**6)
    exchange.confirm()
    assert exchange.events("amount") == [("confirmed", "1")] * 2


def test_on_a_chain_without_blooms_late_logs_are_found_when_their_block_is_final(exchange, monkeypatch):
    monkeypatch.setitem(settings.QUORATE, "CHAINS_WITHOUT_BLOOMS", (1,))
    exchange.call("issue", 10**6)
    exchange.distortions = FAULTS["a receipt without logs"]
    assert (exchange.scan(1), exchange.events()) == ("", [])
    exchange.distortions = {}
    exchange.confirm()
    assert exchange.events() == [("confirmed",)]


def test_a_provider_that_lags_undoes_no_deposit(exchange):
    old_head = exchange.chain.ask(BLOCK, "latest", False)
    exchange.send(value=ETHER)
    exchange.scan(1)
    exchange.distortions[BLOCK] = lambda _, parameters: old_head if parameters[0] == "latest" else None
    assert "behind the scanned block 4" in exchange.scan()
    assert exchange.events() == [("mined",)]


@pytest.mark.parametrize("later_blocks", [0, 1])
def test_an_orphaned_block_of_a_stale_node_is_not_confirmed(exchange, later_blocks):
    exchange.lack(*TRACE_METHODS)
    exchange.send(value=ETHER)
    exchange.mine()
    orphan, receipts = exchange.chain.ask(BLOCK, "0x4", True), exchange.chain.ask(RECEIPTS, "0x4")
    exchange.roll_back()
    exchange.distortions[BLOCK] = lambda block, parameters: orphan if parameters[0] == "0x4" else block
    exchange.distortions[RECEIPTS] = lambda *_: receipts
    assert "disagree about block 4" in exchange.scan(CONFIRMATIONS + later_blocks)
    assert exchange.events() == []


def test_the_scan_waits_at_a_final_block_until_its_failed_trace_succeeds(exchange):
    exchange.call("forward", value=ETHER)
    exchange.distortions = dict.fromkeys(TRACE_METHODS, fail())
    assert "no trace of block 4" in exchange.scan(CONFIRMATIONS)
    exchange.distortions = {}
    exchange.scan()
    assert exchange.events("amount") == [("confirmed", "1")]


def test_traces_that_keep_failing_stop_no_deposit_and_undo_none(exchange):
    exchange.call("forward", value=ETHER)
    exchange.scan(1)
    exchange.distortions = dict.fromkeys(TRACE_METHODS, fail("historical state is not available"))
    exchange.mine(CONFIRMATIONS)
    for _ in range(MAX_TRACE_FAILURES + 1):
        exchange.scan()
    exchange.send(value=2 * ETHER)
    exchange.confirm()
    assert exchange.deposits("amount", "state") == [("1", "Confirmed"), ("2", "Confirmed")]


def test_a_method_that_the_provider_lacks_is_not_asked_for_each_block(exchange):
    exchange.lack(*TRACE_METHODS)
    for _ in range(2):
        exchange.send(value=1)
        exchange.confirm()
    assert [exchange.calls[method] for method in TRACE_METHODS] == [1, 1]


def test_a_traced_call_that_repeats_its_transaction_is_not_counted_twice(exchange):
    exchange.distortions[TRACE_METHODS[0]] = lambda rows, _: [
        {"result": row["result"] | {"calls": [row["result"]]}} for row in rows
    ]
    exchange.send(value=ETHER)
    exchange.confirm()
    assert exchange.deposits("position") == [(0,)]


@pytest.mark.parametrize(("has_tag", "waits_s"), [(True, 0), (False, 3600)])
def test_deposits_are_final_by_the_same_rule_as_transfers(exchange, monkeypatch, has_tag, waits_s):
    monkeypatch.setitem(settings.QUORATE, "ETHEREUM_CONFIRMATIONS", {})
    if not has_tag:
        exchange.distortions[BLOCK] = lambda block, parameters: (
            None if parameters[0] == "finalized" else block
        )
    exchange.send(value=ETHER)
    # anvil's `finalized` block is 64 behind its newest.
    exchange.scan(64)
    for _ in range(3):
        exchange.scan()
    assert exchange.deposits("state") == [("Mined",)]
    exchange.chain.ask("evm_increaseTime", waits_s)
    exchange.scan(1)
    assert exchange.deposits("state") == [("Confirmed",)]


def test_balances_that_a_reorg_has_changed_meanwhile_are_not_reported_as_unexplained(exchange):
    def reorganise(balance, parameters):
        exchange.roll_back()
        exchange.mine()
        return "0x0"

    exchange.send(value=ETHER)
    exchange.distortions["eth_getBalance"] = reorganise
    assert "changed while balances were read" in exchange.scan(1)
    assert exchange.events() == [("mined",)]


def test_an_unreadable_token_balance_is_reported_and_does_not_stop_the_scan(exchange):
    exchange.distortions["eth_call"] = fail("execution reverted", 3)
    exchange.call("issue", 10**6)
    exchange.confirm()
    exchange.check_all_balances()
    assert exchange.total()["error"] == "Some balances of USDC could not be read."
    assert exchange.totals()["USDC"] == ("1", "0")


def test_failures_of_the_scan_do_not_pause_the_provider_for_transfers(exchange, monkeypatch):
    monkeypatch.setattr(provider, "_PAUSE_S", 3600)
    exchange.distortions[BLOCK] = fail()
    assert "failed repeatedly" in [exchange.scan() for _ in range(3)][-1]
    exchange.distortions = {}
    assert provider.RpcProvider(1).latest_block().number == CONFIRMATIONS


def test_a_list_of_logs_that_was_cut_off_without_an_error_loses_no_deposit(exchange):
    exchange.lack(RECEIPTS)
    exchange.distortions[LOGS] = lambda logs, _: logs[:1]
    exchange.call("issueTwice", 10**6)
    exchange.send(value=0)
    exchange.confirm()
    assert exchange.events("amount") == [("confirmed", "1")] * 2


def test_a_block_and_a_receipt_above_the_usual_size_limit_do_not_stop_the_scan(exchange, monkeypatch):
    monkeypatch.setattr(provider, "_MAX_RESPONSE_BYTES", 10_000)
    padding = {"padding": "0" * 10_000}
    exchange.distortions = {
        BLOCK: change_full_blocks(**padding),
        "eth_getTransactionReceipt": lambda receipt, _: receipt | padding,
        **dict.fromkeys((RECEIPTS, LOGS), lambda rows, _: [row | padding for row in rows]),
    }
    exchange.call("issue", 10**6)
    exchange.confirm()
    assert exchange.events("amount") == [("confirmed", "1")]


@pytest.mark.parametrize("missing", [(), (RECEIPTS,)])
def test_a_trace_that_omits_the_failure_of_its_transaction_makes_no_deposit(exchange, missing):
    exchange.lack(*missing)
    exchange.distortions[TRACE_METHODS[0]] = lambda rows, _: [
        {"result": row["result"] | {"error": None}} for row in rows
    ]
    exchange.call("forwardAndRevert", value=ETHER)
    exchange.confirm()
    assert exchange.events() == []


@pytest.mark.parametrize("method", TRACE_METHODS)
def test_a_system_transaction_without_a_trace_hides_no_internal_call(exchange, method):
    nobody = f"0x{'00' * 20}"
    exchange.chain.fund(nobody)
    exchange.lack(*TRACE_METHODS)
    exchange.distortions[method] = lambda rows, _: rows[:-1]
    exchange.call("forward", value=ETHER)
    exchange.send(nobody, sender=nobody)
    exchange.confirm()
    assert exchange.events("amount") == [("confirmed", "1")]

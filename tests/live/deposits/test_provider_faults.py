"""A provider that lags, omits logs or limits its results delays a deposit, and never hides or invents one."""

import pytest
from django.conf import settings

from quorate.evm import provider
from quorate.networks.providers import failover, pacing
from tests.live.deposits.exchange import CONFIRMATIONS, TRACE_METHODS, fail
from tests.quorate.payments.fake_chain import ETHER

RECEIPTS, LOGS, BLOCK = "eth_getBlockReceipts", "eth_getLogs", "eth_getBlockByNumber"
OTHER_HASH, NO_BLOOM = f"0x{'11' * 32}", f"0x{'00' * 256}"
NO_RECEIPTS = {RECEIPTS: fail(code=-32601), "eth_getTransactionReceipt": lambda *_: None}


def change_full_blocks(**fields):
    return lambda block, parameters: block | fields if parameters[1] else block


FAULTS = {
    "no block": {BLOCK: lambda block, parameters: None if parameters[1] else block},
    "a block without its transactions": {BLOCK: change_full_blocks(transactions=[])},
    "no receipts": {RECEIPTS: lambda *_: None},
    "a missing receipt": NO_RECEIPTS | {RECEIPTS: lambda rows, _: rows[:-1]},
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


@pytest.mark.security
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


@pytest.mark.parametrize(("blocks", "state"), [(1, "Mined"), (CONFIRMATIONS, "Confirmed")])
def test_a_failed_trace_is_shown_and_tried_again(exchange, blocks, state):
    exchange.distortions = dict.fromkeys(TRACE_METHODS, fail())
    for count in (1, blocks):
        exchange.call("forward", value=ETHER)
        assert exchange.scan(count) == ""
    exchange.retry()
    assert exchange.total()["untraced_blocks"] == 2
    exchange.distortions = {}
    exchange.retry(2)
    assert (exchange.deposits("state"), exchange.total()["untraced_blocks"]) == ([(state,)] * 2, 0)


def test_a_rescan_tries_its_failed_traces_again(exchange, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setitem(settings.QUORATE, "CHAINS_WITHOUT_TRACES", (1,))
        exchange.call("forward", value=ETHER)
        exchange.confirm()
    exchange.distortions = dict.fromkeys(TRACE_METHODS, fail())
    exchange.rescan()
    assert "rescan is incomplete" in exchange.total()["error"]
    assert exchange.total()["untraced_blocks"] == 1
    exchange.distortions = {}
    exchange.retry()
    assert (exchange.deposits("state"), exchange.total()["untraced_blocks"]) == ([("Confirmed",)], 0)


def test_one_failed_trace_hides_no_other_transaction_of_its_block(exchange):
    exchange.lack(*TRACE_METHODS)
    exchange.distortions[TRACE_METHODS[0]] = lambda rows, _: [{"error": "tracer failed"}, *rows[1:]]
    exchange.send(value=0)
    exchange.call("forward", value=ETHER)
    exchange.confirm()
    assert (exchange.deposits("state"), exchange.total()["untraced_blocks"]) == ([("Confirmed",)], 1)


@pytest.mark.parametrize("method", [RECEIPTS, TRACE_METHODS[0]])
def test_a_rate_limit_never_selects_another_method(exchange, monkeypatch, method):
    monkeypatch.setattr(pacing, "_MAX_INTERVAL_S", 0.001)
    exchange.distortions[method] = fail("Your app has exceeded its compute units per second capacity", 429)
    exchange.call("issue", 10**6)
    assert ("rate limit" in exchange.scan(1)) == (method == RECEIPTS)
    assert exchange.calls[method] > 1
    assert not exchange.calls.keys() & {LOGS, "eth_getTransactionReceipt", TRACE_METHODS[1]}


@pytest.mark.parametrize(
    "distort",
    [lambda rows, _: rows[:-1], lambda rows, _: [row | {"logs": row["logs"] * 2} for row in rows]],
    ids=["a receipt is served only singly", "a log is repeated"],
)
def test_a_known_flaw_in_a_list_of_receipts_is_corrected(exchange, distort):
    exchange.distortions[RECEIPTS] = distort
    exchange.call("issue", 10**6)
    exchange.confirm()
    assert exchange.events("amount") == [("confirmed", "1")]


def test_traces_that_keep_failing_stop_no_deposit_and_undo_none(exchange):
    exchange.call("forward", value=ETHER)
    exchange.scan(1)
    exchange.distortions = dict.fromkeys(TRACE_METHODS, fail("historical state is not available"))
    exchange.confirm()
    assert exchange.total()["untraced_blocks"] == 0
    exchange.send(value=2 * ETHER)
    exchange.confirm()
    assert exchange.deposits("amount", "state") == [("1", "Confirmed"), ("2", "Confirmed")]


def test_a_method_that_the_provider_lacks_is_not_asked_for_each_block(exchange):
    exchange.lack(*TRACE_METHODS)
    for _ in range(2):
        exchange.send(value=1)
        exchange.confirm()
    assert [exchange.calls[method] for method in TRACE_METHODS] == [3, 3]


@pytest.mark.security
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
        if isinstance(parameters[1], dict):
            return None  # This provider takes only a block's number.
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
    exchange.retry(3)
    assert exchange.deposits("state", "hold_reason") == [("Mined", "unreadable")]
    exchange.distortions = {}
    exchange.retry()
    assert exchange.deposits("state", "hold_reason") == [("Confirmed", None)]


def test_failures_of_the_scan_do_not_pause_the_provider_for_transfers(exchange, monkeypatch):
    monkeypatch.setattr(failover, "_PAUSE_S", 3600)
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
    monkeypatch.setattr(failover, "_MAX_RESPONSE_BYTES", 10_000)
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

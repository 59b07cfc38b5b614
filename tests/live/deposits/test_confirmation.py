"""A deposit is confirmed only if the address's balance bears it out, whatever logs and traces say."""

import httpx2
import pytest
from django.conf import settings

from quorate.evm.scanning.reading import networks
from quorate.networks.providers import failover, pacing
from tests.live.deposits.exchange import CUSTOMER, TRACE_METHODS, UNLISTED_TOKEN, fail
from tests.quorate.payments.fake_chain import ETHER, TOKEN, transfer_log

RECEIPTS, HELD, CONFIRMED = "eth_getBlockReceipts", ("Mined", "balance_too_low"), ("Confirmed", None)


def states(exchange):
    return exchange.deposits("state", "hold_reason")


def invent_logs(exchange, *logs):
    exchange.distortions[RECEIPTS] = lambda rows, _: [row | {"logs": [*row["logs"], *logs]} for row in rows]


def report_amount(exchange, amount, since=0):
    """Let every event state this amount, or nothing in the blocks before `since`."""

    def alter(log):
        return log | {"data": f"0x{amount * (int(log['blockNumber'], 16) >= since):064x}"}

    exchange.distortions[RECEIPTS] = lambda rows, _: [
        row | {"logs": list(map(alter, row["logs"]))} for row in rows
    ]


def double_calls(exchange):
    exchange.distortions[TRACE_METHODS[0]] = lambda rows, _: [
        {"result": row["result"] | {"calls": row["result"].get("calls", []) * 2}} for row in rows
    ]


@pytest.mark.security
def test_a_payment_that_a_trace_repeats_is_held_and_holds_up_nothing_else(exchange):
    double_calls(exchange)
    exchange.call("forward", value=ETHER)
    exchange.send(exchange.allocate("customer-2"), ETHER)
    exchange.mine()
    exchange.send(value=ETHER)
    exchange.confirm()
    exchange.retry(3)
    assert states(exchange) == [CONFIRMED, CONFIRMED, HELD, HELD]
    assert exchange.events().count(("held",)) == exchange.total()["held_deposits"] == 2
    exchange.distortions = {}
    exchange.retry()
    assert states(exchange) == [*[CONFIRMED] * 3, ("Mined", "not_in_final_block")]


def test_a_payment_that_only_the_first_reading_has_is_held(exchange):
    exchange.chain.ask("anvil_setCode", exchange.address, "0x60006000fd")
    exchange.distortions[RECEIPTS] = lambda rows, _: [row | {"status": "0x1"} for row in rows]
    exchange.send(value=ETHER)
    exchange.scan(1)
    exchange.distortions = {}
    exchange.confirm()
    assert states(exchange) == [("Mined", "not_in_final_block")]


def test_an_invented_outflow_does_not_cover_an_invented_deposit(exchange):
    parties = CUSTOMER, exchange.address
    invent_logs(exchange, transfer_log(TOKEN, *parties, 5), transfer_log(TOKEN, *parties[::-1], 5))
    exchange.send(value=0)
    exchange.confirm()
    assert states(exchange) == [HELD]


@pytest.mark.parametrize("is_pruned", [False, True])
def test_an_earlier_surplus_does_not_cover_an_invented_deposit(exchange, is_pruned):
    exchange.call("issue", 5)
    report_amount(exchange, 0)
    exchange.confirm()
    if is_pruned:
        exchange.prune_state()
        exchange.check_all_balances()
    exchange.call("issue", 0)
    report_amount(exchange, 5, since=5)
    for _ in range(2):
        exchange.confirm()
    assert states(exchange) == [HELD]


def test_in_a_rescan_old_money_does_not_cover_an_invented_deposit(exchange):
    report_amount(exchange, 0)
    for amount in (9, 0):
        exchange.call("issue", amount)
        exchange.mine()
    exchange.check_all_balances()
    exchange.confirm()
    report_amount(exchange, 5, since=5)
    exchange.rescan(from_block=5)
    assert states(exchange) == [HELD]


def test_a_surplus_that_has_confirmed_one_deposit_confirms_no_other(exchange):
    exchange.prune_state()
    for amount, reported in ((5, 0), (0, 5)):
        exchange.call("issue", amount)
        report_amount(exchange, reported)
        exchange.confirm()
    exchange.confirm()
    exchange.distortions = {}
    exchange.rescan()
    assert states(exchange) == [CONFIRMED, HELD]


def test_a_deposit_whose_block_cannot_be_read_again_is_held(exchange):
    exchange.call("issue", 5)
    report_amount(exchange, 2)
    exchange.confirm()
    exchange.distortions[RECEIPTS] = lambda *_: None
    exchange.retry(3)
    assert states(exchange) == [("Mined", "unreadable")]


def test_an_exhausted_url_does_not_stop_what_another_can_serve(exchange, monkeypatch):
    def respond(request):
        return httpx2.Response(429) if request.url.host == "spent.example" else exchange.respond(request)

    client = httpx2.Client(transport=httpx2.MockTransport(respond))
    monkeypatch.setattr(failover, "_client", lambda: client)
    monkeypatch.setattr(pacing, "_MAX_INTERVAL_S", 0.001)
    monkeypatch.setitem(
        settings.QUORATE, "ETHEREUM_NODES", {1: ["https://spent.example", "https://one.example"]}
    )
    exchange.lack(RECEIPTS)
    exchange.prune_state()
    exchange.call("issue", 5)
    for _ in range(2):
        exchange.confirm()
    assert states(exchange) == [CONFIRMED]


def test_after_downtime_a_spent_deposit_is_confirmed_when_a_later_reading_is_final(exchange):
    exchange.use_signing_address()
    exchange.prune_state()
    exchange.send(value=ETHER)
    exchange.call("issue", 7)
    exchange.mine()
    exchange.call("transfer", 7, to=CUSTOMER, sender=exchange.address)
    exchange.send(CUSTOMER, ETHER // 2, sender=exchange.address)
    exchange.confirm()
    exchange.retry()
    assert states(exchange) == [("Mined", None)] * 2
    exchange.confirm()
    assert states(exchange) == [CONFIRMED] * 2


def test_a_held_deposit_is_confirmed_when_a_misread_payment_in_another_block_is_corrected(exchange):
    exchange.use_signing_address()
    exchange.prune_state()
    exchange.send(value=ETHER)
    exchange.mine()
    paid = exchange.send(CUSTOMER, ETHER // 2, sender=exchange.address)
    exchange.distortions[RECEIPTS] = lambda rows, _: [
        row | {"status": hex(row["transactionHash"] != paid)} for row in rows
    ]
    for _ in range(2):
        exchange.confirm()
    assert states(exchange) == [HELD]
    del exchange.distortions[RECEIPTS]
    exchange.retry()
    assert states(exchange) == [CONFIRMED]


def receive_and_pay(exchange, **fields):
    """Confirm a deposit, and then mine another in the same block as a payment from its address."""
    exchange.send(value=ETHER)
    exchange.confirm()
    exchange.call("forward", value=ETHER)
    exchange.send(CUSTOMER, ETHER // 2, sender=exchange.address, **fields)


@pytest.mark.parametrize(("is_signed", "state"), [(True, CONFIRMED), (False, HELD)])
def test_an_outflow_counts_only_with_the_signature_of_its_address(exchange, is_signed, state):
    if is_signed:
        exchange.use_signing_address()
    receive_and_pay(exchange, maxFeePerGas=hex(10**10), maxPriorityFeePerGas="0x1")
    exchange.confirm()
    assert states(exchange) == [CONFIRMED, state]


@pytest.mark.parametrize("field", ["l1Fee", "effectiveGasPrice"])
def test_an_invented_fee_does_not_cover_an_invented_deposit(exchange, monkeypatch, field):
    monkeypatch.setitem(networks.RULES, 1, networks.RULES[8453])
    exchange.use_signing_address()
    receive_and_pay(exchange)
    double_calls(exchange)
    exchange.distortions[RECEIPTS] = lambda rows, _: [row | {field: hex(ETHER)} for row in rows]
    exchange.confirm()
    assert states(exchange) == [CONFIRMED, HELD, HELD]


def test_with_a_surplus_a_reading_without_the_trace_does_not_vouch_for_an_internal_call(exchange):
    def understate_once(rows, _):
        exchange.distortions = dict.fromkeys(TRACE_METHODS, fail())
        rows[0]["result"]["calls"][0]["value"] = "0x1"
        return rows

    exchange.distortions[TRACE_METHODS[0]] = understate_once
    exchange.call("forward", value=ETHER)
    exchange.scan(1)
    exchange.confirm()
    exchange.retry(3)
    assert states(exchange) == [("Mined", "unreadable")]
    exchange.distortions = {}
    exchange.retry()
    assert exchange.deposits("state", "amount") == [("Confirmed", "1")]


def test_a_balance_that_times_out_is_read_again_instead_of_counting_as_pruned(exchange):
    def time_out(*_):
        raise httpx2.ReadTimeout("")

    exchange.distortions["eth_getBalance"] = time_out
    exchange.send(value=ETHER)
    assert "the request timed out" in exchange.scan(3)
    exchange.distortions = {}
    exchange.scan()
    assert exchange.events() == [("confirmed",)]


def test_a_reading_of_a_replaced_block_confirms_nothing(exchange):
    exchange.call("issue", 5)
    exchange.scan(1)
    exchange.roll_back()
    exchange.call("issue", 0)
    report_amount(exchange, 5)
    exchange.confirm()
    assert states(exchange) == [HELD, ("Reorged", None)]


@pytest.mark.parametrize(("is_corrected", "amount"), [(True, "5"), (False, "2")])
def test_an_amount_below_the_balance_is_confirmed_only_if_readings_agree(exchange, is_corrected, amount):
    exchange.call("issue", 5)
    report_amount(exchange, 2)
    exchange.confirm()
    if is_corrected:
        exchange.distortions = {}
    exchange.retry(2)
    assert exchange.deposits("state", "amount_base_units") == [("Confirmed", amount)]


@pytest.mark.parametrize(
    ("amount", "excess", "state"), [(ETHER, 3, CONFIRMED), (ETHER, 4, HELD), (5, 1, HELD)]
)
def test_a_token_may_round_by_a_few_negligible_base_units(exchange, amount, excess, state):
    exchange.call("issue", amount)
    report_amount(exchange, amount + excess)
    exchange.confirm()
    assert states(exchange) == [state]


@pytest.mark.security
def test_on_zksync_only_the_events_of_the_coin_contract_are_payments(exchange, monkeypatch):
    monkeypatch.setitem(networks.RULES, 1, rules := networks.RULES[324])
    paid = transfer_log(rules.coin_contract, CUSTOMER, exchange.address, ETHER)
    refund = transfer_log(rules.coin_contract, rules.fee_account, exchange.address, 9)
    for logs in ([paid, refund], []):
        invent_logs(exchange, *logs)
        exchange.send(value=ETHER)
        exchange.confirm()
    assert exchange.deposits("amount", "position", "state") == [("1", 0, "Confirmed")]
    assert not exchange.calls.keys() & TRACE_METHODS


def test_on_celo_an_event_of_the_coin_contract_is_a_deposit_of_the_coin(exchange, monkeypatch):
    monkeypatch.setitem(networks.RULES, 1, rules := networks.RULES[42220])
    exchange.lack(*TRACE_METHODS)
    invent_logs(exchange, transfer_log(rules.coin_contract, CUSTOMER, exchange.address, ETHER))
    exchange.call("forward", value=ETHER, contract=UNLISTED_TOKEN)
    exchange.confirm()
    assert exchange.deposits("amount", "token_contract", "state") == [("1", None, "Confirmed")]


@pytest.mark.parametrize("chain_id", [43114, 324])
def test_a_header_s_bloom_filter_may_have_other_logs_on_avalanche_and_zksync(exchange, monkeypatch, chain_id):
    monkeypatch.setitem(networks.RULES, 1, networks.RULES[chain_id])
    exchange.distortions["eth_getBlockByNumber"] = lambda block, _: block | {"logsBloom": f"0x{'0f' * 256}"}
    exchange.call("issue", 5)
    exchange.confirm()
    assert states(exchange) == [CONFIRMED]

"""Statements agree with anvil's own balances at every block, also from the rows of release 0.5.0."""

import pytest

from foundation.runtime import db_clock
from quorate.deposits.models import BalanceReading, DayTotals, Outflow, VaultScan
from quorate.evm import accounts
from quorate.evm.scanning import rescans, upkeep
from quorate.payments.models import WatchedAddress
from tests.chains.evm_builders import abi_call
from tests.live.deposits.exchange import CUSTOMER, fail
from tests.quorate.payments.fake_chain import ETHER, TOKEN
from tests.tss.simulation import SYSTEM

pytestmark = pytest.mark.parametrize("mode", ["selective", pytest.param("full", marks=pytest.mark.story)])
ALWAYS = "first_day=2000-01-01&last_day=2999-01-01"


def mine_later(exchange):
    """Mine a block nine hours later, so that some blocks share a day, and let the worker sum what it can."""
    exchange.chain.ask("evm_increaseTime", 9 * 3600)
    VaultScan.objects.exclude(sum_at=None).update(sum_at=db_clock.now_for_write())
    assert exchange.scan(1) == ""


def read_statement(exchange, query=ALWAYS):
    (network,) = exchange.api.get(f"{exchange.path}/statement", query).json["networks"]
    return network, {
        (asset["asset"], name): int(each["amount_base_units"])
        for asset in network["assets"]
        for name, each in asset.items()
        if isinstance(each, dict) and each["amount"] != "0"
    }


def check_every_block(exchange, first):
    ask, watched = exchange.chain.ask, list(WatchedAddress.objects.values_list("address", flat=True))

    def read_balances(number):
        calls = [
            {"to": TOKEN, "data": f"0x{abi_call('balanceOf(address)', int(a, 16)).hex()}"} for a in watched
        ]
        coins = sum(int(ask("eth_getBalance", each, hex(number)), 16) for each in watched)
        return [coins, sum(int(ask("eth_call", each, hex(number)), 16) for each in calls)]

    for number in range(first, int(ask("eth_blockNumber"), 16) + 1):
        time = int(ask("eth_getBlockByNumber", hex(number), False)["timestamp"], 16) * 1000
        _, figures = read_statement(exchange, f"start_timestamp={time}&end_timestamp={time + 1000}")
        for name, block in (("opening", number - 1), ("closing", number)):
            assert [figures.get((each, name), 0) for each in ("ETH", "USDC")] == read_balances(block), number


def test_statements_equal_the_chain_at_every_block(exchange, monkeypatch):
    monkeypatch.setattr(upkeep, "_failed_at", {})
    exchange.use_signing_address()
    own, first = exchange.address, int(exchange.chain.ask("eth_blockNumber"), 16) + 1
    main, late = (accounts.sender_at(exchange.vault, index).address for index in (0, 5000))
    exchange.send(value=10 * ETHER)
    exchange.call("issue", 900)
    exchange.send(late, 2 * ETHER)
    mine_later(exchange)
    sent = [
        exchange.send(CUSTOMER, ETHER, sender=own),
        exchange.send(main, 3 * ETHER, sender=own),
        exchange.call("transfer", 200, to=main, sender=own),
        exchange.call("transfer", 50, to=CUSTOMER, sender=own),
    ]
    mine_later(exchange)
    sent += [
        exchange.call("forwardAndRevert", value=ETHER, sender=own),
        # A cancellation and a gap filler both look like this.
        exchange.send(own, 0, sender=own),
        exchange.call("forward", to=main, value=7, sender=own),
        exchange.send(main, ETHER, sender=late),
    ]
    mine_later(exchange)
    exchange.send(CUSTOMER, ETHER, sender=own)
    exchange.call("issue", 1)
    mine_later(exchange)
    exchange.roll_back()
    for _ in range(4):
        mine_later(exchange)
    assert DayTotals.objects.exists()

    # The money of an address that joins late is unexplained, until a rescan finds its past.
    complete_from = read_statement(exchange)[0]["complete_from_timestamp"]
    rescans.watch_address(actor=SYSTEM, vault=exchange.vault, index=5000)
    mine_later(exchange)
    network, figures = read_statement(exchange)
    assert figures["ETH", "unexplained"] == int(exchange.chain.ask("eth_getBalance", late, "latest"), 16)
    assert network["complete_from_timestamp"] == network["scanned_timestamp"] + 1000
    assert exchange.rescan() == ""
    check_every_block(exchange, first)
    receipts = [exchange.chain.ask("eth_getTransactionReceipt", each) for each in sent]
    fees = sum(int(each["gasUsed"], 16) * int(each["effectiveGasPrice"], 16) for each in receipts)
    network, figures = read_statement(exchange)
    assert network["complete_from_timestamp"] == complete_from
    assert figures == {
        ("ETH", "receipts"): 12 * ETHER + 7,
        ("ETH", "payments"): -ETHER - 7,
        ("ETH", "fees"): -fees,
        ("ETH", "internal_in"): 4 * ETHER,
        ("ETH", "internal_out"): -4 * ETHER,
        ("ETH", "closing"): 11 * ETHER - fees,
        ("USDC", "receipts"): 900,
        ("USDC", "payments"): -50,
        ("USDC", "internal_in"): 200,
        ("USDC", "internal_out"): -200,
        ("USDC", "closing"): 850,
    }

    # Release 0.5.0 stored no times and no parts. There is no statement until the worker has added them.
    exchange.chain.ask("anvil_setBalance", main, hex(5 * ETHER))
    mine_later(exchange)
    exchange.check_all_balances()
    movements = exchange.api.get(f"{exchange.path}/statement/movements", ALWAYS).json
    figures = read_statement(exchange)[1]
    assert figures["ETH", "unexplained"] == ETHER - 7
    Outflow.objects.update(vault_id=None, mined_at=None, parts=[])
    BalanceReading.objects.update(vault_id=None, mined_at=None, unrecorded=0, is_first=False)
    DayTotals.objects.all().delete()
    exchange.distortions = dict.fromkeys(("eth_getTransactionReceipt", "eth_getBlockReceipts"), fail())
    assert exchange.scan() == ""
    assert b"still being read" in exchange.api.get(f"{exchange.path}/statement", ALWAYS).body
    exchange.distortions = {}
    monkeypatch.setattr(upkeep, "_RETRY_S", 0)
    mine_later(exchange)
    assert exchange.api.get(f"{exchange.path}/statement/movements", ALWAYS).json == movements
    assert read_statement(exchange)[1] == figures

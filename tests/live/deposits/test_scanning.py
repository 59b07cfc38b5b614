"""Deposits on anvil: what counts as one, and what reorgs, rescans and crashes do to it."""

from datetime import timedelta

import pytest
from django.conf import settings
from django.core.management import CommandError, call_command
from django.db.models import F
from django.utils import timezone

from quorate.deposits.models import ChainCursor, Deposit, VaultScan
from quorate.evm import accounts, addresses
from quorate.evm.scanning import balance_check, rescans, scanner
from quorate.evm.scanning.leased_chain import LeasedChain
from tests.live.deposits.exchange import CUSTOMER, TRACE_METHODS, UNLISTED_TOKEN
from tests.quorate.payments.conftest import BOOK
from tests.quorate.payments.fake_chain import ETHER, TOKEN
from tests.tss.request_helpers import overwrite_policy
from tests.tss.simulation import SYSTEM

pytestmark = pytest.mark.parametrize("mode", ["selective", "full"])


@pytest.mark.parametrize("missing", [(), ("eth_getBlockReceipts",), ("eth_getBlockReceipts", "eth_getLogs")])
def test_coins_and_listed_tokens_are_mined_and_then_confirmed(exchange, missing):
    exchange.lack(*missing)
    exchange.send(value=ETHER)
    exchange.call("issueTwice", 1)
    exchange.send(value=0)
    exchange.call("issue", 0)
    exchange.call("issue", 5, contract=UNLISTED_TOKEN)
    exchange.call("issue", 5, to=CUSTOMER)
    exchange.scan(1)
    assert exchange.deposits("asset", "amount", "position", "state") == [
        ("ETH", "1", 0, "Mined"),
        ("USDC", "0.000001", 1, "Mined"),
        ("USDC", "0.000001", 2, "Mined"),
    ]
    exchange.scan(1)
    assert exchange.events() == [("mined",)] * 3
    exchange.scan(1)
    facts = CUSTOMER, exchange.address, "customer-1", False
    assert exchange.events("from", "to", "external_id", "internal")[3:] == [("confirmed", *facts)] * 3
    assert exchange.totals() == {"ETH": ("1", "0"), "USDC": ("0.000002", "0")}


def test_a_failed_transaction_creates_no_deposit(exchange):
    exchange.chain.ask("anvil_setCode", exchange.address, "0x60006000fd")
    exchange.send(value=ETHER)
    exchange.confirm()
    assert exchange.events() == []


@pytest.mark.parametrize("missing", TRACE_METHODS)
def test_either_trace_format_shows_the_internal_calls_that_have_paid(exchange, missing):
    exchange.lack(missing)
    for amount, function in enumerate(("forward", "destroy", "pretend", "forwardAndRevert"), 1):
        exchange.call(function, value=amount * ETHER)
    exchange.confirm()
    assert exchange.deposits("amount", "from", "position") == [("1", TOKEN, 1), ("2", TOKEN, 1)]
    assert exchange.totals()["ETH"] == ("3", "0")


def test_an_internal_call_stays_unexplained_until_a_rescan_with_traces_finds_it(exchange, monkeypatch):
    monkeypatch.setitem(settings.QUORATE, "CHAINS_WITHOUT_TRACES", (1,))
    exchange.call("forward", value=ETHER)
    exchange.confirm()
    exchange.check_all_balances()
    exchange.check_all_balances()
    assert exchange.events("address", "unexplained") == [("unexplained", exchange.address, "1")]
    assert exchange.totals()["ETH"] == ("1", "1")

    monkeypatch.setitem(settings.QUORATE, "CHAINS_WITHOUT_TRACES", ())
    exchange.rescan()
    assert exchange.deposits("amount", "state") == [("1", "Confirmed")]
    assert exchange.totals()["ETH"] == ("1", "0")
    assert exchange.total()["rescan"] is None


def test_a_reorg_takes_back_an_unexplained_difference(exchange):
    exchange.lack(*TRACE_METHODS)
    exchange.call("forward", value=ETHER)
    exchange.mine()
    exchange.check_all_balances()
    exchange.roll_back()
    exchange.scan(1)
    assert exchange.events("unexplained") == [("unexplained", "1"), ("unexplained", "0")]


def test_a_deposit_keeps_its_id_when_it_is_mined_again_with_another_log_index(exchange):
    exchange.call("issue", 10**6)
    exchange.scan(1)
    [(deposit_id,)] = exchange.deposits("deposit_id")
    exchange.roll_back()
    exchange.scan(1)
    assert exchange.deposits("state") == [("Reorged",)]
    assert exchange.totals()["USDC"] == ("0", "0")

    exchange.call("issue", 1, to=CUSTOMER, sender=exchange.chain.ask("eth_accounts")[0])
    exchange.call("issue", 10**6)
    exchange.scan(1)
    exchange.confirm()
    exchange.rescan()
    call_command("move_deposit_cursor", "--chain-id=1", "--block=1")
    exchange.confirm()
    kinds = ("mined", "reorged", "mined", "confirmed")
    assert exchange.events("deposit_id", "version") == [(kind, deposit_id, n) for n, kind in enumerate(kinds)]
    assert exchange.totals()["USDC"] == ("1", "0")


def test_a_reorg_during_downtime_confirms_only_what_the_final_block_paid(exchange):
    exchange.call("issueBlockNumber")
    exchange.send(value=ETHER)
    exchange.scan(1)
    exchange.roll_back()
    exchange.mine(2 * scanner.STEP_BLOCKS)
    exchange.call("issueBlockNumber")
    exchange.confirm()
    assert exchange.deposits("amount", "state") == [("0.000068", "Confirmed"), ("1", "Reorged")]
    assert exchange.totals() == {"ETH": ("0", "0"), "USDC": ("0.000068", "0")}


def test_payments_and_fees_leave_nothing_unexplained_even_after_a_reorg(exchange):
    exchange.send(value=ETHER)
    exchange.confirm()
    exchange.send(CUSTOMER, ETHER // 2, sender=exchange.address)
    exchange.scan(1)
    assert exchange.totals()["ETH"] == ("0.49979", "0")
    exchange.roll_back()
    exchange.send(exchange.pipeline.sender, ETHER // 4, sender=exchange.address)
    exchange.scan(1)
    exchange.confirm()
    exchange.rescan()
    assert exchange.deposits("amount", "internal") == [("0.25", True), ("1", False)]
    assert exchange.totals()["ETH"] == ("0.99979", "0")
    assert ("unexplained",) not in exchange.events()


def test_sending_the_whole_balance_leaves_neither_tokens_nor_coins(exchange):
    exchange.send(value=ETHER)
    exchange.call("issue", 7)
    for asset in ("USDC", "ETH"):
        exchange.mine()
        exchange.pipeline.broadcast(asset=asset, amount="all", **{"from": exchange.address})
    exchange.confirm()
    assert exchange.chain.balance(exchange.address) == 0
    assert exchange.totals() == {"ETH": ("0", "0"), "USDC": ("0", "0")}


def test_a_rescan_finds_what_an_address_received_before_it_was_watched(exchange, monkeypatch):
    monkeypatch.setattr(balance_check, "BATCHED_STEP_BALANCES", 64)
    exchange.call("issue", 10**6, to=accounts.sender_at(exchange.vault, 140).address)
    exchange.confirm()
    addresses.state_first_free_index(actor=SYSTEM, vault=exchange.vault, index=141)
    exchange.scan()
    assert exchange.total()["checked_timestamp"] is None
    exchange.scan()
    assert exchange.totals()["USDC"] == ("1", "1")
    exchange.rescan(to_block=3)
    assert exchange.deposits() == []
    exchange.rescan(from_block=4, to_block=4)
    assert exchange.deposits("address_index", "external_id") == [(140, None)]


def test_a_rescan_also_covers_the_blocks_that_are_not_final_yet(exchange):
    exchange.send(accounts.sender_at(exchange.vault, 102).address, ETHER)
    exchange.scan(2)
    addresses.state_first_free_index(actor=SYSTEM, vault=exchange.vault, index=103)
    exchange.rescan()
    assert ("Confirmed",) not in exchange.deposits("state")
    exchange.confirm()
    assert exchange.deposits("state") == [("Confirmed",)]


def test_blocks_that_the_operator_skips_are_not_searched(exchange):
    exchange.call("issue", 10**6)
    exchange.mine(2)
    call_command("move_deposit_cursor", "--chain-id=1", "--block=5", "--skip")
    exchange.confirm()
    exchange.check_all_balances()
    exchange.retry()
    assert exchange.events() == [("unexplained",)]


@pytest.mark.parametrize("is_pruned", [False, True])
def test_a_mined_deposit_in_a_skipped_block_is_confirmed_or_held(exchange, is_pruned):
    exchange.send(value=ETHER)
    exchange.scan(1)
    exchange.mine(3)
    call_command("move_deposit_cursor", "--chain-id=1", "--block=6", "--skip")
    if is_pruned:
        exchange.distortions["eth_getBlockByNumber"] = lambda block, asked: (
            None if asked[0] == "0x4" else block
        )
        exchange.confirm()
        exchange.retry(3)
        assert exchange.deposits("state", "hold_reason") == [("Mined", "unreadable")]
        exchange.distortions = {}
    exchange.confirm()
    exchange.retry()
    assert exchange.deposits("state") == [("Confirmed",)]


def test_a_reorg_of_a_final_block_stops_the_scan_until_the_operator_moves_the_cursor(exchange):
    exchange.confirm()
    exchange.roll_back(3)
    exchange.send(value=ETHER)
    assert "move_deposit_cursor" in exchange.scan(5)
    with pytest.raises(CommandError, match="--skip"):
        call_command("move_deposit_cursor", "--chain-id=1", "--block=6")
    call_command("move_deposit_cursor", "--chain-id=1", "--block=2")
    assert exchange.scan() == ""
    assert exchange.deposits("state") == [("Confirmed",)]


def test_a_crash_before_the_cursor_moves_records_nothing(exchange, monkeypatch):
    exchange.send(value=ETHER)
    update = LeasedChain.update_cursor

    def crash(self, **columns):
        if "final_hash" in columns:
            raise SystemExit
        update(self, **columns)

    with monkeypatch.context() as patch:
        patch.setattr(LeasedChain, "update_cursor", crash)
        with pytest.raises(SystemExit):
            exchange.confirm()
    assert (Deposit.objects.count(), exchange.events()) == (0, [])
    ChainCursor.objects.update(leased_until=None)  # The dead worker's lease runs out.
    exchange.scan()
    assert exchange.events() == [("confirmed",)]


def test_a_worker_that_has_lost_its_lease_records_nothing(exchange, monkeypatch):
    monkeypatch.setattr(
        scanner, "mark_lookalikes", lambda _: ChainCursor.objects.update(fence=F("fence") + 1)
    )
    exchange.send(value=ETHER)
    exchange.confirm()
    assert exchange.deposits() == []


def test_a_delayed_first_scan_still_starts_from_the_time_the_chain_was_configured(exchange):
    exchange.send(value=1)
    exchange.mine(5)
    exchange.chain.ask("evm_increaseTime", 86_400)
    exchange.send(value=ETHER)
    exchange.mine(20)
    exchange.chain.ask("evm_increaseTime", 86_400)
    starts_at = timezone.now() + timedelta(hours=12)
    ChainCursor.objects.update(final_number=None, final_hash="", recent=[], starts_at=starts_at)
    VaultScan.objects.all().delete()
    exchange.confirm()
    assert exchange.deposits("amount") == [("1",)]


def test_a_rescan_that_starts_during_a_pass_waits_until_skipped_addresses_are_watched(exchange, monkeypatch):
    def restart_allocation(_):
        patch.undo()
        addresses.state_first_free_index(actor=SYSTEM, vault=exchange.vault, index=103)
        rescans.start_rescan(actor=SYSTEM, vault=exchange.vault, chain_id=1, from_block=0)
        return False

    exchange.send(accounts.sender_at(exchange.vault, 102).address, ETHER)
    exchange.confirm()
    with monkeypatch.context() as patch:
        patch.setattr(scanner.Scanner, "scan_new_blocks", restart_allocation)
        exchange.scan()
    exchange.scan()
    assert exchange.deposits("address_index") == [(102,)]


def test_a_deposit_is_confirmed_only_with_the_corrected_name_and_decimals_of_its_token(exchange):
    token = BOOK["tokens"][0] | {"symbol": "OLD", "decimals": 2}
    overwrite_policy(exchange.pipeline.coordinator, book=BOOK | {"tokens": [token]})
    exchange.call("issue", 10**6)
    exchange.confirm()
    overwrite_policy(exchange.pipeline.coordinator, book=BOOK)
    exchange.retry()
    assert exchange.events("asset", "amount", "amount_base_units", "hold_reason") == [
        ("mined", "OLD", "10000", "1000000", None),
        ("held", "OLD", "10000", "1000000", "wrong_decimals"),
        ("confirmed", "USDC", "1", "1000000", None),
    ]


def test_a_mined_deposit_is_confirmed_although_its_token_has_left_the_address_book(exchange):
    exchange.call("issue", 10**6)
    exchange.scan(1)
    other = BOOK["tokens"][0] | {"contract": CUSTOMER}
    overwrite_policy(exchange.pipeline.coordinator, book=BOOK | {"tokens": [other]})
    exchange.confirm()
    assert exchange.deposits("state") == [("Confirmed",)]

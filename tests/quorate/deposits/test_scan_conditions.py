"""Single steps of a pass, on a chain of empty blocks. tests/live/deposits runs whole passes on anvil."""

from dataclasses import replace
from datetime import timedelta
from unittest.mock import Mock

import pytest
from django.conf import settings
from django.utils import timezone

from foundation.runtime.leases import Lease
from quorate.deposits.models import AddressBalance, BalanceReading, ChainCursor, TraceGap, VaultScan
from quorate.evm.provider import RpcProvider
from quorate.evm.scanning import balance_check, delegations, scanner, search, selection
from quorate.evm.scanning.leased_chain import LeasedChain
from quorate.evm.scanning.reading.blocks import BlockContents, Movement
from quorate.evm.scanning.retries import Retry, add_gap
from quorate.evm.scanning.selection import Selection
from quorate.evm.transfers.queue import COIN
from quorate.payments.errors import ProviderUnavailable, RateLimited
from quorate.payments.models import WatchedAddress
from tests.quorate.deposits.rows import CHAIN, ORPHANED, OTHER_CHAIN, block_hash, events, header, stored
from tests.quorate.payments.fake_chain import TOKEN
from vaults.models import Vault

DAY = timedelta(days=1)


@pytest.fixture
def chain(rows, monkeypatch):
    """Return a chain that is scanned selectively up to block 20. Every balance is 100."""
    monkeypatch.setitem(settings.QUORATE, "ETHEREUM_NODES", {CHAIN: "https://ten.example"})
    monkeypatch.setattr(scanner, "read_transactions", lambda _, number: BlockContents(header(number), 0, []))
    leased = LeasedChain(Lease.claim(ChainCursor.objects.filter(chain_id=CHAIN), seconds=3600))
    leased.provider = Mock(RpcProvider, chain_id=CHAIN, block=header, read_optional=Mock(return_value=100))
    leased.is_selective, leased.batch_size, leased.map = True, 0, map
    leased.update_cursor(final_hash=block_hash(20))
    return leased


@pytest.mark.core
def test_a_block_that_differs_from_the_finalized_block_does_not_become_final(chain):
    chain.provider.finalized_block.return_value = replace(header(21), hash=ORPHANED)
    with pytest.raises(ProviderUnavailable, match="disagree about block 21"):
        scanner.Scanner(chain, header(30)).scan_final_blocks()
    assert stored(chain.cursor, "final_number") == 20


@pytest.mark.core
def test_a_step_that_ends_before_the_finalized_block_stores_the_hash_of_its_own_last_block(chain):
    chain.update_cursor(recent=[[22, block_hash(22)]])
    chain.provider.finalized_block.return_value = header(25)
    assert scanner.Scanner(chain, header(30)).scan_final_blocks()
    assert stored(chain.cursor, "final_number", "final_hash") == (22, block_hash(22))


@pytest.mark.parametrize(("days", "next_block"), [(-1, 7), (1, 5)])
def test_a_rescan_waits_until_it_is_due(chain, rows, days, next_block):
    scan = VaultScan.objects.create(
        vault=rows.vault, chain_id=CHAIN, rescan_next=5, rescan_last=6, rescan_at=timezone.now() + days * DAY
    )
    scanner.Scanner(chain, header(30)).rescan()
    assert stored(scan, "rescan_next") == next_block


@pytest.mark.core
def test_a_chain_without_traces_drops_only_its_own_gaps(chain, monkeypatch):
    monkeypatch.setitem(settings.QUORATE, "CHAINS_WITHOUT_TRACES", (CHAIN,))
    for chain_id in (CHAIN, OTHER_CHAIN):
        add_gap(chain_id, range(3, 5))
    scanner.Scanner(chain, header(30)).retry()
    assert [each.chain_id for each in TraceGap.objects.all()] == [OTHER_CHAIN]


@pytest.mark.core
def test_the_comparison_stores_only_the_balances_that_differ_or_are_due(chain, rows):
    for index, balance, is_due in ((1, 100, False), (2, 100, True), (3, 99, False)):
        rows.address = WatchedAddress.objects.create(vault=rows.vault, index=index, address=f"0x{index:040x}")
        rows.balance(balance=balance, is_due=is_due)
    chain.note_uncompared(20)
    balance_check.compare_coins(chain)
    # The ledger has no balance for the address with the index 100.
    assert sorted(BalanceReading.objects.values_list("address__index", flat=True)) == [2, 3, 100]


def test_the_comparison_waits_until_its_first_block_is_scanned(chain):
    chain.note_uncompared(21)
    balance_check.compare_coins(chain)
    assert (stored(chain.cursor, "uncompared_from"), BalanceReading.objects.count()) == (21, 0)


@pytest.mark.core
def test_the_full_reading_traces_the_uncompared_blocks_instead_of_reading_all_balances(chain):
    chain.is_selective = False
    chain.note_uncompared(18)
    balance_check.compare_coins(chain)
    assert TraceGap.objects.values_list("first", "last").get() == (18, 20)
    chain.provider.read_optional.assert_not_called()


def test_a_rebasing_token_does_not_shorten_the_search_of_another_token(chain, rows, monkeypatch):
    monkeypatch.setattr(search, "_REBASING_DIFFERENCES", 1)
    monkeypatch.setattr(search, "search_transfers", lambda *_: [])
    rows.reading(3, 7, token=f"0x{'22' * 20}", difference=7, searches=2)
    rows.token, read_again = TOKEN, []
    rows.reading(4, 0)
    rows.reading(5, 100, difference=100, search_at=timezone.now() - DAY)
    search.search_differences(chain, read_again.append)
    assert {each.first for each in read_again} == {5}


@pytest.mark.core
def test_a_rate_limit_is_not_taken_for_a_delegation(chain, rows, monkeypatch):
    monkeypatch.setattr(delegations, "list_authorities", lambda *_: [(rows.address.address, 0)])
    chain.provider.read_optional.side_effect = RateLimited(CHAIN, "too many requests")
    with pytest.raises(RateLimited):
        delegations.may_change_delegation(chain, [BlockContents(header(21), 0, [], fields={"0xaa": {}})])


def test_no_block_is_read_while_the_finalized_block_stays_the_same(chain):
    chain.provider.finalized_block.return_value = header(20)
    assert not scanner.Scanner(chain, header(30)).scan_final_blocks()
    assert stored(chain.cursor, "final_number") == 20


@pytest.mark.core
def test_a_rescan_can_cover_a_single_block(chain, rows):
    scan = VaultScan.objects.create(
        vault=rows.vault, chain_id=CHAIN, rescan_next=5, rescan_last=5, rescan_at=timezone.now() - DAY
    )
    scanner.Scanner(chain, header(30)).rescan()
    assert stored(scan, "rescan_next", "rescan_at") == (6, None)


@pytest.mark.core
def test_a_retry_across_the_final_block_leaves_the_final_part_for_later(chain):
    add_gap(CHAIN, range(19, 23))
    scanner.Scanner(chain, header(30)).reread(Retry(19, 22, None))
    assert TraceGap.objects.values_list("first", "last").get() == (19, 20)


@pytest.mark.core
def test_a_changed_balance_is_reported_and_leaves_the_other_assets_alone(chain, rows):
    coin, rows.token = rows.balance(balance=70, is_due=True), TOKEN
    token = rows.balance(balance=5, is_due=False)
    balance_check.check_changed_balances(chain)
    assert [stored(each, "balance", "unexplained") for each in (coin, token)] == [(100, 30), (5, 0)]
    assert (events(), VaultScan.objects.get().totals) == (["unexplained"], {COIN: ["30", "30"]})
    assert BalanceReading.objects.values_list("balance", "unrecorded").get() == (100, 100)


def test_the_comparison_names_the_tokens_that_it_could_not_read(chain, rows, monkeypatch):
    monkeypatch.setattr(balance_check, "read_tip_balances", lambda *_: (header(20), {}))
    rows.token = TOKEN
    assert balance_check._compare(chain, [rows.balance(balance=5)]) == {TOKEN}


@pytest.mark.core
def test_the_round_of_a_vault_reads_only_its_own_addresses(chain, rows):
    other = Vault.objects.create(organisation=rows.organisation, name="Other", policy=rows.vault.policy)
    WatchedAddress.objects.create(vault=other, index=101, address=f"0x{'22' * 20}")
    VaultScan.objects.create(vault=rows.vault, chain_id=CHAIN, check_at=timezone.now() - DAY)
    balance_check.check_next_addresses(chain)
    assert {each.address for each in AddressBalance.objects.all()} == {rows.address}


@pytest.fixture
def search_logs(rows, monkeypatch):
    """Select a token, and return the mock of the search for its logs, which finds none."""
    rows.token = TOKEN
    monkeypatch.setattr(search, "search_transfers", mock := Mock(return_value=[]))
    return mock


@pytest.mark.parametrize(
    ("chain_id", "blocks", "searches"), [(OTHER_CHAIN, [5], 1), (CHAIN, [], search.MAX_SEARCHES - 1)]
)
def test_a_token_is_searched_only_by_its_logs_on_the_chain_where_it_rebases(
    chain, rows, search_logs, monkeypatch, chain_id, blocks, searches
):
    monkeypatch.setattr(search, "_REBASING_DIFFERENCES", 1)
    earlier, read_again = rows.reading(3, 7, chain_id=chain_id, difference=7, searches=2), []
    rows.reading(4, 0)
    reading = rows.reading(5, 100, difference=100)
    search._Search(chain, reading).run(read_again.append)
    assert [each.first for each in read_again] == blocks
    assert (stored(reading, "searches"), stored(earlier, "searches")) == (searches, 2)


@pytest.mark.core
@pytest.mark.parametrize("difference", [-50, 50])
def test_without_old_state_a_gain_is_searched_by_recipient_and_a_loss_by_sender(
    chain, rows, search_logs, monkeypatch, difference
):
    monkeypatch.setattr(search, "read_pinned_balance", lambda *_: None)
    rows.reading(4, 100)
    search._Search(chain, rows.reading(9, 100 + difference, difference=difference)).run(Mock())
    address = rows.address.address
    assert search_logs.call_args.args[3] == ((None, address) if difference > 0 else (address,))


@pytest.mark.core
def test_the_searches_of_a_pass_stop_at_their_limit_of_blocks(chain, rows, search_logs, monkeypatch):
    monkeypatch.setattr(search, "_MAX_BLOCKS", 1)
    rows.reading(4, 0)
    for number, balance in ((5, 50), (6, 100)):
        rows.reading(number, balance, difference=50, search_at=timezone.now() - DAY)
    search.search_differences(chain, (read_again := []).append)
    assert [each.first for each in read_again] == [6]


@pytest.mark.core
def test_only_nearby_blocks_are_read_in_one_step(chain, rows):
    for number in (21, 23, 40, 44, 48):
        rows.outflow(number, 1)
    assert list(Selection(chain, set(), range(21, 50)).list_runs(6)) == [(21, 23), (40, 44), (48, 48)]


def test_the_selective_reading_reads_the_events_of_a_watched_senders_transaction(chain, rows, monkeypatch):
    monkeypatch.setattr(selection, "LogReader", Mock(return_value=(reader := Mock())))
    sent = Movement("0xaa", COIN, rows.address.address, TOKEN, 0, is_transaction_value=True)
    block = BlockContents(header(21), 0, [sent], fields={"0xaa": {}, "0xbb": {}})
    Selection(chain, set(), range(21, 22)).add_details([block])
    assert list(reader.add_events_of.call_args.args[0]) == ["0xaa"]

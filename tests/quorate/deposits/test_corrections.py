"""The balances that hold a deposit are read again, and no second answer confirms a false deposit."""

import pytest
from django.conf import settings

from foundation.runtime.leases import Lease
from quorate.deposits.models import BalanceReading, ChainCursor, Deposit
from quorate.evm import provider
from quorate.evm.scanning import scanner
from quorate.evm.scanning.leased_chain import LeasedChain
from quorate.evm.scanning.reading.blocks import BlockContents, Movement
from quorate.evm.scanning.retries import Retry
from quorate.networks.providers import failover
from quorate.payments.errors import ProviderRefusal
from tests.provider_notes import forget_providers
from tests.quorate.deposits.recorded import SENDER
from tests.quorate.deposits.rows import CHAIN, block_hash, header, outcomes

TRUE, NEWEST, EMPTY = {4: 0, 5: 100}, {4: 100, 5: 100}, {4: 0, 5: 0}
HELD = "balance_too_low"


@pytest.fixture
def scan(rows, monkeypatch):
    """Return a function that reads block 5, which pays 100, from URLs that have the given balances."""
    lease = Lease.claim(ChainCursor.objects.filter(chain_id=CHAIN), seconds=3600)
    paid = Movement(block_hash(99), "", SENDER.lower(), rows.address.address, 100)
    block = BlockContents(header(5), 0, [], inner=[paid])
    monkeypatch.setattr(scanner.Scanner, "_read_block", lambda *_, **__: block)

    def read(*balances):
        def post(url, method, parameters, *_):
            if urls[url] is None:
                raise failover.BadResponse("ConnectError")
            if method == "eth_chainId":
                return hex(CHAIN)
            if (number := int(parameters[1]["blockHash"], 16)) not in urls[url]:
                raise ProviderRefusal(-32000, "missing trie node")
            return hex(urls[url][number])

        urls = {f"https://{position}.example": each for position, each in enumerate(balances)}
        monkeypatch.setitem(settings.QUORATE, "ETHEREUM_NODES", {CHAIN: list(urls)})
        monkeypatch.setattr(provider, "post", post)
        forget_providers()
        chain = LeasedChain(lease)
        chain.is_selective, chain.map = False, map
        chain.update_cursor(final_hash=block_hash(20))
        scanner.Scanner(chain, header(6)).reread(Retry(5, 5, None))
        return outcomes(Deposit.objects.get(block_number=5))[0]

    return read


@pytest.mark.parametrize("first", [NEWEST, EMPTY])
@pytest.mark.parametrize("again", [[TRUE], [NEWEST, TRUE], [TRUE, {}, None]])
def test_a_wrong_balance_is_corrected_by_any_url(scan, first, again):
    assert (scan(first), scan(first), scan(*again)) == (HELD, HELD, "Confirmed")


@pytest.mark.parametrize("again", [[{4: 0, 5: 101}], [{4: 0}, {5: 100}], [EMPTY, NEWEST]])
def test_both_balances_come_from_one_url_and_match_the_records(scan, again):
    assert (scan(EMPTY), scan(*again)) == (HELD, HELD)
    assert {each.balance for each in BalanceReading.objects.all()} == {0}


@pytest.mark.parametrize("use", ["earlier deposit", "later deposit", "adjustment"])
def test_a_correction_takes_no_money_that_is_booked_already(scan, rows, use):
    assert scan(EMPTY if use == "later deposit" else NEWEST) == HELD
    rows.reading(8, 100)
    if use == "adjustment":
        rows.adjustment(4, 100)
    else:
        rows.deposit(8 if use == "later deposit" else 4, state="Confirmed")
    assert scan(TRUE) == HELD


@pytest.mark.parametrize("again", [[{5: 100}], [NEWEST, TRUE]])
def test_a_balance_without_an_earlier_reading_is_corrected_too(scan, again):
    assert scan({5: 0}) == HELD
    # This pass may store a wrong balance for block 4, which only the next pass reads again.
    scan(*again)
    assert scan(*again) == "Confirmed"


@pytest.mark.core
def test_one_url_cannot_confirm_a_deposit_against_the_others(scan, rows):
    assert (scan(EMPTY), scan(TRUE, EMPTY)) == (HELD, HELD)
    rows.reading(8, 100)
    assert (scan(TRUE, EMPTY, EMPTY), scan(TRUE, EMPTY)) == (HELD, "Confirmed")

"""Which balances are read for a deposit, and when its decimals are in doubt."""

from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from quorate.evm.provider import RpcProvider
from quorate.evm.scanning import evidence
from quorate.payments.errors import ProviderUnavailable, RateLimited
from tests.quorate.deposits.rows import CHAIN, ORPHANED, block_hash, header
from tests.quorate.payments.fake_chain import TOKEN

OUTAGE = ProviderUnavailable(CHAIN, "timeout")
BALANCES = {4: 0, 5: 100}


@pytest.fixture
def chain():
    return SimpleNamespace(chain_id=CHAIN, provider=Mock(RpcProvider), map=map)


def read_around_block_5(chain, rows, balances=BALANCES):
    by_hash = {block_hash(number): balance for number, balance in balances.items()}
    chain.provider.read_optional = lambda parse, method, address, block: by_hash.get(block["blockHash"])
    readings = evidence.read_balances_around(chain, [header(5)], [rows.new_deposit(5)])
    return {each.block_number: each.balance for each in readings}


def test_the_balances_before_and_after_the_block_are_read_unless_they_are_pruned(chain, rows):
    assert read_around_block_5(chain, rows) == BALANCES
    assert read_around_block_5(chain, rows, {5: 100}) == {5: 100}


def test_a_balance_is_read_again_only_if_its_block_was_replaced(chain, rows):
    rows.reading(4, 0, is_final=False)
    rows.reading(5, 7, is_final=False, block_hash=ORPHANED)
    assert read_around_block_5(chain, rows) == {5: 100}


@pytest.mark.parametrize(
    ("number", "state", "is_split"),
    [
        (2, "Confirmed", True),
        (3, "Confirmed", False),
        (8, "Confirmed", False),
        (9, "Confirmed", True),
        (8, "Mined", True),
    ],
)
def test_an_interval_with_a_confirmed_deposit_is_not_split(chain, rows, number, state, is_split):
    rows.reading(2, 0)
    rows.reading(6, 100, is_final=False)
    rows.reading(8, 100)
    rows.deposit(number, state=state)
    assert read_around_block_5(chain, rows) == (BALANCES if is_split else {})


@pytest.mark.parametrize("is_final", [False, True])
def test_an_interval_with_an_adjustment_is_split_only_until_it_is_final(chain, rows, is_final):
    rows.adjustment(3, 100)
    rows.reading(8, 100, is_final=is_final)
    assert read_around_block_5(chain, rows) == ({} if is_final else BALANCES)


def test_an_unknown_parent_gets_no_hash():
    assert evidence.map_block_hashes([replace(header(5), parent_hash=None)]) == {5: block_hash(5)}


@pytest.mark.parametrize(
    ("answer", "doubts"), [(6, ["", "wrong_decimals"]), (None, ["", ""]), (OUTAGE, ["unreadable"] * 2)]
)
def test_a_token_has_the_decimals_of_its_contract_and_a_coin_has_18(chain, rows, monkeypatch, answer, doubts):
    monkeypatch.setattr(evidence, "read_decimals", Mock(side_effect=[answer] * 2))
    tokens = [rows.new_deposit(5, token=TOKEN, decimals=decimals) for decimals in (6, 18)]
    coins = [rows.new_deposit(5, decimals=decimals) for decimals in (6, 18)]
    evidence.check_decimals(chain, tokens + coins)
    assert [each.doubt for each in tokens] == doubts
    assert [each.doubt for each in coins] == ["wrong_decimals", ""]


def test_a_rate_limit_or_an_outage_is_not_blamed_on_the_token(chain, rows):
    deposits = [rows.new_deposit(5, token=TOKEN)]
    chain.provider.simulate.side_effect = RateLimited(CHAIN, "too many requests")
    with pytest.raises(RateLimited):
        evidence.check_decimals(chain, deposits)
    chain.provider.simulate.side_effect = chain.provider.latest_block.side_effect = OUTAGE
    with pytest.raises(ProviderUnavailable):
        evidence.check_decimals(chain, deposits)

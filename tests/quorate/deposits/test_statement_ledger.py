"""What statements make of the ledger. tests/live/deposits/test_statements.py compares them with a chain."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest
from django.contrib.auth.models import User
from django.core.management import call_command

from quorate.deposits.models import AddressBalance, BalanceReading, DayTotals, Deposit, Outflow, VaultScan
from quorate.evm import statement as evm
from quorate.evm.scanning import differences, settlement, upkeep
from quorate.evm.scanning.rescans import note_extension
from quorate.evm.statement import EvmSource
from quorate.networks.statements import cached_source, daily_series
from quorate.networks.statements.cached_source import LATEST
from quorate.networks.statements.statement import Report
from quorate.payments.errors import ProviderUnavailable
from quorate.payments.models import Account, Transfer, WatchedAddress
from tests.foundation.db.query_plans import analyse, copy_row, count_rows_read
from tests.quorate.deposits.books import OUTSIDE, Books, at
from tests.quorate.deposits.rows import CHAIN, block_hash
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import Member, Vault

OWN, OTHER = f"0x{'11' * 20}", f"0x{'22' * 20}"


@pytest.fixture
def books(rows):
    WatchedAddress.objects.create(vault=rows.vault, index=101, address=OTHER)
    made = Books(rows.vault, CHAIN)
    made.pay("01-10", OUTSIDE, OWN, 1000)
    return made


@pytest.fixture
def administrator(rows):
    user = User.objects.create(username="ada")
    return Actor.of_member(Member.objects.create(organisation=rows.organisation, user=user, role="admin"))


def test_fees_include_the_l1_fee_and_a_new_contracts_money_is_a_payment(books, monkeypatch):
    for module in (evm, cached_source):
        monkeypatch.setattr(module, "ROWS_PER_QUERY", 1)
    monkeypatch.setattr(daily_series, "timezone", SimpleNamespace(now=lambda: at("01-12")))
    # These blocks have the same time, as on a fast chain.
    books.pay("01-11", OWN, "", 100, fee=3, data_fee=4)
    books.pay("01-11", OWN, OTHER, 500, fee=1)
    moves = {"internal_in": 500, "internal_out": -500}
    assert books.figures("01-11") == {"opening": 1000, "payments": -100, "fees": -8, "closing": 892} | moves
    assert books.figures("01-10", "01-11") == {"receipts": 1000, "closing": 1000}
    assert books.network()["warnings"] == []
    assert len(books.network("01-01", "12-02")["warnings"]) == 1
    (series,) = daily_series.load_daily_series(books.vault, 4)
    assert [day[1:] for day in series.days] == [(0, 0, 0), (1000, 1000, 0), (892, 0, 108), (892, 0, 0)]
    DayTotals.objects.all().delete()
    assert daily_series.load_daily_series(books.vault, 4) == [series]


def test_an_adjustment_explains_each_difference_in_its_own_period(books, administrator):
    def find_reward(time, amount):
        books.balances[OWN] += amount
        books.pay(time, OUTSIDE, OWN, 0)

    find_reward("01-20", 5)
    find_reward("02-20", 7)
    assert books.figures("01-11", "02-01") == {"opening": 1000, "unexplained": 5, "closing": 1005}
    AddressBalance.objects.update(unexplained=12, is_due=False, block_number=books.number)
    settlement.book_adjustment(actor=administrator, balance=AddressBalance.objects.get(), amount=12, note="")
    find_reward("02-21", 1)
    assert books.figures("01-11", "02-01") == {"opening": 1000, "adjustments": 5, "closing": 1005}
    assert books.figures("02-01") == {"opening": 1005, "adjustments": 7, "unexplained": 1, "closing": 1013}


def test_a_false_deposit_never_changes_the_closing_balance(books, administrator):
    books.balances[OWN] -= 50
    books.pay("01-11", OUTSIDE, OWN, 50)
    assert books.figures() == {"receipts": 1050, "unexplained": -50, "closing": 1000}
    assert "The receipts include held deposits." in books.network()["warnings"]
    held = Deposit.objects.get(state="Mined")
    settlement.settle_deposit(actor=administrator, deposit=held, version=held.version, arrived=False, note="")
    assert books.figures() == {"receipts": 1000, "closing": 1000}


def test_merging_the_readings_of_a_rebasing_balance_keeps_each_days_closing_balance(books, rows, monkeypatch):
    monkeypatch.setattr(differences, "KEPT_DIFFERENCES", 1)
    for time in ("01-11 01:00", "01-11 02:00", "01-12 01:00", "01-12 02:00"):
        books.balances[OWN] += 1
        books.pay(time, OUTSIDE, OWN, 0)
        BalanceReading.objects.filter(block_number=books.number).update(difference=1)
        differences.merge_old_differences(rows.holding)
    assert BalanceReading.objects.count() == 3
    assert books.figures("01-12") == {"opening": 1002, "unexplained": 2, "closing": 1004}


@pytest.mark.core
@pytest.mark.released
def test_what_an_older_release_wrote_is_dated_from_its_transfers(books, rows):
    books.balances[OWN] -= 103
    books.pay("01-12", OUTSIDE, OWN, 0)
    # These are the columns and tables that releases before 0.6.0 lack.
    DayTotals.objects.all().delete()
    BalanceReading.objects.update(vault_id=None)
    VaultScan.objects.update(sum_at=at("01-12"))
    rows.outflow(2, 103, first_nonce=0, last_nonce=0)
    account = Account.objects.create(vault=rows.vault, chain_id=CHAIN, address=OWN, path=[])
    Transfer.objects.create(
        organisation=rows.organisation,
        vault=rows.vault,
        account=account,
        nonce=0,
        nonce_allocated=True,
        recipient=OUTSIDE,
        value=100,
        amount=100,
        decimals=18,
        outcome="Confirmed",
        fee_paid=3,
        block_hash=block_hash(2),
        mined_at=at("01-12"),
    )
    with pytest.raises(ServiceError, match="still being read"):
        books.figures()
    # This chain has no provider to ask.
    chain = SimpleNamespace(
        chain_id=CHAIN, writing=nullcontext, map=map, cursor=SimpleNamespace(final_number=9)
    )
    while upkeep.run_step(chain):
        pass
    assert books.figures() == {"receipts": 1000, "payments": -100, "fees": -3, "closing": 897}


def test_ten_times_the_history_reads_at_most_twice_the_rows(books, monkeypatch):
    """The history grows both before and after the statement's day."""
    books.pay("01-10", OWN, OUTSIDE, 1, fee=1)
    originals = [model.objects.first() for model in (Deposit, Outflow, BalanceReading)]

    def count_rows(*ranges):
        for numbers in ranges:
            for row in originals:
                columns = {"mined_at": "mined_at + n * interval '2 hours'", "block_number": "n - 10000"}
                columns |= {"id": "gen_random_uuid()"} if isinstance(row, Deposit) else {}
                copy_row(row._meta.db_table, row.pk, numbers, **columns)
        DayTotals.objects.all().delete()
        books.sum_days()
        analyse()
        today = Deposit.objects.latest("mined_at").mined_at
        monkeypatch.setattr(daily_series, "timezone", SimpleNamespace(now=lambda: today))

        def read_day():
            report = Report(books.vault, at("01-11 05:00"), at("01-12 05:00"), currency="USD")
            assert report.summarise()["networks"][0]["assets"][0]["receipts"]["amount_base_units"] == "12000"
            assert len(list(report.list_movements())) == 36

        return [
            count_rows_read(act) for act in (read_day, lambda: daily_series.load_daily_series(books.vault))
        ]

    small = count_rows(range(-200, 200))
    for before, after in zip(small, count_rows(range(-2000, -200), range(200, 2000)), strict=True):
        assert after.total() <= 2 * before.total(), after.most_common(2)


@pytest.mark.core
def test_the_records_are_not_complete_before_an_address_joins_or_after_a_restore(books, rows):
    def load_coverage():
        return EvmSource(VaultScan.objects.get()).load_coverage(LATEST)

    VaultScan.objects.update(tokens=[""])
    before = load_coverage()
    note_extension(rows.vault.pk)
    assert load_coverage().complete_from > before.complete_from
    call_command("restored", "enter")
    [warning] = set(load_coverage().warnings) - set(before.warnings)
    assert "After a restore" in warning


def test_a_pruned_block_holds_up_only_its_own_vault(books, rows, monkeypatch):
    other = Vault.objects.create(organisation=rows.organisation, name="Other", policy=rows.vault.policy)
    VaultScan.objects.create(vault=other, chain_id=CHAIN)
    address = WatchedAddress.objects.create(vault=other, index=0, address=OUTSIDE.lower())
    Outflow.objects.filter(pk=rows.outflow(3, 1).pk).update(address=address)
    rows.outflow(2, 1)
    asked = []

    def refuse(chain, outflows):
        asked.append(outflows[0].block_number)
        raise ProviderUnavailable(CHAIN, "pruned")

    for name, value in (("_read_block", refuse), ("_RETRY_S", 0), ("_failed_at", {})):
        monkeypatch.setattr(upkeep, name, value)
    chain = SimpleNamespace(
        chain_id=CHAIN, writing=nullcontext, map=map, cursor=SimpleNamespace(final_number=9)
    )
    for _ in range(2):
        upkeep.run_step(chain)
    assert sorted(asked) == [2, 3]

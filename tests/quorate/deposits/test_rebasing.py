"""The readings of a balance that changes by itself do not pile up."""

from datetime import UTC, datetime

import pytest

from quorate.deposits.models import BalanceReading
from quorate.evm.scanning import differences
from quorate.evm.scanning.holding import Holding
from tests.quorate.deposits.recorded import allocate, deposit

pytestmark = pytest.mark.paired


def test_old_differences_are_merged_except_around_a_deposit(vault, monkeypatch):
    monkeypatch.setattr(differences, "KEPT_DIFFERENCES", 2)
    holding = Holding.of(deposit(allocate(vault, "customer"), 100, number=45))
    BalanceReading.objects.all().delete()
    for number in range(10, 110, 10):
        columns = {"balance": number + 100 * (number > 45), "block_number": number, "search_from": number - 9}
        BalanceReading.objects.create(**holding._asdict(), **columns, is_final=True)
        differences.update_differences(holding, number, number)
        differences.merge_old_differences(holding)
    rows = BalanceReading.objects.order_by("block_number")
    assert list(rows.values_list("search_from", "block_number", "difference")) == [
        (1, 10, 10),
        (11, 40, 30),
        (41, 50, 10),
        (51, 90, 40),
        (91, 100, 10),
    ]


@pytest.mark.core
def test_the_last_reading_of_a_day_is_not_merged(rows, monkeypatch):
    monkeypatch.setattr(differences, "KEPT_DIFFERENCES", 1)
    for number, day in ((1, 1), (2, 1), (3, 1), (4, 2)):
        rows.reading(number, number, difference=1, mined_at=datetime(2026, 1, day, tzinfo=UTC))
        differences.merge_old_differences(rows.holding)
    assert sorted(BalanceReading.objects.values_list("block_number", flat=True)) == [1, 3, 4]

"""The accounting export of one vault and one period."""

import uuid

import pytest
from django.urls import reverse

from quorate.console.exports import csv_writer
from quorate.deposits.models import AddressBalance, Adjustment, Deposit
from tests.quorate.console.payments.paying import exported
from tests.quorate.deposits.recorded import allocate, create_twin, deposit
from tss.models import TssRequest

pytestmark = pytest.mark.paired


@pytest.mark.embedded
def test_every_kind_of_row_is_limited_to_the_vault_and_the_period(pipeline, vault, ada, monkeypatch):
    def export(**filters):
        return [(row["status"], row["address id"]) for row in exported(ada, pipeline.coordinator, **filters)]

    monkeypatch.setattr(csv_writer, "_ROWS_PER_CHUNK", 1)
    times = {"a": "01T23:59:59.999999", "b": "02T00:00", "c": "02T23:59:59.999999", "d": "03T00:00"}
    for name, time in times.items():
        row = deposit(allocate(vault, name))
        Deposit.objects.filter(pk=row.pk).update(mined_at=f"2020-01-{time}Z")
    Adjustment.objects.create(
        vault=vault,
        address=row.address,
        chain_id=1,
        decimals=6,
        amount=1,
        block_number=1,
        created_at="2020-01-04T00:00Z",
    )
    AddressBalance.objects.update(unexplained=1)
    pipeline.create()
    TssRequest.objects.update(created_at="2020-01-05T00:00Z")
    assert export(since="2020-01-02", until="2020-01-02") == [("Deposit confirmed", name) for name in "cb"]
    assert export(since="2020-01-04", until="2020-01-05") == [("Awaiting approval", ""), ("Adjustment", "d")]
    assert export(since="2020-01-06") == [("Unexplained difference", name) for name in "abcd"]
    assert len(export(vault=vault.pk, since="0001-01-01", until="9999-12-31")) == 10
    assert export(vault=create_twin(vault).pk) == []


def test_a_filter_that_cannot_be_applied_gives_the_form_and_no_file(vault, ada):
    url = reverse("desk:payments", args=[vault.organisation_id])
    for query, error in {
        "since=yesterday": "Enter a valid date",
        "since=2020-01-02&until=2020-01-01": "Swap the two dates",
        "since=2020-01-02&since=2020-01-01": "more than once",
        f"vault={uuid.uuid4()}": "Select a valid choice",
        "vault=x": "Select a valid choice",
        "state=Confirmed": "has no filter “state”",
    }.items():
        response = ada.get(f"{url}?{query}")
        assert (response.status_code, error in response.text) == (400, True), query

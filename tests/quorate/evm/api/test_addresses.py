"""Named addresses: no index is given out twice, and every address can pay."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from django.core.management import CommandError, call_command
from django.db import connection

from quorate.evm import accounts, addresses
from quorate.payments.models import AddressCounter, WatchedAddress
from quorate.restore import guard
from tests.quorate.payments.conftest import RECIPIENT
from tests.tss.simulation import SYSTEM
from vaults.errors import ServiceError

pytestmark = pytest.mark.paired


def allocate(pipeline, external_id="customer-1", **fields):
    return pipeline.api.post(f"{pipeline.path}/addresses", {"external_id": external_id, **fields})


def state(pipeline, index):
    addresses.state_first_free_index(actor=SYSTEM, vault=pipeline.coordinator.vault, index=index)


@pytest.mark.core
def test_each_external_id_gets_one_address_from_index_100_on(pipeline):
    first, second = allocate(pipeline, label="Ann").json, allocate(pipeline, "customer-2").json
    listed = pipeline.api.get(f"{pipeline.path}/addresses", "chain=eth&from=100&count=2").json["addresses"]
    assert [{name: each[name] for name in ("path", "address")} for each in (first, second)] == listed
    assert allocate(pipeline, label="Another").json == first
    for query, rows in {
        "": [second, first],
        "external_id=customer-1": [first],
        f"address={second['address']}": [second],
    }.items():
        assert pipeline.api.get(f"{pipeline.path}/addresses/allocated", query).json["data"] == rows


@pytest.mark.core
def test_invalid_input_uses_no_index(pipeline):
    for name, value in (("label", "a\u202eb"), ("label", "x" * 101), ("external_id", ""), ("index", 7)):
        assert allocate(pipeline, **{name: value}).error == (400, 2006, name)
    assert allocate(pipeline).json["index"] == 100


def test_concurrent_requests_get_different_indexes_unless_they_share_an_id(pipeline):
    def request(number):
        try:
            vault = pipeline.coordinator.vault
            return addresses.allocate_address(actor=SYSTEM, vault=vault, external_id=str(number // 2)).index
        finally:
            connection.close()

    with ThreadPoolExecutor(4) as threads:
        indexes = list(threads.map(request, range(16)))
    assert indexes[::2] == indexes[1::2]
    assert sorted(indexes[::2]) == list(range(100, 108))


@pytest.mark.released
def test_a_vault_of_an_earlier_release_allocates_only_from_a_stated_index_and_watches_those_before(pipeline):
    AddressCounter.objects.all().delete()
    assert "must state the first free index" in allocate(pipeline).json["error_message"]
    with pytest.raises(ServiceError, match="must be from 100"):
        state(pipeline, 99)
    call_command("address_allocation", "start", f"--vault={pipeline.coordinator.vault.pk}", "--index=1150")
    assert allocate(pipeline).json["index"] == 1150
    while addresses.watch_next_addresses():
        pass
    assert sorted(WatchedAddress.objects.values_list("index", flat=True)) == list(range(1151))


def test_an_older_copy_of_the_database_allocates_nothing_until_a_higher_index_is_stated(pipeline):
    allocate(pipeline)
    allocate(pipeline, "lost")
    WatchedAddress.objects.filter(index=101).delete()
    AddressCounter.objects.update(next_index=101)
    assert "restored" in allocate(pipeline, "next").json["error_message"]
    assert allocate(pipeline).json["index"] == 100
    with pytest.raises(ServiceError, match="must be from 102"):
        state(pipeline, 101)
    AddressCounter.objects.update(database_identity="the old primary")
    with pytest.raises(CommandError, match="has lost addresses"):
        call_command("address_allocation", "resume")
    state(pipeline, 102)
    assert allocate(pipeline, "next").json["index"] == 102


@pytest.mark.core
def test_another_database_allocates_nothing_until_the_operator_resumes(pipeline, monkeypatch):
    monkeypatch.setattr(guard, "database_identity", lambda: "a promoted standby")
    assert allocate(pipeline).error[:2] == (400, 2029)
    call_command("address_allocation", "resume")
    assert allocate(pipeline).json["index"] == 100
    call_command("address_allocation", "stop")
    call_command("address_allocation", "resume")
    assert allocate(pipeline, "next").error[:2] == (400, 2029)


def test_an_allocated_address_pays_and_has_balances(pipeline):
    address = allocate(pipeline).json["address"]
    pipeline.broadcast(**{"from": address})
    assert list(pipeline.chain.mempool) == [(address.lower(), 0)]
    (balances,) = pipeline.api.get(f"{pipeline.path}/balances", f"chain_id=1&address={address}").json["data"]
    assert balances["assets"][0]["queued"].startswith("1.")


def test_an_address_can_pay_by_its_index_and_is_then_skipped_by_allocation(pipeline):
    address = accounts.sender_at(pipeline.coordinator.vault, 100).address
    balances = pipeline.api.get(f"{pipeline.path}/balances", "chain_id=1&index=100").json["data"]
    assert balances[0]["address"] == address
    body = {
        "chain_id": 1,
        "from": address,
        "to": RECIPIENT,
        "asset": "ETH",
        "amount": "1",
        "external_id": "a",
    }

    def post(query):
        return pipeline.api.send(
            pipeline.api.sign("POST", f"{pipeline.path}/transfers", body=body, query=query)
        )

    assert post("").error == post("from_index=101").error == (400, 2006, "from")
    assert post("from_index=100").json["from"] == address
    assert allocate(pipeline).json["index"] == 101


def test_a_copy_is_identified_by_everything_but_its_timeline(monkeypatch):
    monkeypatch.setattr(guard, "database_identity", lambda: "cluster/2/table")
    assert guard.copy_identity() == guard.copy_identity("cluster/1/table") == "cluster/table"

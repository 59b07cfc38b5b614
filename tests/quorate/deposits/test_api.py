"""The lists of deposits and balances, the marks on senders, and the requests for a rescan."""

import uuid
from datetime import timedelta
from unittest.mock import Mock

import pytest
from django.conf import settings
from django.db import connection
from django.utils import timezone

from foundation.events.models import OutboxEvent
from quorate.console.deposits import rescan_forms
from quorate.deposits.models import ChainCursor, Deposit, VaultScan
from quorate.evm import accounts, addresses
from quorate.evm.provider import RpcProvider
from quorate.evm.scanning import metrics, worker
from quorate.evm.scanning.matching import deposit_id
from quorate.evm.scanning.reading.blocks import Movement
from tests.quorate.deposits.recorded import SENDER, allocate, create_twin, deposit, imitate, record_block
from tests.quorate.payments.conftest import BOOK, RECIPIENT
from tests.quorate.payments.fake_chain import ETHER, TOKEN
from tests.tss.request_helpers import overwrite_policy
from tests.tss.simulation import SYSTEM
from vaults.errors import ServiceError

pytestmark = [pytest.mark.embedded, pytest.mark.paired]


def test_the_id_of_a_deposit_never_changes_between_releases():
    vault_id, movement = uuid.UUID(int=1), Movement("0xaa", "0xbb", "0xcc", "0xdd", 5)
    assert deposit_id(vault_id, 8453, movement, 2) == uuid.uuid5(vault_id, "8453/0xaa/0xbb/0xdd/2")


@pytest.mark.core
def test_each_filter_selects_its_deposits(pipeline, vault):
    address = allocate(vault, "customer-1")
    token, coin = deposit(address), deposit(pipeline.sender, token="", sender=address, is_final=False)
    for query, rows in {
        f"vault_id={vault.pk}&asset=eth&asset=usdc": [coin, token],
        "state=Mined": [coin],
        "chain_id=5": [],
        f"from={SENDER.lower()}": [token],
        f"to={address}": [token],
        "asset=usdc": [token],
        "external_id=customer-1": [token],
        f"transaction_hash={coin.transaction_hash.upper()}": [coin],
        "internal=true": [coin],
        "internal=false": [token],
        "max_created_timestamp=1700000000000": [],
        "min_updated_timestamp=4000000000000": [],
    }.items():
        found = pipeline.api.get("/deposits", query).json["data"]
        assert [each["deposit_id"] for each in found] == [str(each.pk) for each in rows], query
    event = OutboxEvent.objects.get(type="quorate.deposit.confirmed")
    assert event.data == {"data_type": "Deposit", **pipeline.api.get(f"/deposits/{token.pk}").json}


def test_a_sender_that_imitates_a_known_address_is_marked_and_still_recorded(pipeline, vault):
    overwrite_policy(
        pipeline.coordinator,
        book=BOOK | {"payees": [{"name": "Acme", "chain": "chain 1", "address": SENDER}]},
    )
    pipeline.create(to=RECIPIENT)
    for known in (SENDER, RECIPIENT, allocate(vault, "customer-1")):
        assert deposit(pipeline.sender, 1, sender=imitate(known)).resembles == known
        assert deposit(pipeline.sender, 1, sender=known).resembles == ""
    assert OutboxEvent.objects.filter(type="quorate.deposit.confirmed").count() == 6


def test_two_vaults_with_one_key_each_record_the_assets_of_their_own_address_book(pipeline, vault):
    twin_id = create_twin(vault).pk
    addresses.create_counters([twin_id])
    addresses.watch_next_addresses()
    sender = allocate(vault, "customer-1").lower()
    record_block(
        [Movement("0xaa", token, sender, pipeline.sender.lower(), 1) for token in ("", TOKEN.lower())]
    )
    assert set(Deposit.objects.values_list("vault", "asset", "internal")) == {
        (vault.pk, "ETH", True),
        (vault.pk, "USDC", True),
        (twin_id, "ETH", False),
    }


def test_the_total_and_the_funded_addresses_need_no_provider(pipeline, vault):
    first, second = allocate(vault, "customer-1"), allocate(vault, "customer-2")
    deposit(first, 2 * 10**6)
    deposit(second, 10**6)
    deposit(first, 2**200 * ETHER, token="")
    deposit(pipeline.sender, 10**6, sender=second)
    (total,) = pipeline.api.get(f"{pipeline.path}/balances/total", "chain_id=1").json["data"]
    assert [each["balance"] for each in total["assets"]] == [str(2**200), "3"]
    rows = pipeline.api.get(f"{pipeline.path}/balances/addresses", "asset=usdc&chain_id=1").json["data"]
    assert [(row["address"], row["balance"]) for row in rows] == [(first, "2"), (pipeline.sender, "1")]
    assert pipeline.api.get(f"{pipeline.path}/balances/addresses", "unexplained=true").json["data"] == []
    assert not pipeline.chain.calls


@pytest.mark.core
def test_a_total_is_incomplete_until_a_newly_listed_token_was_read(pipeline, vault):
    VaultScan.objects.create(vault=vault, chain_id=1, tokens=[""], checked_at=timezone.now())
    assert pipeline.api.get(f"{pipeline.path}/balances/total").json["data"][0]["checked_timestamp"] is None


@pytest.mark.core
def test_a_rescan_needs_a_followed_chain_and_a_bounded_range(pipeline, vault, monkeypatch):
    def rescan(**body):
        return pipeline.api.post(f"{pipeline.path}/deposits/rescan", {"chain_id": 1, "from_block": 5} | body)

    assert rescan().error == (400, 2029, "chain_id")
    worker.create_cursors()
    ChainCursor.objects.update(final_number=1_999_990, head_number=2_000_000)
    VaultScan.objects.create(vault=vault, chain_id=1)
    assert rescan().error == rescan(to_block=4).error == (400, 2006, "to_block")
    assert rescan(from_block=2_000_001).error == (400, 2006, "from_block")
    route, body = f"{pipeline.path}/deposits/rescan", {"chain_id": 1, "from_block": 5, "to_block": 9}
    assert pipeline.api.post(f"{route}/estimate", body).json["remaining_blocks"] == 5
    assert pipeline.api.post(f"{route}/cancel", {"chain_id": 1}).error == (400, 2029, "chain_id")
    assert rescan(to_block=1_000_004).json["last_block"] == 1_000_004
    assert pipeline.api.post(f"{route}/cancel", {"chain_id": 1}).json == {"cancelled": True}
    backlog = next(each for each in metrics.collect() if each.name == "quorate_deposit_scan_backlog_blocks")
    assert backlog.samples[0].value == 10
    monkeypatch.setitem(settings.QUORATE, "CHAINS_WITHOUT_DEPOSITS", (1,))
    assert rescan(to_block=6).error == (400, 2029, "chain_id")


def test_moving_a_rescan_that_a_restore_needs_asks_the_provider_outside_a_transaction(
    pipeline, vault, monkeypatch
):
    def read_block(_, number):
        assert all(each._from_testcase for each in connection.atomic_blocks)
        return Mock(number=number, time=backup + timedelta(hours=number - 10))

    backup = timezone.now()
    monkeypatch.setattr(RpcProvider, "block", read_block)
    worker.create_cursors()
    ChainCursor.objects.update(final_number=20, head_number=20)
    VaultScan.objects.create(vault=vault, chain_id=1, lost_since=backup, rescan_at=backup, rescan_last=20)
    for route in (f"{pipeline.path}/deposits/rescan/estimate", f"{pipeline.path}/deposits/rescan"):
        assert pipeline.api.post(route, {"chain_id": 1, "from_block": 12}).error == (400, 2006, "from_block")
        assert pipeline.api.post(route, {"chain_id": 1, "from_block": 5}).json["next_block"] == 5
    form = {"chain_id": 1, "from_block": 11}
    assert "read 10 blocks" in rescan_forms._describe_size(Mock(actor=SYSTEM), vault, "", form)
    assert VaultScan.objects.get().rescan_next == 5


def test_of_two_vaults_with_one_key_only_one_allocates(vault):
    twin = create_twin(vault)
    allocate(vault, "customer-1")
    with pytest.raises(ServiceError, match="from 101"):
        addresses.state_first_free_index(actor=SYSTEM, vault=twin, index=100)
    allocate(vault, "customer-2")
    addresses.state_first_free_index(actor=SYSTEM, vault=twin, index=102)
    allocate(twin, "customer-3")
    with pytest.raises(ServiceError, match="first free index"):
        allocate(vault, "customer-4")


def test_the_funded_addresses_follow_a_token_that_is_renamed_or_removed(pipeline, vault):
    def funded(query=""):
        rows = pipeline.api.get(f"{pipeline.path}/balances/addresses", query).json["data"]
        return [(row["asset"], row["balance"]) for row in rows]

    deposit(pipeline.sender)
    renamed, successor = (
        BOOK["tokens"][0] | each for each in ({"symbol": "OLD", "decimals": 8}, {"contract": SENDER})
    )
    overwrite_policy(pipeline.coordinator, book=BOOK | {"tokens": [renamed, successor]})
    assert (funded("asset=usdc"), funded("asset=old")) == ([], [("OLD", "0.01")])
    overwrite_policy(pipeline.coordinator, book=BOOK | {"tokens": [successor]})
    assert funded() == []


def test_the_mark_on_a_sender_reveals_no_address_of_another_vault(pipeline, vault):
    accounts.as_watched(create_twin(vault), accounts.Sender(RECIPIENT, (500,))).save()
    assert deposit(pipeline.sender, sender=imitate(RECIPIENT)).resembles == ""

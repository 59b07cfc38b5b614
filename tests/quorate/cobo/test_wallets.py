"""Wallets, their addresses and balances, and who may use them."""

import pytest
from django.core.management import CommandError, call_command

from foundation.events.models import Delivery
from quorate.cobo.models import Order
from quorate.deposits.models import Deposit
from quorate.evm import addresses
from quorate.payments.models import Transfer
from tests.quorate.cobo.backend import KINDS, adopt, succeeded
from tests.quorate.deposits.recorded import allocate, deposit
from tests.quorate.deposits.sweeping import Customers
from tests.quorate.payments.conftest import RECIPIENT
from tests.quorate.payments.fake_chain import TOKEN
from tests.tss.request_helpers import create_member
from tests.vaults.conftest import make_tenant
from tests.wire.cobo_bodies import fee, group
from wire.signing.cobo_ids import derive_transaction_id, derive_wallet_id

pytestmark = pytest.mark.paired


@pytest.mark.core
def test_two_wallets_share_no_address_and_no_balance(backend):
    def balance(path):
        (row,) = succeeded(backend.api.get(f"/wallets/{path}/tokens", "token_ids=ETH_USDC"))["data"]
        return [row["balance"][name] for name in ("total", "available", "locked")]

    wallet, made = backend.create_wallet(2)
    for address in (backend.address, *made):
        deposit(address, 5 * 10**6)
    backend.create(token_id="ETH_USDC")
    assert (balance(backend.wallet), balance(wallet)) == (["5", "4", "1"], ["10", "10", "0"])
    assert balance(f"{wallet}/addresses/{made[0]}") == ["5", "5", "0"]
    assert backend.api.get(f"/wallets/{wallet}/addresses/{backend.address}/tokens").status == 404
    for query, wanted in (
        ("", made),
        (f"addresses={made[1]},{backend.address}", made[1:]),
        ("chain_ids=SETH", []),
    ):
        assert [
            each["address"] for each in backend.api.get(f"/wallets/{wallet}/addresses", query).json["data"]
        ] == wanted
    for index, problem in ((100, "already belongs"), (103, "does not watch")):
        with pytest.raises(CommandError, match=problem):
            adopt(wallet, index, index)


def test_a_sweep_between_adopted_addresses_is_listed_and_its_gas_is_marked(backend, pipeline):
    addresses.watch_next_addresses()
    customers = Customers(pipeline)
    adopt(backend.wallet, 0, 103)
    customers.finish(customers.post())
    listed = [backend.get(each) for each in backend.find("statuses=Completed")]
    assert [each["cobo_category"] for each in listed] == [["AutoFueling"]] * 2 + [["AutoSweep"]] * 3
    backend.broadcast(source=backend.source | {"address": pipeline.sender})


@pytest.mark.core
def test_chains_and_tokens_have_cobos_ids_and_pages(backend):
    get = backend.api.get
    assert [each["chain_id"] for each in get("/wallets/chains").json["data"]] == ["ETH", "EVM5"]
    first = get("/wallets/tokens", "limit=1").json
    second = get("/wallets/tokens", f"after={first['pagination']['after']}").json
    assert [(each["token_id"], each["token_address"]) for each in second["data"]] == [("ETH_USDC", TOKEN)]
    assert get("/wallets/tokens", f"before={second['pagination']['before']}").json == first
    assert (second["pagination"]["after"], get("/wallets/tokens", "after=x").error[2]) == ("", "after")
    for address, is_valid in (
        (RECIPIENT, True),
        (RECIPIENT.replace("E", "e", 1), False),
        (f"0x{0:040}", False),
    ):
        assert (
            get("/wallets/check_address_validity", f"chain_id=ETH&address={address}").json["validity"]
            == is_valid
        )
    for name, value in (
        ("wallet_type", "Custodial"),
        ("wallet_subtype", "Web3"),
        ("enable_auto_sweep", True),
    ):
        assert backend.api.post("/wallets", backend.wallet_body() | {name: value}).error == (400, 2006, name)
    for chain in ("XTN", "SETH"):
        reply = backend.api.post(f"/wallets/{backend.wallet}/addresses", {"chain_id": chain})
        assert chain in reply.json["error_message"]


def test_an_endpoint_gets_transaction_events_only_if_it_asks(backend, pipeline, receiver):
    types = ["quorate.deposit.confirmed", "wallets.transaction.succeeded"]
    for type in types:
        succeeded(
            pipeline.api.post(
                "/webhooks/endpoints", {"url": f"{receiver.url}/{type}", "subscribed_events": [type]}
            )
        )
    deposit(backend.address)
    assert sorted(Delivery.objects.values_list("type", "endpoint__subscribed_events")) == [
        (each, [each]) for each in types
    ]


def test_every_route_with_every_role_and_another_organisation(backend, pipeline):
    id, stranger = backend.broadcast(request_id="a"), make_tenant("other").client
    wallet, transaction = f"/wallets/{backend.wallet}", f"/transactions/{id}"
    Order.objects.update(callback_status="Approved")
    own = [
        wallet,
        transaction,
        *(f"{wallet}/{each}" for each in ("addresses", "tokens", f"addresses/{backend.address}/tokens")),
    ]
    lists = [
        "/wallets",
        "/transactions",
        "/wallets/tokens",
        "/wallets/enabled_tokens",
        "/developers/callback_messages",
    ]
    writes = {
        "/wallets": (backend.wallet_body(), 201),
        f"{wallet}/addresses": ({"chain_id": "ETH"}, 201),
        "/transactions/estimate_fee": (backend.body(request_type="Transfer"), 201),
        **{f"/transactions/{kind}": (backend.body(kind), 201) for kind in KINDS},
        f"{transaction}/speedup": ({"request_id": "b", "fee": fee(9, 2)}, 201),
        # These two get as far as the transaction, whose speed-up is pending.
        f"{transaction}/drop": ({"request_id": "c", "fee": fee(9, 2)}, 400),
        f"{transaction}/cancel": (None, 400),
    }
    for role in ("admin", "operator", "approver", "auditor"):
        client = backend.new_client(create_member(pipeline.coordinator, role, role))
        assert all(succeeded(client.get(path)) for path in own)
        assert all(
            client.get(path).json["data"] for path in (*lists, "/wallets/chains", "/wallets/enabled_chains")
        )
        succeeded(client.get("/wallets/check_address_validity", "chain_id=ETH&address=1"))
        for path, (body, status) in writes.items():
            assert client.post(path, body).status == (status if role in ("admin", "operator") else 403), path
    assert backend.post(source=backend.source | group(backend.wallet)).error == (404, 2028, "")
    replies = [*map(stranger.get, own), *(stranger.post(path, body) for path, (body, _) in writes.items())]
    assert {each.error for each in replies} == {(404, 2028, "")}
    filters = (
        "request_id=a",
        f"transaction_ids={id}",
        f"wallet_ids={backend.wallet}",
        f"vault_id={backend.vault.pk}",
    )
    for reply in (*map(stranger.get, lists), *(stranger.get("/transactions", each) for each in filters)):
        assert (reply.json["data"], reply.json["pagination"]["total_count"]) == ([], 0)


@pytest.mark.core
@pytest.mark.embedded
def test_a_lost_wallet_gets_its_id_and_its_missed_deposits_back(backend):
    def restore(id):
        call_command("cobo", "restore-wallet", f"--wallet={id}", f"--vault={backend.vault.pk}", "--name=Hot")

    wallet, address = derive_wallet_id(str(backend.vault.pk), "0a1b2c3d"), allocate(backend.vault, "lost")
    old, missed = deposit(address), deposit(address)
    for row, year in ((old, 2020), (missed, 2022)):
        Deposit.objects.filter(pk=row.pk).update(mined_at=f"{year}-01-01T00:00:00Z")
    restore(wallet)
    for id, problem in ((wallet, "exists already"), (derive_wallet_id("other", "0a1b2c3e"), "is not the id")):
        with pytest.raises(CommandError, match=problem):
            restore(id)
    with pytest.raises(CommandError, match="time zone"):
        adopt(wallet, 101, 101, "--deposits-since=2021-01-01")
    adopt(wallet, 101, 101)
    assert backend.find() == []
    for _ in range(2):
        adopt(wallet, 101, 101, "--deposits-since=2021-01-01T00:00:00Z")
    assert backend.find(f"wallet_ids={wallet}") == [str(missed.pk)]
    assert backend.events(missed.pk) == ["created", "succeeded"]


@pytest.mark.core
def test_a_test_event_cannot_name_a_real_transaction(pipeline, receiver):
    def trigger(**data):
        return pipeline.api.post("/webhooks/events/trigger", {"event_type": type, "override_data": data})

    type = "wallets.transaction.succeeded"
    succeeded(pipeline.api.post("/webhooks/endpoints", {"url": receiver.url, "subscribed_events": [type]}))
    for name in ("transaction_id", "transaction_hash", "request_id", "wallet_id", "source", "destination"):
        assert trigger(**{name: "real"}).error == (400, 2006, "override_data")
    succeeded(trigger(status="Completed"))


def test_a_transfer_has_the_id_that_nodes_derive_from_its_request_id(backend):
    backend.create(request_id="a")
    transfer = Transfer.objects.get()
    assert str(transfer.pk) == derive_transaction_id(str(transfer.vault_id), "a")

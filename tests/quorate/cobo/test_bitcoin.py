"""Cobo's wallets and transactions on Bitcoin."""

import re
from decimal import Decimal

import pytest
from django.core.management import CommandError, call_command

from quorate.cobo import opt_in
from tests.quorate.bitcoin.conftest import BTC, NETWORK, PAYEE, RULES, Bitcoin, outside_address
from tests.quorate.bitcoin.simulated_node import SimulatedNode
from tests.quorate.cobo.backend import Backend, adopt, succeeded
from tests.quorate.cobo.guide import CHAIN
from tests.quorate.restore.conftest import site  # noqa: F401
from tests.tss.simulation import SYSTEM
from tests.wire.cobo_bodies import output, source

pytestmark = pytest.mark.paired
FEE = {"fee_type": "UTXO", "token_id": CHAIN}


def fund(backend, bitcoin, count=1):
    """Give the wallet addresses with 1 BTC each, and return them."""
    made = backend.api.post(f"/wallets/{backend.wallet}/addresses", {"chain_id": CHAIN, "count": count})
    addresses = [each["address"] for each in succeeded(made)]
    bitcoin.node.pay(dict.fromkeys(addresses, BTC))
    bitcoin.mine()
    return addresses


def order(backend, amount="0.5", address=None, **more):
    return {
        "token_id": CHAIN,
        "source": source(backend.wallet, address),
        "destination": output(PAYEE, amount),
    } | more


def read(backend, path, column, query=""):
    return [each[column] for each in succeeded(backend.api.get(f"/wallets/{path}", query))["data"]]


def balance(backend, part="total", path=""):
    return read(backend, f"{backend.wallet}{path}/tokens", "balance", f"token_ids={CHAIN}")[0][part]


@pytest.mark.core
def test_bitcoin_is_listed_only_for_those_who_ask(backend, bitcoin):
    for path, column in (
        ("chains", "chain_id"),
        ("tokens", "token_id"),
        (f"{backend.wallet}/tokens", "token_id"),
    ):
        assert CHAIN not in read(backend, path, column)
        assert read(backend, path, column, f"{column}s={CHAIN}") == [CHAIN]
    opt_in.set_enabled(SYSTEM, backend.vault.organisation_id, enabled=True)
    assert CHAIN in read(backend, "chains", "chain_id")
    first, second = fund(backend, bitcoin, 2)
    path, cursor = f"{backend.wallet}/addresses", ""
    for side, expected in (
        ("after", [backend.address, first]),
        ("before", [second]),
        ("before", [backend.address, first]),
    ):
        page = succeeded(backend.api.get(f"/wallets/{path}", f"limit=2{cursor}"))
        assert ([each["address"] for each in page["data"]], page["pagination"]["total_count"]) == (
            expected,
            3,
        )
        cursor = f"&{side}={page['pagination'][side]}"
    assert cursor == "&before="
    assert read(backend, path, "address", "chain_ids=ETH") == [backend.address]
    assert read(backend, path, "path", f"addresses={second}") == ["m/84/1/0/0/1001"]
    assert (balance(backend), balance(backend, path=f"/addresses/{first}")) == ("2", "1")
    assert (
        backend.api.post(f"/wallets/{path}", {"chain_id": "ETH", "encoding": "ENCODING_BECH32"}).status == 400
    )
    for chain in (CHAIN, "BTC"):
        checked = backend.api.get("/wallets/check_address_validity", f"chain_id={chain}&address={first}")
        assert checked.json == {"validity": chain == CHAIN}


def test_a_wallet_spends_only_its_own_coins_and_pays_once(backend, bitcoin):
    bitcoin.fund("5")
    (address,) = fund(backend, bitcoin)
    (deposit,) = backend.find(f"chain_ids={CHAIN}")
    assert (backend.get(deposit)["creditable"], backend.events(deposit)) == (True, ["created", "succeeded"])
    assert backend.post(**order(backend, "2")).error[:2] == (400, 12007)
    for body, code, text in (
        (order(backend, address=bitcoin.address()), 2006, "source.address"),
        (order(backend, fee=FEE | {"max_fee_amount": "0.00000001"}), 2006, "fee.max_fee_amount"),
        (order(backend, fee=FEE, fee_level="Fast"), 2006, "fee_level"),
        (order(backend, request_id=bitcoin.create(amount="3").external_id), 12009, "request_id"),
    ):
        refusal = backend.post(**body).json
        assert (refusal["error_code"], text in refusal["error_message"]) == (code, True), refusal
    outputs = [{"address": outside_address(n), "amount": f"0.{n}"} for n in (1, 2)]
    body = order(
        backend,
        address=address,
        request_id="a",
        destination={"destination_type": "Address", "utxo_outputs": outputs},
    )
    key = backend.broadcast(**body)
    bitcoin.follow()
    assert (backend.create(**body), balance(backend, "locked")) == (key, "1")
    asked = body | {"request_type": "Transfer", "replaced_transaction_id": key}
    other = backend.api.post("/transactions/estimate_fee", asked | {"destination": output(PAYEE, "0.1")})
    assert other.error == (400, 2006, "replaced_transaction_id")
    rate = succeeded(backend.api.post("/transactions/estimate_fee", asked))["recommended"]["fee_rate"]
    assert succeeded(backend.replace(key, "speedup", fee=FEE | {"fee_rate": rate}))["transaction_id"] == key
    backend.sign()
    bitcoin.follow()
    bitcoin.mine()
    paid = backend.get(key)
    assert (paid["status"], bitcoin.paid(), bitcoin.paid(outside_address(2))) == ("Completed", [0.1], [0.2])
    assert Decimal(balance(backend, "available")) == Decimal("0.7") - Decimal(paid["fee"]["fee_used"])
    assert backend.find(f"transaction_hashes={paid['transaction_hash']}") == [key]
    native = bitcoin.create(amount="0.01")
    assert backend.find(f"request_id={native.external_id}") == [str(native.pk)]
    assert succeeded(backend.api.post(f"/transactions/{native.pk}/cancel", {}))["status"] == "Failed"


def test_a_native_transfer_never_mixes_a_wallets_coins_with_others(backend, bitcoin):
    (own,) = bitcoin.fund("1.2")
    fund(backend, bitcoin, 2)
    (payee,) = fund(other := Backend(backend.pipeline), bitcoin)
    assert "never spent together" in bitcoin.post(amount="2.1").json["error_message"]
    whole = bitcoin.send(amount="1.99999", fee_rate="1")
    assert "insufficient" in bitcoin.change(whole, "speed_up", fee_rate="50").json["error_message"]
    small = bitcoin.create(amount="0.1")
    assert (small.anchor, backend.find("types=Withdrawal")) == (own, [str(whole.pk)])
    bitcoin.mine()
    assert Decimal(balance(backend)) * BTC == 1000 - whole.attempts.get().fee
    fund(backend, bitcoin)
    bitcoin.send(to=payee)
    bitcoin.mine()
    sources = [other.get(each)["source"] for each in other.find(f"wallet_ids={other.wallet}")]
    assert {each.get("wallet_id") for each in sources} == {None, backend.wallet}


def test_an_accepted_reorg_reopens_final_transactions(backend, bitcoin):
    fund(backend, bitcoin)
    key = backend.broadcast(**order(backend))
    bitcoin.follow()
    drop = succeeded(backend.replace(key, "drop", fee=FEE))["transaction_id"]
    bitcoin.sign()
    fork, earlier = bitcoin.node.rpc("getblockcount"), set(backend.find())
    fund(backend, bitcoin)
    keys = key, drop, *(set(backend.find()) - earlier)
    assert [backend.get(each)["status"] for each in keys] == ["Failed", "Completed", "Completed"]
    bitcoin.node.reorg(3)
    bitcoin.node.mempool.clear()
    bitcoin.node.mine_only(bitcoin.account.transfers.get().attempts.first().signed)
    bitcoin.mine()
    call_command("bitcoin", "accept-reorg", f"--network={NETWORK}", f"--block={fork}")
    bitcoin.follow()
    assert [backend.get(each)["status"] for each in keys] == ["Completed", "Failed", "Pending"]
    assert backend.events(key) == ["created", "failed", "succeeded"]
    assert "replaced_by_transaction_hash" not in backend.get(key).get("replacement", {})


def test_a_callback_comes_first_and_limits_the_fee_of_a_drop(backend, bitcoin, receiver):
    call_command("cobo", "callback", "--url", receiver.url)
    fund(backend, bitcoin)
    key = backend.create(**order(backend, request_id="a"))
    assert (backend.get(key)["status"], balance(backend, "locked")) == ("Submitted", "0")
    assert bitcoin.post(external_id="a").json["error_code"] == 2040
    backend.work()
    backend.sign()
    bitcoin.follow()
    assert "callback" in backend.replace(key, "drop", fee=FEE | {"fee_rate": "500"}).json["error_message"]
    drop = succeeded(backend.replace(key, "drop", fee=FEE))["transaction_id"]
    backend.sign()
    bitcoin.follow()
    bitcoin.mine()
    assert [backend.status(key), backend.status(drop)] == ["Failed ReplacedByNewTransaction", "Completed"]
    assert bitcoin.paid() == []


def test_adopted_addresses_bring_their_change_and_their_deposits(backend, bitcoin):
    bitcoin.node.pay({bitcoin.allocate("ann").json["address"]: BTC})
    bitcoin.mine()
    for amount in ("0.5", "0.2"):
        bitcoin.send(amount=amount)
        bitcoin.mine()
    adopt(backend.wallet, 1000, 1000, f"--chain={CHAIN}", "--deposits-since=2020-01-01T00:00Z")
    assert (balance(backend), len(backend.find())) == (bitcoin.total("balance"), 1)
    with pytest.raises(CommandError, match="already belongs"):
        adopt(backend.create_wallet()[0], 1000, 1000, f"--chain={CHAIN}")


def connect(site, monkeypatch):  # noqa: F811
    """Return a backend and a network, with real nodes that sign only the backend's orders."""
    backend = Backend(site.pipeline)
    listed = f'requesters = ["{backend.api.public_key}"]\ncobo_api = true'
    site.write_rules(re.sub("requesters.*", listed, RULES))
    return backend, Bitcoin(site.pipeline, SimulatedNode(), monkeypatch, site.sign)


def test_an_order_that_a_restore_has_lost_pays_once(site, monkeypatch):  # noqa: F811
    backend, bitcoin = connect(site, monkeypatch)
    fund(backend, bitcoin, 2)
    site.back_up()
    key = backend.create(**(body := order(backend, request_id="a")))
    bitcoin.sign()
    bitcoin.node.mempool.clear()
    site.restore()
    assert backend.post(**body).status == 503
    bitcoin.follow()
    site.answer()
    bitcoin.follow()
    assert (backend.get(key)["held"], backend.create(**body)) == (True, key)
    bitcoin.sign()
    bitcoin.mine()
    assert (backend.status(key), bitcoin.paid()) == ("Completed", [0.5])


def test_a_wallet_that_a_restore_has_lost_gets_its_deposit_its_payment_and_its_change(site, monkeypatch):  # noqa: F811
    backend, bitcoin = connect(site, monkeypatch)
    site.back_up()
    backend.wallet, vault = backend.create_wallet()[0], f"--vault={backend.vault.pk}"
    fund(backend, bitcoin)
    key = backend.create(**(body := order(backend, request_id="a")))
    bitcoin.sign()
    bitcoin.mine()
    before = balance(backend), sorted(backend.find("statuses=Completed"))
    site.restore()
    bitcoin.follow()
    site.answer()
    bitcoin.follow()
    assert backend.post(**body).status == 503
    call_command("cobo", "restore-wallet", f"--wallet={backend.wallet}", vault, "--name=Hot")
    call_command("bitcoin", "start-allocation", f"--network={NETWORK}", vault, "--index=1002")
    bitcoin.follow()
    adopt(backend.wallet, 1000, 1000, f"--chain={CHAIN}", "--deposits-since=2020-01-01T00:00Z")
    assert (backend.create(**body), bitcoin.paid()) == (key, [0.5])
    assert (balance(backend), sorted(backend.find("statuses=Completed"))) == before


def test_a_wallet_shows_its_frozen_coin_and_what_a_transfer_of_everything_has_paid(backend, bitcoin):
    fund(backend, bitcoin, 2)
    bitcoin.freeze(bitcoin.read("coins")[0]["outpoint"])
    assert [balance(backend, part) for part in ("total", "available", "frozen", "locked")] == [
        "2",
        "1",
        "1",
        "0",
    ]
    bitcoin.fund("3")
    own, pooled = (bitcoin.send(amount="all") for _ in range(2))
    bitcoin.replace(pooled, "speed_up", fee_rate="10")
    bitcoin.mine()
    shown = succeeded(backend.api.get(f"/transactions/{pooled.pk}"))
    assert (own.coins_left, pooled.coins_left, sorted(bitcoin.paid())) == (1, 0, [0.999989, 2.9999978])
    assert (shown["status"], "0.999989" in str(shown["destination"])) == ("Completed", True)

"""Addresses, deposits and balances come from verified blocks, and survive reorgs and rescans."""

import json
import time
from datetime import timedelta
from io import StringIO
from types import SimpleNamespace

import httpx2
import pytest
from django.conf import settings
from django.core.management import CommandError, call_command
from django.db import connection
from django.test.utils import CaptureQueriesContext
from embit.bip32 import HDKey
from embit.networks import NETWORKS
from embit.script import p2wpkh

from chains.bitcoin.key_finder import P2TR
from foundation.events import event_feed
from quorate.bitcoin import accounts, metrics, worker
from quorate.bitcoin.models import (
    BitcoinAccount,
    BitcoinDeposit,
    BitcoinTransfer,
    MinedTransaction,
    NetworkCursor,
)
from quorate.bitcoin.scanning import scanner
from quorate.networks.providers import failover
from quorate.payments.models import RestoreCause
from quorate.restore import guard, state
from tests.bitcoin_nodes import RpcError
from tests.quorate.bitcoin.conftest import BTC, NETWORK, PAYEE, Bitcoin
from tests.quorate.bitcoin.simulated_node import SimulatedNode
from tests.tss.simulation import SYSTEM
from vaults.services import create_organisation

pytestmark = pytest.mark.paired


def manage(*arguments):
    call_command("bitcoin", *map(str, arguments), "--network", NETWORK, stdout=(output := StringIO()))
    return json.loads(output.getvalue())


def rescan(bitcoin, first, **more):
    return bitcoin.api.post(
        f"{bitcoin.path}/deposits/rescan", {"network": NETWORK, "from_block": first, **more}
    )


@pytest.mark.core
@pytest.mark.embedded
def test_a_deposit_comes_only_from_a_block_and_keeps_its_id_through_a_reorg(bitcoin):
    node, address = bitcoin.node, bitcoin.allocate("ann").json["address"]
    txid = node.pay({PAYEE: 1000, address: BTC})
    bitcoin.follow()
    assert (bitcoin.read("deposits"), bitcoin.total("balance")) == ([], "0")
    bitcoin.mine(2)
    (mined,) = bitcoin.read("deposits")
    assert bitcoin.total("pending", "available") == ("1", "0")
    assert "1 BTC is not final yet" in bitcoin.post().json["error_message"]
    node.reorg(2)
    bitcoin.mine(3)
    assert (bitcoin.total("balance"), bitcoin.post().json["error_code"]) == ("0", 2029)
    node.mine_only(node.rpc("getrawtransaction", txid))
    bitcoin.mine(2)
    final = bitcoin.api.get(f"/deposits/{mined['deposit_id']}").json
    wanted = {
        "to": address,
        "external_id": "ann",
        "amount": "1",
        "creditable": True,
        "position": 1,
        "version": 3,
    }
    assert final == final | wanted
    assert [kind for kind, _ in bitcoin.events("deposit")] == ["mined", "reorged", "mined", "confirmed"]
    assert [(each["address"], each["balance"]) for each in bitcoin.read("balances/addresses")] == [
        (address, "1")
    ]


def test_a_mining_reward_waits_for_100_blocks_and_other_address_types_are_only_shown(bitcoin):
    bitcoin.node.mine_only(reward_to=bitcoin.address())
    bitcoin.node.pay({bitcoin.address(kind=P2TR): 2 * BTC})
    bitcoin.mine(99)
    assert bitcoin.total("pending", "other_types", "available") == ("50", "2", "0")
    assert [each["amount"] for each in bitcoin.read("deposits", "state=Mined")] == ["50"]
    assert "need a PSBT" in bitcoin.post().json["error_message"]
    bitcoin.mine(1)
    assert (bitcoin.total("available"), bitcoin.read("deposits", "state=Mined")) == ("50", [])


@pytest.mark.core
def test_change_is_no_deposit_and_no_customer_is_credited_twice_for_one_coin(bitcoin):
    ann, bob, eve = (bitcoin.allocate(name).json["address"] for name in ("ann", "bob", "eve"))
    txid = bitcoin.node.pay({ann: BTC, eve: BTC, bitcoin.address(0, 1): 9 * BTC})
    bitcoin.mine()
    payments = [(ann, 0.9), (bob, 2), (eve, 3), (bitcoin.address(1, 1), 4), (bitcoin.address(), 1)]
    bitcoin.spend_elsewhere([f"{txid}:{each}" for each in range(3)], payments)
    found = {
        (each["amount"], each["not_creditable_reason"]) for each in bitcoin.read("deposits", "internal=true")
    }
    assert found == {("2", None), ("3", "unknown_transfer"), ("1", "own_address")}
    assert not bitcoin.read("deposits", f"to={bitcoin.address(0, 1)}")[0]["creditable"]
    assert bitcoin.total("balance") == "10.9"
    # Ann's coin is older than the records.
    key = accounts.load_root(bitcoin.vault).derive((84, 1, 0, 0, 1000)).key
    txid = bitcoin.spend_elsewhere([f"{'11' * 32}:0"], [(ann, 7)], witness=(bytes(72), key))
    assert not bitcoin.read("deposits", f"transaction_hash={txid}")[0]["creditable"]


def test_no_index_is_given_out_twice_and_skipped_addresses_are_rescanned(bitcoin, monkeypatch):
    first = bitcoin.allocate("ann").json
    key = HDKey.from_string(accounts.load_root(bitcoin.vault).encode()).derive("m/84/1/0/0/1000")
    assert first["address"] == p2wpkh(key).address(NETWORKS["regtest"])
    assert (
        [bitcoin.allocate("ann").json]
        == [first]
        == bitcoin.read("addresses/allocated", f"address={first['address']}")
    )
    monkeypatch.setattr(
        guard,
        "database_identity",
        lambda old=guard.database_identity: old().replace("/", "/9", 1),
    )
    assert "first free index" in bitcoin.allocate("bob").json["error_message"]
    call_command("address_allocation", "resume")
    assert bitcoin.allocate("bob").json["index"] == 1001
    guard.raise_mark(bitcoin.account.pk, 1040)
    assert bitcoin.allocate("eve").json["error_code"] == 2029
    bitcoin.node.pay({bitcoin.address(1039): BTC, bitcoin.address(1049): BTC})
    bitcoin.mine()
    with pytest.raises(CommandError, match="from 1040"):
        manage("start-allocation", "--vault", bitcoin.vault.pk, "--index", 1039)
    manage("start-allocation", "--vault", bitcoin.vault.pk, "--index", 1040)
    bitcoin.follow()
    assert (bitcoin.allocate("eve").json["index"], bitcoin.total("available")) == (1040, "1")
    manage("start-allocation", "--vault", bitcoin.vault.pk, "--index", 1050)
    bitcoin.follow()
    assert bitcoin.total("available") == "2"
    BitcoinAccount.objects.update(next_index=1_000_000)
    assert "no unused address" in bitcoin.allocate("joe").json["error_message"]


def test_a_rescan_shows_progress_and_offers_no_coin_that_a_later_block_has_spent(bitcoin, monkeypatch):
    node, customer = bitcoin.node, bitcoin.address(1000)
    spent, _ = node.pay({customer: BTC}), node.pay({customer: 2 * BTC})
    bitcoin.mine(15)
    bitcoin.spend_elsewhere([f"{spent}:0"], [(PAYEE, 0.5), (bitcoin.address(0, 1), 0.4)])
    bitcoin.mine()
    bitcoin.allocate("ann")
    assert [rescan(bitcoin, 99).status, rescan(bitcoin, 1, to_block=5).status, rescan(bitcoin, 1).status] == [
        400,
        400,
        201,
    ]
    node.overrides = {"getblockheader": lambda *_: node.blocks[2].raw[:80].hex()}
    bitcoin.follow()
    assert "another hash" in bitcoin.total("rescan")["error"]
    node.overrides = {}
    rescan(bitcoin, 1)
    worker.JOB.run_next(NETWORK)
    assert bitcoin.total("balance", "rescan") == (
        "0.4",
        {"network": NETWORK, "next_block": 11, "last_block": 27, "error": None}
        | {"remaining_blocks": 17, "remaining_headers": 0},
    )
    assert bitcoin.post().status == 400
    for _ in range(2):
        bitcoin.follow()
        assert bitcoin.total("available", "rescan", "first_block_number") == ("2.4", None, 1)
        assert [kind for kind, _ in bitcoin.events("deposit")] == ["mined", *["confirmed"] * 3]
        rescan(bitcoin, 1)
    bitcoin.follow()
    assert [each["amount"] for each in bitcoin.read("deposits", "internal=true")] == ["0.4"]
    monkeypatch.setattr(scanner, "MAX_FINAL_REORG", 2)
    bitcoin.mine(1)
    assert [each.transaction_hash for each in MinedTransaction.objects.filter(raw=b"")] == [spent]


def test_a_payment_to_a_change_address_is_a_deposit_only_once_no_coin_can_be_missing(bitcoin):
    def deposits():
        bitcoin.follow()
        return sorted(each["amount"] for each in bitcoin.read("deposits", "state=Confirmed"))

    unwatched = bitcoin.node.pay({bitcoin.address(1000): 5 * BTC})
    state.enter_all(SYSTEM, RestoreCause.LOST_COMMITS)
    bitcoin.node.pay({bitcoin.address(0, 1): BTC, bitcoin.address(): 2 * BTC})
    bitcoin.mine()
    assert (deposits(), bitcoin.total("balance")) == (["2"], "3")
    manage("start-allocation", "--vault", bitcoin.vault.pk, "--index", 1000)
    assert deposits() == ["1", "2"]
    # The scan reads this spend before the rescan has found its coin.
    manage("start-allocation", "--vault", bitcoin.vault.pk, "--index", 1001)
    bitcoin.spend_elsewhere([f"{unwatched}:0"], [(bitcoin.address(1, 1), 4)])
    bitcoin.mine()
    assert (deposits(), bitcoin.total("balance")) == (["1", "2", "5"], "7")


def test_an_error_or_a_false_block_stops_the_scan_and_is_never_a_zero_balance(pipeline, monkeypatch):
    def pruned(*_):
        raise RpcError(-1, "Block not available (pruned data) secret")

    node = SimulatedNode()
    node.overrides = {"getblockhash": lambda height: "11" * 32}
    bitcoin = Bitcoin(pipeline, node, monkeypatch)
    for reply in (bitcoin.api.get(f"{bitcoin.path}/balances", f"network={NETWORK}"), bitcoin.allocate("ann")):
        assert (reply.status, "another network" in reply.json["error_message"]) == (503, True)
    node.overrides = {}
    bitcoin.fund("1")
    node.mine_only()
    rival = node.blocks.pop().raw.hex()
    node.pay({bitcoin.address(): BTC})
    node.mine()
    without_deposit = (
        node.blocks[-1].raw[:80] + b"\1" + next(iter(node.blocks[-1].transactions.values())).serialize()
    )
    for method, answer, problem in (
        ("getblock", lambda *_: without_deposit.hex(), "Merkle root"),
        ("getblock", lambda *_: rival, "another hash"),
        ("getblock", lambda *_: node.blocks[3].raw.hex(), "does not follow"),
        ("getblock", lambda *_: None, "malformed"),
        ("getblockhash", lambda _: "11", "malformed"),
        ("getblock", pruned, "(it has pruned the block)"),
        ("getblockcount", lambda: 5, "behind the scan"),
    ):
        node.overrides = {method: answer}
        bitcoin.follow()
        assert problem in bitcoin.total("error")
        assert bitcoin.total("balance") == "1"
    NetworkCursor.objects.update(
        caught_up_at=NetworkCursor.objects.get().caught_up_at - accounts.MAX_SCAN_DELAY
    )
    assert bitcoin.post().status == 503
    # A second URL takes over from one that has stopped at the scan's block.
    node.overrides, second = {"getblockcount": lambda: len(node.blocks) - 2}, SimulatedNode()
    second.blocks = node.blocks
    transport = httpx2.MockTransport(lambda request: (second if request.url.port else node).respond(request))
    monkeypatch.setattr(failover, "_client", lambda: httpx2.Client(transport=transport))
    settings.QUORATE["BITCOIN_NODES"][NETWORK] = [node.url, f"{node.url}:2"]
    bitcoin.follow()
    assert bitcoin.total("balance", "error") == ("2", None)


def test_a_provider_that_is_still_synchronising_neither_begins_nor_completes_a_scan(pipeline, monkeypatch):
    monkeypatch.setattr(scanner, "REGTEST", "another network")
    with monkeypatch.context() as past:
        past.setattr("tests.bitcoin_nodes.time", SimpleNamespace(time=lambda: time.time() - 2 * 86400))
        bitcoin = Bitcoin(pipeline, SimulatedNode(), monkeypatch)
        bitcoin.fund("1")
    assert bitcoin.read("deposits") == []
    assert "synchronising" in bitcoin.allocate("ann").json["error_message"]
    bitcoin.fund("2")
    assert bitcoin.total("balance", "error") == ("2", None)
    caught_up_at = NetworkCursor.objects.get().caught_up_at
    monkeypatch.setattr(scanner, "_MAX_HEAD_AGE", timedelta(days=-1))
    bitcoin.mine()
    assert "synchronising" in bitcoin.total("error")
    assert NetworkCursor.objects.get().caught_up_at == caught_up_at


def test_a_flood_of_dust_costs_no_query_for_each_output(bitcoin):
    dust = [(bitcoin.address(0, branch), 0.00000294) for branch in (0, 1)] * 100
    with CaptureQueriesContext(connection) as queries:
        bitcoin.spend_elsewhere([f"{'11' * 32}:0"], dust)
    assert BitcoinDeposit.objects.count() == 200
    assert len(queries) < 100


@pytest.mark.core
def test_a_rescan_reaches_the_blocks_that_have_replaced_those_before_the_vault(bitcoin):
    bitcoin.mine()
    BitcoinAccount.objects.update(first_block=len(bitcoin.node.blocks))
    bitcoin.node.reorg(1)
    bitcoin.node.pay({bitcoin.address(1000): BTC})
    bitcoin.mine()
    manage("start-allocation", "--vault", bitcoin.vault.pk, "--index", 1001)
    bitcoin.follow()
    assert bitcoin.total("balance") == "1"


def test_a_reorg_of_a_final_block_stops_the_network_until_the_operator_accepts_it(bitcoin):
    def halted():
        return (
            next(each for each in metrics.collect() if each.name == "quorate_bitcoin_halted").samples[0].value
        )

    bitcoin.fund("2")
    transfer = bitcoin.send()
    bitcoin.fund("1")
    with pytest.raises(CommandError, match="not stopped"):
        manage("accept-reorg", "--block", 11)
    bitcoin.node.reorg(3)
    bitcoin.mine(4)
    deposit, _ = bitcoin.read("deposits", "state=Confirmed")
    assert (halted(), bitcoin.post().status) == (1, 503)
    assert manage("accept-reorg", "--block", 11) == {
        "deposits": [deposit["deposit_id"]],
        "transfers": [str(transfer.pk)],
    }
    bitcoin.follow()
    assert (halted(), bitcoin.total("balance"), bitcoin.events("deposit")[-1][0]) == (0, "2", "reorged")
    assert (bitcoin.state(transfer), list(bitcoin.node.mempool)) == ("Broadcast", [transfer.transaction_hash])


def test_the_stream_includes_bitcoin_but_lists_need_the_network_and_no_filter_is_ignored(bitcoin):
    def streamed(*types):
        batch = event_feed.read_events(
            organisation_id=bitcoin.vault.organisation_id,
            after=0,
            until=event_feed.newest_sequence(),
            types=types,
            limit=500,
        )
        return sum("bitcoin" in each.type for each in batch.events)

    bitcoin.allocate("ann")
    bitcoin.fund("1")
    transfer = bitcoin.create()
    for route in (
        "/deposits",
        "/transfers",
        *(f"{bitcoin.path}/{each}" for each in ("deposits", "transfers", "addresses/allocated")),
    ):
        assert [len(bitcoin.api.get(route, query).json["data"]) for query in ("", f"network={NETWORK}")] == [
            0,
            1,
        ]
    assert streamed("quorate.bitcoin_deposit.*", "quorate.bitcoin_transfer.created") == 3
    assert streamed() == streamed("quorate.*") == 3
    for route in ("deposits", "transfers"):
        for query in (
            "asset=ETH",
            "state=Mined",
            "external_id=x",
            f"to={bitcoin.address(5)}",
            "max_created_timestamp=1700000000000",
        ):
            assert bitcoin.read(route, query) == [], query
        for query in (
            "chain_id=1",
            f"from={bitcoin.pipeline.sender}",
            f"to={bitcoin.pipeline.sender}",
            "network=doge",
        ):
            assert bitcoin.api.get(f"/{route}", f"network={NETWORK}&{query}").json["error_code"] == 2006
    assert (
        len(
            bitcoin.read(
                "transfers", f"to={PAYEE}&asset=btc&tss_request_id={transfer.attempts.get().request_id}"
            )
        )
        == 1
    )
    # The rows now belong to another organisation.
    other = create_organisation(actor=SYSTEM, name="Other")
    for route, model in (("transfers", BitcoinTransfer), ("deposits", BitcoinDeposit)):
        model.objects.update(organisation=other)
        assert bitcoin.api.get(f"/{route}/{model.objects.get().pk}").status == 404
        assert bitcoin.api.get(f"/{route}", f"network={NETWORK}").json["data"] == []

"""A mistyped rescan can be moved or cancelled, and the records then claim only what was read."""

import pytest
from django.core.management import call_command

from quorate.bitcoin import addresses, worker
from quorate.bitcoin.models import BitcoinAccount, Coin
from quorate.bitcoin.scanning import rescans
from quorate.payments.models import RestoreCause
from quorate.restore import state
from tests.bitcoin_nodes import RpcError
from tests.quorate.bitcoin.conftest import BTC, NETWORK, PAYEE, Bitcoin
from tests.quorate.bitcoin.simulated_node import SimulatedNode
from tests.tss.simulation import SYSTEM

pytestmark = pytest.mark.paired
PERIOD = f"first_day=2000-01-01&last_day=2999-01-01&network={NETWORK}"


def rescan(bitcoin, action="", **body):
    return bitcoin.api.post(f"{bitcoin.path}/deposits/rescan{action}", {"network": NETWORK, **body})


def read_books(bitcoin):
    """Return the coverage and the balance, after comparing the balance with the statement."""
    (network,) = bitcoin.api.get(f"{bitcoin.path}/statement", PERIOD).json["networks"]
    assert network["assets"][0]["closing"]["amount"] == bitcoin.total("balance")
    return network["complete_from_timestamp"], *bitcoin.total("first_block_number", "balance")


@pytest.fixture
def old(pipeline, monkeypatch):
    """A vault that is watched from block 38. It got 2 and 4 in block 9, spent the 2 in block 10 with 1 as
    change, spent the 4 in block 26, and got 8 in block 41.
    """
    node = SimulatedNode()
    with monkeypatch.context() as unwatched:
        unwatched.setattr(Bitcoin, "follow", lambda _: None)
        bitcoin = Bitcoin(pipeline, node, monkeypatch)
        txid = node.pay({bitcoin.address(0): 2 * BTC, bitcoin.address(1): 4 * BTC})
        bitcoin.mine(1)
        bitcoin.spend_elsewhere([f"{txid}:0"], [(PAYEE, 0.9), (bitcoin.address(0, 1), 1)])
        bitcoin.mine(15)
        bitcoin.spend_elsewhere([f"{txid}:1"], [(PAYEE, 3.9)])
        bitcoin.mine(14)
    bitcoin.follow()
    bitcoin.fund("8")
    return bitcoin


def read_one_pass(bitcoin, first):
    assert rescan(bitcoin, from_block=first).status == 201
    worker.JOB.run_next(NETWORK)
    assert Coin.objects.filter(awaits_rescan=True).count() == 3


def test_a_rescan_shows_its_size_first_and_then_the_progress_of_its_headers(old, monkeypatch):
    size = rescan(old, "/estimate", from_block=1).json
    assert (size["remaining_blocks"], size["remaining_headers"], old.total("rescan")) == (43, 36, None)
    assert rescan(old, "/estimate", from_block=44).error == (400, 2006, "from_block")
    assert rescan(old, from_block=1).json == size
    monkeypatch.setattr(rescans, "_HEADERS_PER_PASS", 5)
    worker.JOB.run_next(NETWORK)
    assert old.total("rescan") == size | {"remaining_headers": 31}


@pytest.mark.security
@pytest.mark.parametrize("is_of_0_6", [False, True])
def test_cancelling_drops_the_unverified_coins_and_restores_the_coverage(old, is_of_0_6):
    before = read_books(old)
    assert before[1:] == (38, "8")
    assert "no unfinished rescan" in rescan(old, "/cancel").json["error_message"]
    read_one_pass(old, 5)
    if is_of_0_6:
        BitcoinAccount.objects.update(earlier_first_block=None, earlier_complete_from=None)
    assert rescan(old, "/cancel").json == {"cancelled": True}
    assert (old.total("rescan"), read_books(old)) == (None, before)
    payments = [each for each in old.read("statement/movements", PERIOD[:40]) if each["kind"] == "payment"]
    assert payments == []
    # A later rescan must not take the dropped coins for verified.
    rescan(old, from_block=40)
    old.follow()
    assert read_books(old) == before
    rescan(old, from_block=5)
    old.follow()
    assert read_books(old)[1:] == (5, "9")
    assert [kind for kind, _ in old.events("deposit")].count("confirmed") == 3


@pytest.mark.security
@pytest.mark.parametrize(("moved_to", "expected"), [(12, (5, "9")), (30, (30, "8")), (42, (38, "8"))])
def test_a_moved_rescan_covers_exactly_the_blocks_that_were_read_without_a_gap(old, moved_to, expected):
    read_one_pass(old, 5)
    assert rescan(old, from_block=moved_to).json["next_block"] == moved_to
    old.follow()
    assert read_books(old)[1:] == expected


def test_a_later_start_on_a_pruned_node_forgets_no_finished_rescan(old):
    def pruned(*_):
        raise RpcError(-1, "Block not available (pruned data)")

    rescan(old, from_block=5)
    old.follow()
    before, old.node.overrides = read_books(old), {"getblock": pruned}
    rescan(old, from_block=1)
    old.follow()
    assert "pruned" in old.total("rescan")["error"]
    old.node.overrides = {}
    rescan(old, from_block=40)
    old.follow()
    assert read_books(old) == before


def test_a_deposit_that_waited_for_a_cancelled_rescan_is_reported(old):
    rescan(old, from_block=0)
    txid = old.node.pay({old.address(3, 1): BTC})
    old.node.mine()
    worker.JOB.run_next(NETWORK)
    assert old.read("deposits", f"transaction_hash={txid}") == []
    rescan(old, "/cancel")
    old.follow()
    assert len(old.read("deposits", f"transaction_hash={txid}")) == 1
    assert read_books(old)[1:] == (38, "9")


def test_without_their_rescan_skipped_addresses_are_covered_only_since_they_are_watched(old):
    addresses.state_first_free_index(actor=SYSTEM, vault=old.vault, network=NETWORK, index=1002)
    assert "still adding addresses" in rescan(old, "/cancel").json["error_message"]
    addresses.watch_skipped_addresses(old.account)
    assert rescan(old, "/cancel").status == 201
    assert read_books(old)[1:] == (44, "8")


@pytest.mark.security
def test_a_rescan_that_a_restore_needs_is_neither_cancelled_nor_shortened(old):
    old.node.pay({old.address(1000): BTC})
    old.mine()
    state.enter_all(SYSTEM, RestoreCause.LOST_COMMITS)
    call_command(
        "bitcoin", "start-allocation", "--network", NETWORK, "--vault", old.vault.pk, "--index", 1001
    )
    addresses.watch_skipped_addresses(old.account)
    needed = old.total("rescan")["next_block"]
    for first in (needed, 1):
        rescan(old, from_block=first)
        assert "a restore needs" in rescan(old, "/cancel").json["error_message"]
        assert rescan(old, from_block=needed + 1).error == (400, 2006, "from_block")
    assert rescan(old, from_block=needed).status == 201
    old.follow()
    rescan(old, from_block=1)
    assert rescan(old, "/cancel").status == 201
    # Release 0.6.0 has not recorded the reason of its rescan.
    BitcoinAccount.objects.update(rescan_next=1, earlier_first_block=None)
    assert "a restore needs" in rescan(old, "/cancel").json["error_message"]

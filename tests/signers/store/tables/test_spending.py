"""The running total behind daily limits counts each payment once, and for exactly 24 hours (R35)."""

from contextlib import closing

import pytest

from chains.decoders.effects import Asset
from signers.store.engine.opening import open_database
from signers.store.store import NodeStore
from signers.store.tables.spending import DAY_MS, SignedPayment
from tests.services.databases import temporary_database
from wire.signing.conflict_keys import MESSAGE_PREFIX

ETHER = Asset("chain 1", symbol="ETH", decimals=18)
NOW = 10 * DAY_MS


@pytest.fixture
def store(tmp_path):
    with closing(NodeStore(open_database(tmp_path / "store"))) as opened:
        yield opened


def payment(amount, *keys, time=NOW, asset=ETHER):
    return SignedPayment(time, frozenset(keys), ((asset, amount),) if amount else ())


def sign(store, digest, *payments, vault="v"):
    with store.database.exclusive_transaction():
        store.payments.add(digest, vault, payments)
        store.signed_nonces.record({key for each in payments for key in each.slots}, digest)


def spent(store, *keys, now=NOW, digest=""):
    """Return the amounts of the running total, and then those of each payment that is listed singly."""
    found = store.payments.sum_last_24_hours("v", now, digest, keys)
    return [[amount for _, amount in each.paid] for each in found]


def test_unrelated_payments_are_merged_without_nfts_and_other_vaults(store):
    assert spent(store) == [[]]
    sign(store, "a", payment(1, "nonce 1"))
    sign(store, "b", payment(2), payment(1, asset=Asset("chain 1", "0x01", number=7)))
    sign(store, "c", payment(4, "nonce 2"), vault="other")
    assert spent(store, "nonce 2") == [[3]]


def test_payments_that_may_replace_each_other_are_listed_singly(store):
    sign(store, "a", payment(1, "nonce 1"), payment(2, "nonce 2"))
    assert spent(store, "nonce 1") == [[2], [1]]
    sign(store, "b", payment(4, "nonce 1"))
    assert spent(store) == [[2], [1], [4]]


def test_a_request_counts_once_and_not_against_itself(store):
    sign(store, "a", payment(1, "nonce 1"))
    sign(store, "a", payment(1, "nonce 1", time=NOW + 1))
    assert spent(store) == [[1]]
    assert spent(store, digest="a") == [[]]


def test_a_transaction_that_pays_nothing_is_recorded_only_for_its_conflict_key(store):
    sign(store, "a", payment(0))
    sign(store, "b", payment(0, "nonce 1"))
    assert store.payments.last_24_hours("v", NOW, "") == [payment(0, "nonce 1")]


def test_a_payment_expires_after_exactly_24_hours_and_the_next_payment_deletes_it(store):
    sign(store, "a", payment(1))
    assert spent(store, now=NOW + DAY_MS - 1) == [[1]]
    assert spent(store, now=NOW + DAY_MS) == [[]]
    sign(store, "b", later := payment(2, time=NOW + DAY_MS))
    assert spent(store, now=later.time) == [[2]]
    assert store.payments.last_24_hours("v", NOW, "") == [later]


@pytest.mark.parametrize("statement", ["UPDATE payments SET summed = 0", "DELETE FROM spending_totals"])
@pytest.mark.parametrize(("next_write", "total"), [("add", 28), ("forget", 4)])
def test_a_stale_total_is_ignored_until_the_next_write_repairs_it(store, statement, next_write, total):
    sign(store, "a", payment(1, "nonce 1"), payment(2, "nonce 1"), payment(4, "nonce 2"))
    sign(store, "b", payment(8))
    store.database.execute(statement)
    assert spent(store) == [[1], [2], [4], [8]]
    if next_write == "add":
        sign(store, "c", payment(16))
    else:
        with store.database.exclusive_transaction():
            store.payments.forget("b", "v")
    assert spent(store) == [[total], [1], [2]]
    assert (payment(8) in store.payments.last_24_hours("v", NOW, "")) == (next_write == "add")


def test_a_payment_without_conflict_keys_counts_on_postgres(tmp_path):
    """Unlike SQLite, Postgres refuses an empty list after IN."""
    with temporary_database() as url, closing(NodeStore(open_database(tmp_path / "store", url))) as store:
        sign(store, "a", payment(1))
        assert spent(store) == [[1]]


def test_only_a_message_is_found_without_a_record_of_its_key(store):
    message = f"{MESSAGE_PREFIX}00"
    with store.database.exclusive_transaction():
        store.payments.add("a", "v", [payment(1, message), payment(2, "nonce 1")])
    assert spent(store, message) == [[2], [1]]
    assert spent(store, "nonce 1") == [[3]]

"""Tests of compaction: a closed Sign request shrinks below 1 kB, and protects as much as before."""

import random
from contextlib import closing, nullcontext
from dataclasses import replace
from types import SimpleNamespace

import pytest

from chains.decoders.effects import Asset
from mpc.certificate import Certificate
from signers.checks.rules.rule_input import add_up
from signers.errors import NodeError, RefusalError
from signers.store import store as store_module
from signers.store.engine.opening import open_database
from signers.store.engine.rows import insert
from signers.store.engine.sqlite import SqliteDatabase
from signers.store.store import NodeStore
from signers.store.tables.approved_payments import RECENT_MS
from signers.store.tables.requests import ASK, RequestRecord
from signers.store.tables.signed_requests import ExternalIdBinding, SignedRequestRecord
from signers.store.tables.spending import SignedPayment
from signers.workflow import compaction
from signers.workflow import node as node_module
from signers.workflow.compaction import compact_batch
from signers.workflow.sync.event_loop import NodeEventLoop
from tests.chains.evm_builders import BOOK, GWEI
from tests.quorate.accounts.authenticator import Authenticator
from tests.services.databases import temporary_database
from tests.signers.checks.client_requests import FILLING, PAYMENT, Transfers
from tests.signers.fake_coordinator import OPEN, SUCCEEDED
from tests.signers.holder_actions import vote
from tests.signers.node_records import description_of, no_rule_message, stored_decision, stored_record
from tests.signers.sign_requests import OTHER_BATCH, TEXT, approved_then_closed, sign, sync_until_ended
from tests.signers.web.page_client import Browser
from tests.signers.world import ASK_POLICY, DAY, DEMO_POLICY, now_ms
from wire.ceremonies.ceremony_context import MAX_ATTEMPTS


def compact(world, days=40):
    """Compact on every node as if the clock were ahead. The nodes' own time stays, as after a clock reset."""
    world.sync()
    for name in world.names:
        while compact_batch(world.store(name), now_ms() + days * DAY, 30):
            pass


def signed_text(world):
    sign(world, request := world.ask.sign(TEXT), "a", "b")
    world.sync()
    assert request.state == SUCCEEDED
    return request


def all_rows(database):
    """Return the rows of a SQLite store, each as its table and its pairs of column and value."""
    rows = set()
    for (table,) in database.rows("SELECT name FROM sqlite_master WHERE type = 'table'"):
        names = [column[1] for column in database.rows(f"PRAGMA table_info({table})")]
        found = database.rows(f"SELECT * FROM {table}")  # noqa: S608
        rows |= {(table, tuple(zip(names, row, strict=True))) for row in found}
    return rows


@pytest.fixture(params=["sqlite", "postgres"])
def store(request, tmp_path):
    with (
        temporary_database() if request.param == "postgres" else nullcontext("") as url,
        closing(NodeStore(open_database(tmp_path / "store", url))) as opened,
    ):
        yield opened


def used_bytes(store):
    """Return the size of all pages in use. SQLite is not vacuumed, because a node never does that."""
    database = store.database
    if not isinstance(database, SqliteDatabase):
        for (table,) in database.rows(
            "SELECT relname FROM pg_stat_user_tables WHERE pg_relation_size(relid) > 0"
        ):
            database.execute(f"VACUUM FULL {table}")
        sql = "SELECT SUM(pg_total_relation_size(relid)) FROM pg_stat_user_tables"
        return int(database.rows(sql)[0][0])
    pages, free, size = (
        database.rows(f"PRAGMA {name}")[0][0] for name in ("page_count", "freelist_count", "page_size")
    )
    return (pages - free) * size


@pytest.mark.paired
@pytest.mark.parametrize(
    ("store", "count", "limit"),
    [("sqlite", 200, 800), pytest.param("postgres", 500, 1000, marks=pytest.mark.story)],
    indirect=["store"],
)
def test_a_transfer_leaves_less_than_1_kb(keyed, store, count, limit):
    """A transfer with an external id leaves most. All rows that a real one writes are copied many times."""
    transfers, source = Transfers(keyed, FILLING), keyed.store("a").database
    for nonce in (7, 8):
        before = all_rows(source)
        request = transfers.present(replace(PAYMENT, nonce=nonce), transfers.create(external_id=f"{nonce}"))
        assert transfers.sign_by("ab", request)
    rows = [row for row in all_rows(source) - before if row[0] not in ("settings", "spending_totals")]
    assert {"requests", "slots", "external_id_hashes"} <= {table for table, _ in rows}
    for table, row in before:
        if table == "identity":
            insert(store.database, table, dict(row))
    generator = random.Random(1)

    def size_after(numbers):
        with store.database.transaction():
            for number in numbers:
                unique = dict.fromkeys(("digest", "message_hash", "slot"), generator.randbytes(32).hex())
                unique |= {"request_id": f"{number:032}", "hash": generator.randbytes(16)}
                for table, row in rows:
                    insert(store.database, table, {name: unique.get(name, value) for name, value in row})
        while compact_batch(store, now_ms() + 40 * DAY, 30):
            pass
        return used_bytes(store)

    # The first copies allocate the root pages of all tables and indexes.
    small, large = size_after(range(count)), size_after(range(count, 2 * count))
    assert [record.is_compacted for record in store.requests.all(open_only=False)] == [True] * 2 * count
    assert (large - small) / count < limit


def test_only_closed_sign_requests_are_compacted_and_only_after_the_retention_period(keyed):
    done, waiting = signed_text(keyed), keyed.ask.sign(OTHER_BATCH)
    store = keyed.store("a")
    keyed.approve(waiting, "a")
    history, due = store.history.get(store.history.digests()), done.intent.expires + 30 * DAY
    # Earlier releases did not record the expiry.
    store.database.execute("UPDATE requests SET retain_from = 0")
    compact_batch(store, due - 1, 30)
    assert store.requests.due_for_compaction(done.intent.expires - 1, 10) == []
    assert not stored_record(keyed, done).is_compacted
    compact_batch(store, due, 30)
    assert stored_record(keyed, done).is_compacted
    compact(keyed, days=4000)
    assert [record.digest for record in store.requests.all(open_only=False) if not record.intent] == [
        done.digest
    ]
    assert store.history.get(store.history.digests()) == history != []
    assert "succeeded; this node no longer stores" in keyed.command("a", "requests", "--all").output
    notice = f"{done.intent.request_id} has ended (succeeded), and this node no longer stores its details"
    for text in (done.intent.request_id, done.digest[:8]):
        assert notice in keyed.command("a", "show", text).output
    with closing(Browser(keyed)) as browser:
        browser.open()
        response, page = browser.get(f"/request/{done.digest}")
    assert (response.status, notice in page, "web console" in page) == (410, True, True)


@pytest.mark.core
def test_r20_a_compacted_request_never_runs_again_even_if_it_has_not_expired(keyed):
    request = approved_then_closed(keyed, "Failed")
    for name in "ab":
        compact_batch(keyed.store(name), now_ms() + 40 * DAY, 30)
        (keyed.state(name) / "policy.toml").write_text(DEMO_POLICY)
    with pytest.raises(RefusalError, match="has ended"):
        keyed.nodes["a"].approve(stored_record(keyed, request))
    keyed.sync("a", "b")
    record = stored_record(keyed, request)
    assert (record.code, record.intent, stored_decision(keyed, request)) == ("already_ended", "", None)
    assert "has ended, and this node" in keyed.command("a", "show", request.digest).output
    keyed.mailbox.attempt(request)
    sync_until_ended(keyed, request)
    assert request.ceremony.reason == "already_ended"
    # This is what stops releases 0.1.0 and 0.2.0, which know neither `request_ids` nor compaction.
    assert stored_record(keyed, request).attempt > MAX_ATTEMPTS
    request.state = "Expired"
    compact(keyed)
    assert stored_record(keyed, request).message == ""


def test_r10_the_id_of_a_compacted_request_names_no_other_request(keyed):
    first = signed_text(keyed)
    reused = keyed.ask.sign(OTHER_BATCH, request_id=first.intent.request_id)
    keyed.sync("a")
    keyed.nodes["a"].reject(stored_record(keyed, reused), "the id is taken")
    keyed.sync("a")
    compact(keyed)
    assert [stored_record(keyed, each).request_id for each in (first, reused)] == [
        first.intent.request_id,
        "",
    ]
    assert stored_decision(keyed, reused) is not None
    third = keyed.ask.sign(OTHER_BATCH, request_id=first.intent.request_id, description="another")
    keyed.sync("a")
    assert stored_record(keyed, third).code == "request_id_reused"
    assert keyed.store("a").request_ids.matching(first.intent.request_id) == {first.digest}


def test_r26_a_certificate_that_names_a_compacted_request_retires_nothing(keyed):
    """The holders of any group can certify a share set under any digest."""
    request, certificate = signed_text(keyed), Certificate.parse(keyed.mailbox.certificates[0])
    compact(keyed)
    context = replace(certificate.statement.context, digest=bytes.fromhex(request.digest))
    renamed = replace(certificate, statement=replace(certificate.statement, context=context))
    assert not keyed.nodes["a"].runner.lifecycle._handle_left_out(request.intent.vault_id, renamed)


def test_r13_a_rejection_outlives_compaction(keyed):
    request = keyed.ask.sign(TEXT)
    keyed.sync("a")
    keyed.nodes["a"].reject(stored_record(keyed, request), "never")
    keyed.sync("a")
    compact(keyed)
    assert stored_record(keyed, request).is_compacted
    with pytest.raises(RefusalError, match="has rejected this request: never"):
        keyed.nodes["a"].check(stored_record(keyed, request))


@pytest.mark.parametrize("confirmed", [True, False])
def test_a_passkey_approval_does_not_outlive_its_request(keyed, confirmed):
    device, request = Authenticator(), keyed.ask.sign(TEXT)
    keyed.nodes["a"].add_passkey(device.credential("blue key"))
    keyed.sync("a")
    keyed.mailbox.vote(request, vote(keyed, request, device))
    keyed.sync("a")
    if confirmed:
        keyed.approve(request, "a")
    assert keyed.store("a").passkeys.accepted(request.digest)
    request.state = "Cancelled"
    compact(keyed)
    assert not keyed.store("a").passkeys.accepted(request.digest)


@pytest.mark.core
@pytest.mark.paired
def test_r35_nonces_and_external_ids_outlive_compaction(keyed):
    transfers = Transfers(keyed, FILLING)
    paid = transfers.present(PAYMENT, transfers.create())
    assert transfers.sign_by("ab", paid)
    assert transfers.sign_by("ab", transfers.present(replace(transfers.empty, nonce=9)))
    compact(keyed)
    assert keyed.store("a").database.rows("SELECT * FROM slots") == []
    assert transfers.verdict(transfers.present(transfers.empty)) == "refused"
    after_filler = transfers.present(replace(PAYMENT, nonce=9), transfers.create(external_id="inv-18"))
    assert transfers.verdict(after_filler) == "ask"
    again = transfers.present(replace(PAYMENT, nonce=8), transfers.create())
    assert f"in request {paid.intent.request_id}" in no_rule_message(keyed, again)
    calls = transfers.create(), transfers.replace("speed_up")
    faster = transfers.present(replace(PAYMENT, gas_price=50 * GWEI), *calls)
    assert transfers.verdict(faster) == "auto"
    assert f"REPLACES request {paid.intent.request_id}" in description_of(keyed, "a", faster)


def test_a_request_that_the_node_cannot_read_is_never_compacted(keyed):
    request, store = signed_text(keyed), keyed.store("a")
    store.database.execute("UPDATE requests SET intent = '{}' WHERE digest = ?", (request.digest,))
    compact(keyed, days=4000)
    assert not stored_record(keyed, request).is_compacted


def test_r35_a_signed_request_cannot_back_another_intent_until_it_has_expired(store):
    used = SignedRequestRecord("first", "message", keep_until=DAY)
    assert store.signed_requests.add(used, 0)
    compact_batch(store, DAY, 30)
    assert not store.signed_requests.add(replace(used, digest="second"), DAY)
    compact_batch(store, DAY + 1, 30)
    assert store.signed_requests.get("first") is None


def test_an_approved_payment_is_kept_for_as_long_as_it_causes_a_warning(store):
    insert(store.database, "approved_payments", {"payment": "key", "digest": "first", "time": DAY})
    for now, count in ((DAY + RECENT_MS - 1, 1), (DAY + RECENT_MS, 0)):
        compact_batch(store, now, 30)
        assert len(store.database.rows("SELECT * FROM approved_payments")) == count


def test_an_interrupted_batch_changes_nothing(keyed, monkeypatch):
    request, store = signed_text(keyed), keyed.store("a")
    before = all_rows(store.database)
    with monkeypatch.context() as patch:
        patch.setattr(store.notifications, "forget", lambda _: 1 / 0)
        with pytest.raises(ZeroDivisionError):
            compact_batch(store, now_ms() + 40 * DAY, 30)
    assert all_rows(store.database) == before
    monkeypatch.setattr(compaction, "BATCH_INTENT_BYTES", 1)
    # The KeyGen and the Sign take one batch each.
    assert [compact_batch(store, now_ms() + 40 * DAY, 30) for _ in range(3)] == [True, True, False]
    assert stored_record(keyed, request).is_compacted


@pytest.mark.parametrize(
    ("setting", "clock_accepted", "is_compacted"),
    [("", True, True), ("", False, False), ("keep_requests_days = 50", True, False), ("broken", True, False)],
)
def test_the_running_node_compacts_by_its_policy_and_an_accepted_clock(
    keyed, monkeypatch, setting, clock_accepted, is_compacted
):
    request, node = signed_text(keyed), keyed.nodes["a"]
    (keyed.state("a") / "policy.toml").write_text(f"{setting}\n{ASK_POLICY}")
    for module in (store_module, node_module):
        monkeypatch.setattr(module, "clock", lambda: now_ms() + 40 * DAY)
    if clock_accepted:
        keyed.sync("a")
    monkeypatch.setattr(node.restore_uploader, "upload_if_due", lambda _: None)
    monkeypatch.setattr(NodeEventLoop, "step", lambda _: next(iter(())))
    with pytest.raises(StopIteration):
        node.run(lambda _: None)
    assert stored_record(keyed, request).is_compacted == is_compacted


def test_the_first_batch_follows_the_first_accepted_time_without_a_pause(keyed):
    request, policy = signed_text(keyed), keyed.nodes["a"].policy()
    schedule = compaction.CompactionSchedule(keyed.store("a"))
    schedule.run_if_due(policy)
    schedule.confirm_time(now_ms() + 40 * DAY)
    schedule.run_if_due(policy)
    assert stored_record(keyed, request).is_compacted


@pytest.mark.core
@pytest.mark.parametrize(("has_backlog", "times"), [(False, [0, 60]), (True, [0, 1, 59, 60])])
def test_the_node_pauses_between_batches_and_only_briefly_while_work_is_left(monkeypatch, has_backlog, times):
    schedule, clock, batches = compaction.CompactionSchedule(None), [], []
    monkeypatch.setattr(compaction, "time", SimpleNamespace(monotonic=lambda: clock[-1]))
    monkeypatch.setattr(compaction, "compact_batch", lambda *_: batches.append(clock[-1]) or has_backlog)
    schedule.confirm_time(DAY)
    for now in (0, 0.5, 1, 59, 60):
        clock.append(now)
        schedule.run_if_due(SimpleNamespace(keep_requests_days=30))
    assert batches == times


def test_a_full_batch_reports_that_work_may_be_left(keyed, monkeypatch):
    signed_text(keyed)
    monkeypatch.setattr(compaction, "BATCH_REQUESTS", 1)
    # The KeyGen and the Sign take one batch each.
    assert [compact_batch(keyed.store("a"), now_ms() + 40 * DAY, 30) for _ in range(3)] == [True, True, False]


def test_requests_are_kept_for_as_long_as_double_payments_are_detected(world):
    (world.state("a") / "policy.toml").write_text(f"keep_requests_days = 6\n{ASK_POLICY}")
    with pytest.raises(NodeError, match="keep_requests_days: must be between 7 and"):
        world.nodes["a"].policy()


def test_digest_prefixes_and_earlier_external_ids_are_found(store):
    digests = [
        start.ljust(64, "0") for start in ("12345679", "1234567a", "1234569f", "abcdefab", "12345679aa")
    ]
    store.requests.save(RequestRecord(digests[0], *[""] * 9, ASK, "", "", OPEN))
    for number, digest in enumerate(digests[1:]):
        store.request_ids.bind(str(number), digest)
    for digest in digests:
        for prefix in (digest[:8], digest[:9], digest):
            assert store.request_ids.matching(prefix) == {each for each in digests if each.startswith(prefix)}
    assert store.request_ids.matching("1234567") == set()
    store.database.execute("INSERT INTO external_ids VALUES ('key', 'inv-17', 'paid', '1')")
    record = SignedRequestRecord("d", "m", 10, "", "key", "inv-17", "other")
    store.signed_requests.bind(record, "2")
    assert store.signed_requests.binding(record) == ExternalIdBinding("paid", "1")


def test_r35_the_running_total_equals_the_sum_of_the_last_24_hours(store):
    """Payments expire, replace each other, are retried and compacted, and an older release writes some."""
    generator, now, log = random.Random(2), 10 * DAY, store.payments
    assets = [Asset("chain 1", symbol="ETH", decimals=18), Asset("bitcoin", symbol="BTC", decimals=8)]
    requests = {}
    for step in range(120):
        now += generator.choice([1, DAY // 20, DAY // 10])
        digest = generator.choice([*list(requests)[-2:], *[str(step)] * 8])
        keys = [frozenset(map(str, generator.sample(range(60), generator.randrange(3)))) for _ in range(2)]
        fresh = [
            SignedPayment(0, each, ((generator.choice(assets), generator.randrange(1, 99)),)) for each in keys
        ]
        payments = [replace(each, time=now) for each in requests.setdefault(digest, fresh)]
        used = {key for each in payments for key in each.slots}
        with store.database.exclusive_transaction():
            summed, listed = (
                log.sum_last_24_hours("v", now, digest, used),
                log.last_24_hours("v", now, digest),
            )
            assert add_up([*summed, *payments], BOOK) == add_up([*listed, *payments], BOOK)
            total = store.database.rows("SELECT paid FROM spending_totals")
            log.add(digest, "v", payments)
            store.signed_nonces.record(used, digest)
            if step % 25 == 24:
                store.database.execute("UPDATE payments SET summed = 0 WHERE digest = ?", (digest,))
                store.database.execute("UPDATE spending_totals SET paid = ?", total[0])
            if step % 8 == 7:
                log.forget(generator.choice(list(requests)[-10:]), "v")


@pytest.mark.parametrize(
    "statement",
    [
        # Release 0.2.0 deletes expired payments, and inserts none, when it signs a request for a second time.
        f"DELETE FROM payments WHERE time <= {DAY}",  # noqa: S608
        "DELETE FROM spending_totals",
    ],
)
def test_r35_a_running_total_that_does_not_match_its_payments_is_not_used(store, statement):
    ether, log, now = Asset("chain 1", symbol="ETH", decimals=18), store.payments, 2 * DAY

    def pay(digest, time, amount):
        with store.database.exclusive_transaction():
            log.add(digest, "v", [SignedPayment(time, frozenset(), ((ether, amount),))])

    def amounts():
        return [amount for each in log.sum_last_24_hours("v", now, "", ()) for _, amount in each.paid]

    pay("expired", DAY, 100)
    pay("retried", now - 1, 20)
    store.database.execute(statement)
    assert amounts() == [20]
    pay("next", now, 3)
    assert amounts() == [23]


def test_r35_compaction_does_not_hide_that_a_running_total_is_stale(store):
    ether, log = Asset("chain 1", symbol="ETH", decimals=18), store.payments
    with store.database.exclusive_transaction():
        for digest, time, amount in (("deleted", DAY, 100), ("compacted", DAY + 1, 20), ("kept", DAY + 2, 3)):
            log.add(digest, "v", [SignedPayment(time, frozenset(), ((ether, amount),))])
        store.database.execute("DELETE FROM payments WHERE digest = 'deleted'")
        log.forget("compacted", "v")
    assert [each.paid for each in log.sum_last_24_hours("v", 2 * DAY + 1, "", ())] == [((ether, 3),)]


def test_compacting_a_request_again_keeps_the_state_in_which_it_was_closed(keyed):
    request, store = approved_then_closed(keyed, "Failed"), keyed.store("a")
    compact_batch(store, now_ms() + 40 * DAY, 30)
    record = stored_record(keyed, request)
    assert (record.is_compacted, record.state) == (True, "Failed")
    assert store.request_ids.hand_over(record) == record

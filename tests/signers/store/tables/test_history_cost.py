"""Tests of signing cost, counted in SQLite VM steps: it must not grow with the node's history."""

from dataclasses import replace

import pytest

from signers.store.engine.rows import insert
from signers.store.store import NodeStore
from signers.store.tables.evidence import EvidencePair
from signers.store.tables.notification_log import NotificationRecord
from signers.store.tables.requests import ASK, RequestRecord
from signers.workflow.compaction import compact_batch
from signers.workflow.node import open_store
from tests.signers.checks.local_rules import DAILY
from tests.signers.fake_coordinator import SUCCEEDED
from tests.signers.interruptions import connection_of
from tests.signers.sign_requests import TEXT, pay, sign, sync_until_ended
from tests.signers.world import VAULT, World
from wire.node_api.open_request_limits import MAX_OPEN_REQUESTS

PAST = 2000
RECORD = RequestRecord("", "", "", "", "i" * 100, "", "", "", "", "", ASK, "", "")


def add_closed_requests(store: NodeStore) -> None:
    """Fill the store with closed requests and all the rows that they leave."""
    own, now = store.card().node_id, store.now()
    payment = store.payments.last_24_hours(VAULT, now, "")[0]
    with store.database.transaction():
        for number in range(PAST):
            digest = f"{number:064x}"
            store.requests.save(replace(RECORD, digest=digest, state="Succeeded", retain_from=now))
            about = {"digest": digest, "node_id": own}
            said = {**about, "decision": "approve"}
            paid = tuple((asset, 1) for asset, _ in payment.paid)
            store.payments.add(digest, VAULT, [replace(payment, slots=frozenset([digest]), paid=paid)])
            store.request_ids.bind(str(number), digest)
            for table, row in {
                "decisions": {**said, "approval": "", "origin": "rule", "delivered": 1},
                "passkey_votes": {**said, "vote": "", "code": ""},
                "letters": vars(NotificationRecord(digest)),
                "introductions": {**about, "introducer": own, "word": "", "delivered": 1},
                "audit_words": {"verdict": "old", "sequence": number, "word": "", "delivered": 1},
                "evidence": {**vars(EvidencePair(digest, "seen", 0, 1, b"", b"")), "delivered": 1},
                "slots": {"slot": digest, "digest": digest},
            }.items():
                insert(store.database, table, row)


@pytest.mark.paired
def test_database_work_for_a_payment_does_not_grow_with_the_request_history(keyed: World) -> None:
    for name in "ab":
        (keyed.state(name) / "policy.toml").write_text(DAILY)
    steps: list[None] = []
    connection_of(keyed.nodes["a"]).set_progress_handler(lambda: steps.append(None), 1)

    def cost(nonce: int) -> int:
        steps.clear()
        sync_until_ended(keyed, request := pay(keyed, 1, nonce))
        # As after a call that failed.
        keyed.store("a").unsent.resend_open()
        keyed.sync("a")
        assert request.state == SUCCEEDED
        return len(steps)

    young = cost(1)
    add_closed_requests(keyed.store("a"))
    # One question that goes through a table takes several steps for each row.
    assert 0 < cost(2) < young + PAST

    store, digest = keyed.store("a"), f"{PAST // 2:064x}"
    steps.clear()
    assert store.request_ids.matching(digest) == store.request_ids.matching(str(PAST // 2)) == {digest}
    assert store.notifications.sent_since(store.now()) == 0
    assert not compact_batch(store, store.now(), 30)
    assert len(steps) < PAST


def test_r35_signing_a_text_records_no_payment(keyed: World) -> None:
    sign(keyed, request := keyed.ask.sign(TEXT), "a", "b")
    assert request.state == SUCCEEDED
    assert keyed.store("a").database.rows("SELECT * FROM payments") == []


@pytest.mark.parametrize("way", ["saved", "saved_by_another", "open_again", "refuse", "enter_attempt"])
def test_every_way_of_opening_a_request_counts_towards_the_size_limit(world: World, way: str) -> None:
    requests, most = world.store("a").requests, MAX_OPEN_REQUESTS
    requests.save(replace(RECORD, digest="over", state="Failed"))
    assert requests.is_below_limits(most, 100)
    match way:
        case "saved":
            requests.save(RECORD)
        case "saved_by_another":
            other = open_store(world.state("a"))
            other.requests.save(RECORD)
            other.close()
        case "open_again":
            requests.open_again("over")
        case "refuse":
            requests.refuse("over", "code", "message")
        case "enter_attempt":
            requests.enter_attempt("over", 1)
    assert not requests.is_below_limits(most, 100)
    for digest in ("", "over"):
        requests.close(digest, "Failed")
    assert requests.is_below_limits(most, 100)

"""What a node's records say against a payment reaches the verdict and the notification (R33, R35)."""

from dataclasses import replace

import pytest

from signers.workflow import compaction
from tests.signers.checks.client_requests import ASK, AUTO, FILLING, NEXT_NONCE, PAYMENT, Transfers
from tests.signers.holder_actions import reject
from tests.signers.node_records import renderings, stored_record
from tests.signers.world import DAY, now_ms

pytestmark = pytest.mark.security

HALF = replace(PAYMENT, value=PAYMENT.value // 2)


def assert_warned(world, request, label: str) -> None:
    assert [text.count(label) for text in renderings(world, request)] == [1, 1]
    assert not world.nodes["a"].check(stored_record(world, request)).by_code


@pytest.mark.parametrize("first_has_id", [False, True])
@pytest.mark.parametrize("second_has_id", [False, True])
def test_a_rejected_payment_returns_with_a_warning(keyed, first_has_id, second_has_id):
    transfers = Transfers(keyed, f'version = 7\npasskey_alone = ["Sign"]\n{ASK}')
    reject(keyed, first := transfers.present(PAYMENT, *[transfers.create()] * first_has_id))
    assert "REJECTED BEFORE" not in renderings(keyed, first)[0]
    second = transfers.present(NEXT_NONCE, *[transfers.create()] * second_has_id)
    assert_warned(keyed, second, "REJECTED BEFORE")


@pytest.mark.paired
@pytest.mark.parametrize("was_paid", [False, True])
def test_another_amount_under_a_used_id_has_a_warning(keyed, was_paid):
    transfers = Transfers(keyed, AUTO + ASK)
    first = transfers.present(NEXT_NONCE, transfers.create())
    transfers.sign_by("ab", first) if was_paid else reject(keyed, first)
    assert_warned(keyed, transfers.present(HALF, transfers.create(amount="0.5")), "EXTERNAL ID CONFLICT")


@pytest.mark.paired
def test_a_replacement_has_a_warning_whichever_request_arrived_first(keyed):
    transfers = Transfers(keyed, AUTO + ASK)
    early = transfers.present(HALF)
    assert transfers.verdict(early) == "ask"
    assert keyed.nodes["a"].check(stored_record(keyed, early)).by_code
    assert transfers.sign_by("ab", transfers.present(PAYMENT, transfers.create()))
    for request in (early, transfers.present(HALF)):
        assert_warned(keyed, request, "REPLACES")


@pytest.mark.paired
@pytest.mark.parametrize("event", ["reject", "withdraw", "approve", "reject in 0.3.0"])
def test_a_later_decision_does_not_free_the_nonce_of_an_automatic_filler(keyed, event):
    transfers, node = Transfers(keyed, FILLING + ASK), keyed.nodes["a"]
    keyed.mailbox.tamper = lambda _, response: response.update(closed=[])
    filler = transfers.present(transfers.empty)
    assert transfers.sign_by("ab", filler)
    if event.endswith("0.3.0"):
        node.store.database.execute("UPDATE slots SET kind = 'payment'")
    record = stored_record(keyed, filler)
    node.approve(record) if event == "approve" else getattr(node, event.split()[0])(record, "no")
    assert transfers.verdict(transfers.present(PAYMENT, transfers.create())) == "ask"
    node.store.requests.close(filler.digest, "Succeeded")
    compaction.compact_batch(node.store, now_ms() + 20 * DAY, keep_days=7)
    assert stored_record(keyed, filler).is_compacted
    assert transfers.verdict(transfers.present(PAYMENT, transfers.create())) == "ask"

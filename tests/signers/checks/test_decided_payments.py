"""A rule that relies on `external_id` never signs a payment on which holders have already decided (R35)."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from signers.checks import decision_facts
from signers.checks.payments.requesters import VerifiedRequester
from signers.daemon import StopSignal
from signers.workflow import compaction
from signers.workflow.requests import request_status
from tests.chains.evm_builders import PAYEE, USDC, abi_call, transaction
from tests.quorate.accounts.authenticator import Authenticator
from tests.signers.backup_files import back_up, restore_from, resume
from tests.signers.checks.client_requests import (
    ASK,
    AUTO,
    FIRST,
    NEXT_NONCE,
    PAYMENT,
    SECOND,
    Transfers,
    client_signed_request,
    move_clock,
    order_after_restore,
    present_later,
    replacement_request,
    unsigned_request,
)
from tests.signers.checks.verdict_inputs import decided
from tests.signers.holder_actions import reject, vote
from tests.signers.node_records import description_after_sync, stored_record
from tests.signers.notifications import NotificationInbox
from tests.signers.world import DAY, now_ms
from tests.wire.batch_builders import evm_batch
from tests.wire.signed_requests import ApiClient
from wire.intents.sign_batch import BatchItem, SignBatch
from wire.votes.approval import REJECT, NodeApproval

pytestmark = pytest.mark.security


@pytest.fixture
def transfers(keyed):
    return Transfers(keyed, AUTO + ASK)


@pytest.mark.paired
def test_a_payment_that_holders_approved_without_its_id_is_not_paid_again_by_rule(transfers, monkeypatch):
    world, phone = transfers.world, NotificationInbox(transfers.world, monkeypatch)
    world.nodes["a"].add_passkey(Authenticator().credential("key"))
    stripped = transfers.present(PAYMENT)
    world.approve(stripped, "a", "b")
    assert transfers.sign_by("ab", stripped)
    phone.news()
    assert not transfers.sign_by("ab", transfers.present(NEXT_NONCE, transfers.create()))
    (notification,) = phone.news()
    assert notification.count("POSSIBLE DOUBLE PAYMENT") == 1
    assert "Code " not in notification


def test_only_the_same_payment_in_another_transaction_goes_to_the_holder(transfers):
    transfers.world.approve(transfers.present(PAYMENT), "a")
    assert transfers.verdict(transfers.present(NEXT_NONCE, transfers.create())) == "ask"
    faster = replace(PAYMENT, gas_price=PAYMENT.gas_price + 1)
    assert transfers.verdict(transfers.present(faster, transfers.create())) == "auto"
    other = replace(NEXT_NONCE, value=2 * PAYMENT.value)
    assert transfers.verdict(transfers.present(other, transfers.create(amount="2"))) == "auto"


def test_an_approval_with_an_id_binds_that_id_and_no_other(transfers):
    first = transfers.present(PAYMENT, transfers.create())
    transfers.world.approve(first, "a")
    assert transfers.world.nodes["a"].check(stored_record(transfers.world, first)).automatic
    assert transfers.verdict(transfers.present(NEXT_NONCE, transfers.create())) == "ask"
    assert transfers.verdict(transfers.present(NEXT_NONCE, transfers.create(external_id="inv-18"))) == "auto"


@pytest.mark.paired
def test_a_rule_s_earlier_approval_is_not_used_after_the_holder_approved_the_same_payment(transfers):
    world, by_rule = transfers.world, transfers.present(NEXT_NONCE, transfers.create())
    assert transfers.verdict(by_rule) == "auto"
    world.approve(transfers.present(PAYMENT), "a")
    assert not transfers.sign_by("ab", by_rule)
    assert request_status.waits_for_holder(world.store("a"), stored_record(world, by_rule))


@pytest.mark.core
def test_a_rule_for_any_requester_approves_a_double_payment_but_notifies_the_holder(keyed, monkeypatch):
    transfers = Transfers(keyed, AUTO.replace('requesters = ["', 'requesters = ["*", "'))
    phone = NotificationInbox(keyed, monkeypatch)
    keyed.approve(transfers.present(PAYMENT), "a")
    assert transfers.verdict(transfers.present(NEXT_NONCE, transfers.create())) == "auto"
    assert ["POSSIBLE DOUBLE PAYMENT" in text for text in phone.news()] == [True]


def test_equal_payments_with_different_external_ids_cause_no_notification(transfers, monkeypatch):
    phone = NotificationInbox(transfers.world, monkeypatch)
    assert transfers.verdict(transfers.present(PAYMENT, transfers.create())) == "auto"
    assert transfers.verdict(transfers.present(NEXT_NONCE, transfers.create(external_id="inv-18"))) == "auto"
    assert phone.news() == []


def test_a_contract_call_counts_like_a_payment(keyed):
    Transfers(keyed, ASK.join(("version = 7\n", "")))
    first, second = (transaction(PAYEE, abi_call("claim(uint256)", 1), nonce=nonce) for nonce in (1, 2))
    keyed.approve(unsigned_request(keyed, evm_batch(first)), "a")
    assert "POSSIBLE DOUBLE PAYMENT" in description_after_sync(keyed, client_signed_request(keyed, second))


@pytest.mark.parametrize("by", ["own node", "own passkey", "another holder"])
def test_a_payment_that_was_rejected_without_its_id_is_not_paid_by_rule(transfers, by):
    world, stripped = transfers.world, transfers.present(PAYMENT)
    if by == "own node":
        reject(world, stripped)
    elif by == "own passkey":
        world.nodes["a"].add_passkey((device := Authenticator()).credential("key"))
        world.sync("a")
        world.nodes["a"].passkey_handler.receive([vote(world, stripped, device, decision=REJECT)])
    else:
        rejection = NodeApproval(stripped.intent.digest(), REJECT, world.node_id("b"), now_ms())
        stripped.decisions["b"] = rejection.signed_by(world.nodes["b"].identity.sign)
        world.sync("a")
    again = transfers.present(PAYMENT, transfers.create())
    assert transfers.verdict(again) == "ask"
    assert f"same payment in request {stripped.intent.request_id}" in description_after_sync(world, again)


@pytest.mark.parametrize("decision", ["approve", "reject"])
def test_a_payment_already_decided_under_another_api_key_goes_to_the_holder(transfers, decision):
    world = transfers.world
    copy = client_signed_request(world, SECOND, ApiClient(2), external_id="inv-99")
    world.approve(copy, "a") if decision == "approve" else reject(world, copy)
    assert transfers.verdict(client_signed_request(world, FIRST)) == "ask"


def test_one_shared_nonce_does_not_hide_the_other_payments_of_a_batch(transfers):
    def batch(*nonces):
        messages = (transaction(PAYEE, value=PAYMENT.value, nonce=nonce) for nonce in nonces)
        return unsigned_request(transfers.world, evm_batch(*messages))

    transfers.world.approve(batch(1, 9), "a")
    store, client = transfers.world.store("a"), VerifiedRequester("ab" * 32, "inv-17", "")
    for nonces, is_warned in (((1, 2), True), ((9, 1), False)):
        assert bool(decided(store, batch(*nonces).intent, client)) == is_warned


def test_a_rejected_allowance_is_remembered_too(keyed):
    Transfers(keyed, f"version = 7\n{ASK}")

    def allow(amount, nonce):
        return transaction(
            USDC, abi_call("approve(address,uint256)", int.from_bytes(PAYEE), amount), nonce=nonce
        )

    reject(keyed, unsigned_request(keyed, evm_batch(allow(5, nonce=1))))
    assert "REJECTED BEFORE" in description_after_sync(keyed, client_signed_request(keyed, allow(5, nonce=2)))
    assert "REJECTED BEFORE" not in description_after_sync(
        keyed, client_signed_request(keyed, allow(6, nonce=2))
    )


def test_a_rejected_digest_causes_a_warning_only_for_the_same_digest(keyed):
    first, same, other = (
        keyed.ask.sign(SignBatch("ed25519", "none", (BatchItem(bytes([n]) * 32),))) for n in (1, 1, 2)
    )
    reject(keyed, first)
    store, client = keyed.store("a"), VerifiedRequester("ab" * 32, "inv-17", "")
    warnings = [decided(store, each.intent, client) for each in (same, other)]
    assert [bool(each) for each in warnings] == [True, False]


def test_a_rejected_payment_can_be_sent_again_under_a_new_id(transfers):
    reject(transfers.world, transfers.present(PAYMENT, transfers.create()))
    assert transfers.verdict(transfers.present(PAYMENT, transfers.create(external_id="inv-18"))) == "auto"
    assert transfers.verdict(transfers.present(NEXT_NONCE, transfers.create())) == "ask"


@pytest.mark.paired
def test_signing_the_cancellation_of_a_transfer_lifts_no_veto(transfers):
    world, first = transfers.world, transfers.create()
    reject(world, transfers.present(PAYMENT, first), "ab")
    cancellation = transfers.present(transfers.empty, first, transfers.replace("cancel"))
    world.approve(cancellation, "a", "b")
    assert transfers.sign_by("ab", cancellation)
    assert transfers.verdict(transfers.present(PAYMENT, transfers.create())) == "ask"


@pytest.mark.paired
@pytest.mark.parametrize(("call_off", "verdict"), [(True, "ask"), (False, "auto")])
def test_a_veto_ends_only_when_the_node_has_signed_the_payment_itself(transfers, call_off, verdict):
    world = transfers.world
    reject(world, rejected := client_signed_request(world, FIRST), "ab")
    replacement = replacement_request(world, rejected, call_off=call_off)
    world.approve(replacement, "a", "b")
    assert transfers.sign_by("ab", replacement)
    assert transfers.verdict(client_signed_request(world, FIRST)) == verdict


@pytest.mark.paired
def test_signing_the_payment_after_its_cancellation_ends_the_veto(transfers):
    world, first = transfers.world, transfers.create()
    reject(world, transfers.present(PAYMENT, first), "ab")
    for request in (
        transfers.present(transfers.empty, first, transfers.replace("cancel")),
        transfers.present(PAYMENT, transfers.create()),
    ):
        world.approve(request, "a", "b")
        assert transfers.sign_by("ab", request)
    assert transfers.verdict(transfers.present(PAYMENT, transfers.create())) == "auto"


@pytest.mark.parametrize(
    ("with_id", "days", "verdict"), [(False, 14, "ask"), (False, 16, "auto"), (True, 400, "ask")]
)
def test_a_veto_survives_compaction_and_a_restore(transfers, monkeypatch, with_id, days, verdict):
    world = transfers.world
    rejected = transfers.present(PAYMENT, *[transfers.create()] * with_id)
    reject(world, rejected)
    world.sync("a", "a", "a")
    move_clock(monkeypatch, days * DAY)
    compaction.compact_batch(world.store("a"), world.store("a").now(), keep_days=7)
    assert stored_record(world, rejected).is_compacted
    resume(restore_from(world, "a", back_up(world)))
    assert transfers.verdict(present_later(transfers, PAYMENT, days * DAY)) == verdict


@pytest.mark.released
@pytest.mark.parametrize("after_a_rollback", [False, True])
def test_decisions_of_an_older_release_still_stop_automatic_approval_of_the_same_payment(
    transfers, monkeypatch, after_a_rollback
):
    world = transfers.world
    world.approve(transfers.present(PAYMENT), "a")
    twice = replace(PAYMENT, value=2 * PAYMENT.value)
    reject(world, transfers.present(twice, transfers.create(amount="2", external_id="inv-18")))
    world.store("a").database.execute("DELETE FROM facts")
    if after_a_rollback:
        monkeypatch.setattr(compaction.CompactionSchedule, "run_if_due", Mock(side_effect=StopSignal))
        with pytest.raises(StopSignal):
            world.restart("a").run(pause=print)
    else:
        world.store("a").set_setting(decision_facts._UPGRADED, "")
        world.restart("a")
    assert transfers.verdict(transfers.present(NEXT_NONCE, transfers.create())) == "ask"
    assert (
        transfers.verdict(transfers.present(twice, transfers.create(amount="2", external_id="inv-18")))
        == "ask"
    )


def test_a_veto_covers_other_amounts_recipients_and_request_forms_under_its_id(transfers):
    reject(transfers.world, transfers.present(PAYMENT, transfers.create()))
    for again in (
        transfers.present(replace(PAYMENT, value=PAYMENT.value // 2), transfers.create(amount="0.5")),
        transfers.present(replace(PAYMENT, to=b"\x11" * 20), transfers.create(to="0x" + "11" * 20)),
        client_signed_request(transfers.world, transaction(PAYEE, value=5, nonce=3)),
    ):
        assert transfers.verdict(again) == "ask"
        assert "or others under this" in description_after_sync(transfers.world, again)


@pytest.mark.released
@pytest.mark.parametrize("from_backup", [False, True])
def test_a_veto_that_0_4_0_stored_covers_its_whole_id(transfers, from_backup):
    world, store = transfers.world, transfers.world.store("a")
    reject(world, transfers.present(PAYMENT, transfers.create()))
    [veto] = store.facts.of_kind("vetoed external id")
    requester, vetoed_id = veto.subject.split()[-2:]
    store.database.execute("DELETE FROM facts")
    store.facts.add(replace(veto, subject=f"vetoed id {requester} {'ab' * 32} {vetoed_id}"))
    store.database.execute("DELETE FROM signed_requests")
    store.set_setting("facts_recorded", "1")
    resume(restore_from(world, "a", back_up(world))) if from_backup else world.restart("a")
    half = replace(PAYMENT, value=PAYMENT.value // 2)
    for external_id, verdict in (("inv-17", "ask"), ("inv-18", "auto")):
        call = order_after_restore(transfers, amount="0.5", external_id=external_id)
        assert transfers.verdict(transfers.present(half, call)) == verdict

"""The answer to "Was this already paid or refused?", and when a node's records begin (R30, R35)."""

import json
from dataclasses import replace
from types import SimpleNamespace

import pytest

from signers.checks.payments import payment_memory
from signers.checks.payments.gap_fillers import NonceHistory
from signers.checks.payments.repetition_rules import (
    CLIENT_CLOCK_MS,
    EqualRequest,
    PaymentMemory,
    assess_payment,
    map_slots_by_payment,
)
from signers.store.store import RECORDS_LOST_AT
from signers.store.tables.approved_payments import RECENT_MS
from signers.store.tables.facts import Fact
from signers.store.tables.signed_requests import ExternalIdBinding, SignedRequestRecord
from signers.workflow.requests.approval_view import load_approval_view
from tests.signers.backup_files import resume
from tests.signers.checks import client_requests
from tests.signers.checks.bitcoin_transfers import psbt_batch, transfer_psbt
from tests.signers.checks.client_requests import NEXT_NONCE, PAYMENT, RULE, Transfers, move_clock
from tests.signers.checks.verdict_inputs import CLIENT, SENDER, identify, pay, request, rules
from tests.signers.erasure_steps import lose_and_restore, save_backup
from tests.signers.holder_actions import write_policies
from tests.signers.node_records import description_of, stored_record
from tests.signers.world import ASK_POLICY, DAY, GROUP, now_ms
from tests.wire.builders import EXPECTED, intent
from wire.signing.conflict_keys import conflict_keys

SIGNED_AT = 1_800_000_000_000
ORDER = SignedRequestRecord("own", "", 0, "", CLIENT, "inv-17", "payments", first_signed_at=SIGNED_AT)
TRANSFER = replace(ORDER, transfer_hash="transfer")
PAID, CANCELLED = ExternalIdBinding("payments", "1"), ExternalIdBinding("payments", "1", paid=0)
OTHER = ExternalIdBinding("other payments", "2")
OLDER = "OLDER THAN THIS NODE'S RECORDS"


def veto(digest="other", api_key=""):
    return [Fact("", digest, "2", 0, api_key)]


def assess(asked=None, **memory):
    return assess_payment(asked or pay(1), replace(PaymentMemory(now_ms(), order=ORDER), **memory))


@pytest.mark.parametrize(
    ("memory", "problem"),
    [
        ({}, ""),
        ({"order": None}, "no API client signed"),
        ({"order": replace(ORDER, problem="forged")}, "forged"),
        ({"order": replace(ORDER, first_expired=1)}, "replaces an expired request"),
        ({"order": replace(ORDER, first_expired=1), "binding": PAID}, ""),
        ({"vetoes_of_id": veto()}, "a holder rejected"),
        ({"vetoes_of_id": veto(), "binding": CANCELLED}, "a holder rejected"),
        ({"vetoes_of_id": veto(), "binding": PAID}, ""),
        ({"vetoes_of_id": veto("own")}, ""),
        ({"binding": OTHER}, "different payments or nonces"),
        ({"linked_bindings": [PAID]}, ""),
        ({"linked_bindings": [OTHER]}, "in request 2"),
        ({"linked_bindings": [OTHER], "binding": PAID}, ""),
        ({"order": TRANSFER, "nonces": NonceHistory(has_payment=True)}, ""),
    ],
)
def test_these_records_contradict_an_order(memory, problem):
    result = assess(**memory)
    assert problem in result.requester.problem
    assert result.requester.api_key == ("" if problem else CLIENT)
    is_conflict = bool(problem) and problem not in ("no API client signed", "forged")
    assert [each.partition(":")[0] for each in result.warnings] == ["EXTERNAL ID CONFLICT"] * is_conflict


@pytest.mark.parametrize(
    ("memory", "is_verified"),
    [({}, False), ({"binding": PAID}, True), ({"nonces": NonceHistory()}, True), ({"order": ORDER}, True)],
)
def test_a_cancellation_of_an_unknown_transfer_may_not_use_the_nonce_of_a_payment(memory, is_verified):
    memory = {"order": TRANSFER, "nonces": NonceHistory(has_payment=True)} | memory
    assert bool(assess(pay(1, SENDER, value=0), **memory).requester.api_key) == is_verified


def test_a_bitcoin_cancellation_may_spend_only_the_coins_of_its_own_transfer():
    def spend(**shape):
        return intent("Sign", sign=psbt_batch(EXPECTED[0], transfer_psbt(EXPECTED[0], (0, 1), **shape)))

    def is_verified(asked, **memory):
        return bool(assess(asked, **{"order": TRANSFER} | memory).requester.api_key)

    anchor, added = conflict_keys(cancellation := spend(payments=()))
    assert is_verified(cancellation)
    assert not is_verified(cancellation, signed_coins=[[anchor]])
    assert not is_verified(cancellation, signed_coins=[[added]], binding=PAID)
    assert not is_verified(cancellation, compacted_coins=frozenset([added]), binding=PAID)
    assert is_verified(cancellation, compacted_coins=frozenset([anchor]), binding=PAID)
    assert is_verified(cancellation, signed_coins=[[added], [anchor, added]], binding=PAID)
    assert is_verified(cancellation, signed_coins=[[anchor]], order=ORDER)
    assert is_verified(spend(), signed_coins=[[anchor]])
    assert "payments or coins" in assess(spend(), order=TRANSFER, binding=OTHER).requester.problem
    flags = [assess(spend(), order=each).requester.is_bitcoin_transfer for each in (TRANSFER, ORDER)]
    assert flags == [True, False]


@pytest.mark.parametrize(
    ("memory", "doubt"),
    [
        ({"records_begin": SIGNED_AT + 1}, OLDER),
        ({"records_begin": SIGNED_AT - CLIENT_CLOCK_MS}, OLDER),
        ({"records_begin": SIGNED_AT - CLIENT_CLOCK_MS - 1}, ""),
        ({"records_begin": SIGNED_AT, "binding": PAID}, ""),
        ({"records_begin": SIGNED_AT, "binding": CANCELLED}, OLDER),
        ({"records_begin": SIGNED_AT, "order": None}, ""),
        ({"order": replace(ORDER, first_signed_at=0), "records_begin": pay(1).not_before}, OLDER),
        ({"order": replace(ORDER, first_signed_at=0), "records_begin": pay(1).not_before - DAY}, ""),
        ({"vetoed_payments": veto()}, "REJECTED BEFORE"),
        ({"vetoed_payments": veto(api_key=CLIENT)}, ""),
    ],
)
def test_these_records_leave_an_order_to_the_holder(memory, doubt):
    result = assess(**memory)
    assert (result.doubt.partition(":")[0], result.warnings) == (doubt, (result.doubt,) if doubt else ())


def test_without_an_order_a_veto_is_only_a_warning_and_not_about_the_request_itself():
    result = assess(asked := pay(1), order=None, vetoed_payments=veto())
    assert (result.doubt, len(result.warnings)) == ("", 1)
    assert not assess(asked, order=None, vetoed_payments=veto(asked.digest().hex())).warnings


def test_an_earlier_approval_is_mentioned_once():
    (key,) = map_slots_by_payment(pay(1))
    approved = {key: [Fact("", "other", "2", 0, json.dumps(["", "", ["another nonce"]]))]}
    result = assess(approved_payments=approved, equal_requests=[EqualRequest(pay(2))])
    assert result.doubt.startswith("POSSIBLE DOUBLE PAYMENT")
    assert result.warnings == (result.unintended_repetition,)


def test_the_page_names_no_requester_that_the_rules_do_not_accept(lone, store):
    other_key, asked = "cd" * 32, request(requester=replace(pay(1).requester, api_key=CLIENT))
    store.signed_requests.bind(
        replace(identify(store, asked.intent), requester=other_key, payments_hash="x"), "2"
    )
    for cobo_api in (False, True, False):
        linked = rules(requesters=(CLIENT, other_key), cobo_api=cobo_api).linked_api_keys
        payment_memory.record_linked_keys(store, linked)
        assert bool(payment_memory.examine(store, asked.intent).requester.api_key) != cobo_api


def change_shares(world, change):
    write_policies(world, ASK_POLICY)
    world.run(change)
    for node in world.nodes.values():
        node.signing.pairwise_setup.finish_one()


@pytest.mark.security
@pytest.mark.paired
@pytest.mark.parametrize("successor", "bd", ids=["restored", "joined"])
def test_r35_no_rule_pays_an_order_from_before_its_nodes_records(make_world, monkeypatch, successor):
    world = make_world(*"abcd")
    world.keygen("abc")
    limits = 'per_day = { ETH = "9" }\naction = "auto"\n'
    text = f'version = 7\n{RULE}requesters = ["{client_requests.CLIENT.key}"]\n{limits}'
    transfers, backup = Transfers(world, text), save_backup(world, "b")
    order = transfers.create(target_group_id=GROUP)
    first = transfers.present(PAYMENT, order)
    assert transfers.sign_by("ab", first)
    if successor == "b":
        lose_and_restore(world, "b", backup)
        resume(world.nodes["b"])
    change_shares(world, world.ask.refresh() if successor == "b" else world.ask.reshare("acd"))
    write_policies(world, text)
    again = transfers.present(
        NEXT_NONCE, order, not_before=first.intent.not_before, expires=first.intent.expires
    )
    assert transfers.verdict(again, successor) == "ask"
    # Every quorum of the unchanged group has a node that knows the order, or that asks its holder.
    assert transfers.verdict(again, "c") == ("auto" if successor == "b" else "ask")
    assert OLDER in description_of(world, successor, again)
    page = load_approval_view(world.store(successor), stored_record(world, again, successor))
    assert any(each.text.startswith(OLDER) for each in page.summary.warnings)

    move_clock(monkeypatch, delay := 2 * CLIENT_CLOCK_MS)
    later = transfers.create(age=-delay, target_group_id=GROUP, external_id="inv-18")
    start = now_ms() + delay
    fresh = transfers.present(replace(PAYMENT, nonce=9), later, not_before=start, expires=start + DAY)
    assert transfers.verdict(fresh, successor) == "auto"


def test_an_equal_request_that_cannot_be_paid_is_no_repetition():
    assert assess(equal_requests=[EqualRequest(pay(2), was_signed=False, is_approved=False)]).warnings == ()


def test_equal_requests_are_unintended_if_neither_has_a_verified_requester():
    unverified = SignedRequestRecord("other", "", 0, "forged", external_id="inv-16")
    assert assess(order=None, equal_requests=[EqualRequest(pay(2), order=unverified)]).unintended_repetition


def test_another_id_excuses_an_equal_request_only_if_the_records_do_not_contradict_the_order():
    equal = [EqualRequest(pay(2), order=replace(ORDER, digest="other", external_id="inv-16"))]
    assert not assess(equal_requests=equal).unintended_repetition
    assert assess(equal_requests=equal, binding=OTHER).unintended_repetition


@pytest.mark.parametrize(
    ("api_key", "external_id", "nonce", "excused_by"),
    [
        pytest.param(CLIENT, "inv-16", 2, [CLIENT], id="another id"),
        pytest.param(CLIENT, "inv-17", 2, [""], id="the same id"),
        pytest.param("cd" * 32, "inv-16", 2, [""], id="another client"),
        pytest.param(CLIENT, "inv-17", 1, [], id="the same nonce"),
    ],
)
def test_only_another_id_of_the_same_client_excuses_a_payment_from_a_backup(
    api_key, external_id, nonce, excused_by
):
    ((key, (slots,)),) = map_slots_by_payment(pay(nonce)).items()
    fact = Fact("", "ab", "2", 0, json.dumps([api_key, external_id, sorted(slots)]))
    assert [each.api_key for each in assess(restored_payments={key: [fact]}).repetitions] == excused_by


def test_only_recent_approvals_of_other_requests_from_before_a_restore_are_restored_payments(store):
    now, own = now_ms(), pay(1)
    store.set_setting(RECORDS_LOST_AT, str(now - 5))
    for time, asked in (
        (now - RECENT_MS, pay(2)),
        (now - 5, other := pay(3)),
        (now - 4, pay(4)),
        (now - 5, own),
    ):
        payment_memory.record_approved(store, asked, time)
    (facts,) = payment_memory._load_restored_payments(store, own, now).values()
    assert [each.request_id for each in facts] == [other.request_id]


def test_a_sweep_within_its_gas_is_verified():
    assert assess(order=replace(ORDER, sweep_gas="1")).requester.is_sweep


def test_a_veto_warns_about_a_request_that_no_client_has_signed(store):
    payment_memory.record_vetoed(store, pay(1), now_ms())
    assert payment_memory.examine(store, pay(2), in_full=True).warnings[0].startswith("REJECTED BEFORE")


def test_only_the_psbts_of_an_earlier_request_have_signed_coins(store, monkeypatch):
    def spend(**shape):
        return intent("Sign", sign=psbt_batch(EXPECTED[0], transfer_psbt(EXPECTED[0], (0, 1), **shape)))

    identify(store, cancellation := spend(payments=()), transfer_hash="transfer")
    mixed = SimpleNamespace(decoded_payloads=(*pay(1).decoded_payloads, *spend().decoded_payloads))
    monkeypatch.setattr(store.signed_nonces, "find_conflicting", lambda *_: [SimpleNamespace(intent="")])
    monkeypatch.setattr(payment_memory, "Intent", SimpleNamespace(parse=lambda _: mixed))
    assert "has signed another payment" in payment_memory.examine(store, cancellation).requester.problem

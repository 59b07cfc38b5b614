"""Votes of source and target holders: where each approval counts, and what withdraws it (R13, R14)."""

from datetime import timedelta
from typing import Any

import pytest
from django.utils import timezone
from hypothesis import given, settings
from hypothesis import strategies as st

from foundation.audit.sequencer import current_rows
from tests.tss.consistency import assert_records_agree
from tests.tss.request_helpers import assign_nodes, create_member, replace_holder
from tests.tss.simulation import SimulatedCoordinator, reload_request, submit_decision
from tests.tss.voting.refused_decisions import decision_refusal
from tss import job_queue
from tss.documents import parse_intent
from tss.job_queue import JobKind
from tss.models import Approval, TssRequest
from tss.representation import serialize_request
from vaults.actors import Actor
from vaults.models import Group
from wire.codec.canonical_json import canonical_bytes
from wire.codec.fields import WireError
from wire.intents.intent import intent_digest
from wire.votes.approval import NodeApproval as WireApproval

# The order of the group of Ed25519: adding it to s gives another encoding of the same signature.
_L = 2**252 + 27742317777372353535851937790883648493


@pytest.fixture
def request_(keyed: SimulatedCoordinator) -> TssRequest:
    """Two of Holders A, B, C as source, and Dora and Erin as target holders."""
    target = keyed.new_group(type="SigningGroup", signers=keyed.join("Dora", "Erin"))
    return keyed.request(target, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))


def state(request: TssRequest) -> str:
    return reload_request(request).state


def test_request_needs_the_approval_of_both_the_source_and_the_target_group(
    keyed: SimulatedCoordinator, request_: TssRequest
) -> None:
    (a, b, c), (dora, erin) = keyed.signers, keyed.others
    for signer in (a, dora, erin):
        signer.decide(request_)
        assert state(request_) == "AwaitingApproval"
    votes = serialize_request(reload_request(request_))["approvals"]["votes"]
    assert [(vote["side"], vote["received"], vote["needed"]) for vote in votes] == [
        ("source", 1, 2),
        ("target", 2, 2),
    ]
    c.decide(request_)
    assert state(request_) == "Approved"
    # R21: one more source holder, who can replace another holder in a later attempt.
    b.decide(request_)
    assert state(request_) == "Approved"
    assert serialize_request(reload_request(request_))["approvals"]["votes"][0]["received"] == 3


def test_r21_source_holder_may_approve_while_the_ceremony_runs(
    keyed: SimulatedCoordinator, request_: TssRequest
) -> None:
    (a, b, c), (dora, erin) = keyed.signers, keyed.others
    for signer in (a, c, dora, erin):
        signer.decide(request_)
    keyed.start(reload_request(request_))
    b.decide(request_)
    assert state(request_) == "Running"
    assert_records_agree(request_)


def test_r21_source_holder_may_approve_between_two_attempts(
    keyed: SimulatedCoordinator, request_: TssRequest
) -> None:
    (a, b, c), (dora, erin) = keyed.signers, keyed.others
    for signer in (a, c, dora, erin):
        signer.decide(request_)
    a.abort(keyed.start(reload_request(request_)), 0, code="restarted", message="the node was restarted")
    assert decision_refusal(b, b.decision(request_, "reject")) == "closed"
    TssRequest.objects.update(retryable=False)
    assert decision_refusal(b, b.decision(request_)) == "closed"
    TssRequest.objects.update(retryable=True)
    b.decide(request_)
    assert state(request_) == "Failed"


def test_holder_of_both_groups_votes_once_and_counts_in_both(keyed: SimulatedCoordinator) -> None:
    (dora,) = keyed.join("Dora")
    a, b, _ = keyed.signers
    target = keyed.new_group(type="SigningGroup", signers=[dora, a])
    request = keyed.request(target, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
    for signer in (a, b, dora):
        signer.decide(request)
    assert state(request) == "Approved"


def test_replayed_approval_counts_once(keyed: SimulatedCoordinator, request_: TssRequest) -> None:
    value = keyed.signers[0].decision(request_)
    for _ in range(3):
        submit_decision(node=keyed.signers[0].row, value=value)
    assert reload_request(request_).version == 1
    assert serialize_request(reload_request(request_))["approvals"]["received"] == 1


def test_approval_of_another_request_is_refused_with_an_alarm(
    keyed: SimulatedCoordinator, request_: TssRequest
) -> None:
    target = keyed.new_group(type="SigningGroup", signers=keyed.others)
    other = keyed.request(target, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
    a = keyed.signers[0]
    audited = current_rows().count()
    assert decision_refusal(a, a.decision(request_) | {"digest": other.digest}) == "digest_mismatch"
    (alarm,) = current_rows().order_by("sequence")[audited:]
    assert (alarm.act, alarm.subject) == ("alarm", f"tss_request:{other.id}")
    assert request_.id in alarm.detail
    assert not Approval.objects.filter(request__in=[request_, other]).exists()


def test_second_approval_of_a_holder_is_refused(keyed: SimulatedCoordinator, request_: TssRequest) -> None:
    a = keyed.signers[0]
    a.decide(request_)
    assert (
        decision_refusal(a, a.decision(request_, time=a.decision(request_)["time"] + 1)) == "already_decided"
    )
    assert serialize_request(reload_request(request_))["approvals"]["received"] == 1


@pytest.mark.parametrize("decision", ["approve", "reject", "withdraw"])
def test_decision_after_the_expiry_is_refused(
    keyed: SimulatedCoordinator, request_: TssRequest, decision: str
) -> None:
    keyed.signers[0].decide(request_)
    TssRequest.objects.filter(pk=request_.pk).update(expires_at=timezone.now() - timedelta(milliseconds=1))
    late = keyed.signers[1].decision(request_, decision)
    assert decision_refusal(keyed.signers[1], late, unchanged=[Approval]) == "closed"
    assert state(request_) == "Expired"


def test_decision_shortly_before_the_expiry_counts(keyed: SimulatedCoordinator, request_: TssRequest) -> None:
    TssRequest.objects.filter(pk=request_.pk).update(expires_at=timezone.now() + timedelta(seconds=30))
    keyed.signers[0].decide(request_)
    assert serialize_request(reload_request(request_))["approvals"]["received"] == 1


def test_decisions_of_outsiders_and_replaced_holders_are_refused(
    keyed: SimulatedCoordinator, request_: TssRequest, recovery_group: Group
) -> None:
    """A stranger, a member of another group, a former member, who is only told, and the requester."""
    (stranger,) = keyed.join("Stranger")
    other_group = next(signer for signer in keyed.others if signer.name == "Frida")
    for signer in (stranger, other_group):
        assert decision_refusal(signer, signer.decision(request_)) == "unknown_digest"
    # A former member: Holder B, whose place goes to the stranger; of the Recovery itself it is told.
    former = keyed.signers[1]
    replace_holder(keyed, former, stranger)
    recovery = keyed.request(type="Recovery", source_group_id=str(recovery_group.id))
    assert decision_refusal(former, former.decision(recovery)) == "no_vote"
    keyed.finish(keyed.start(keyed.approve(recovery)))
    refresh = keyed.request(type="Refresh")
    assert decision_refusal(former, former.decision(refresh)) == "unknown_digest"


def test_r14_requesters_own_source_holder_can_reject_but_not_approve(keyed: SimulatedCoordinator) -> None:
    a, b, c = keyed.signers
    alice = create_member(keyed, "alice")
    assign_nodes(alice, a)
    target = keyed.new_group(type="SigningGroup", signers=keyed.join("Dora", "Erin"))
    request = keyed.request(
        target,
        actor=Actor.of_member(alice),
        type="KeyGenFromKeyGroup",
        source_group_id=str(keyed.group.id),
    )
    assert decision_refusal(a, a.decision(request)) == "own_request"
    for signer in (*keyed.others, b):
        signer.decide(request)
    assert state(request) == "AwaitingApproval"
    c.decide(request)
    assert state(request) == "Approved"
    # To stop it nobody else is needed.
    a.decide(request, "reject")
    assert state(request) == "Rejected"


def test_r14_requesters_own_vote_counts_for_its_own_holder(keyed: SimulatedCoordinator) -> None:
    alice = create_member(keyed, "alice")
    assign_nodes(alice, keyed.signers[0])
    request = keyed.approved(type="Refresh", actor=Actor.of_member(alice))
    assert request.state == "Approved"


def test_rejection_ends_the_request_although_the_votes_could_be_won(
    keyed: SimulatedCoordinator, request_: TssRequest
) -> None:
    keyed.signers[0].decide(request_, "reject", reason="not on a Sunday")
    stored = reload_request(request_)
    assert (stored.state, stored.state_reason) == ("Rejected", "rejected by Holder A: not on a Sunday")


# Withdrawals


def test_withdrawal_takes_an_approval_back(keyed: SimulatedCoordinator, request_: TssRequest) -> None:
    a, b, c = keyed.signers
    a.decide(request_)
    a.decide(request_, "withdraw", reason="wrong key")
    stored = reload_request(request_)
    assert stored.state == "AwaitingApproval"
    assert serialize_request(stored)["approvals"]["received"] == 0
    # R13: for this digest it binds for ever.
    assert decision_refusal(a, a.decision(request_)) == "already_decided"
    for signer in (b, c, *keyed.others):
        signer.decide(request_)
    assert state(request_) == "Approved"
    assert_records_agree(request_)


def test_withdrawal_returns_an_approved_request_to_awaiting_approval(
    keyed: SimulatedCoordinator, request_: TssRequest
) -> None:
    a, b, c = keyed.signers
    for signer in (a, b, *keyed.others):
        signer.decide(request_)
    assert state(request_) == "Approved"
    b.decide(request_, "withdraw", reason="in doubt")
    stored = reload_request(request_)
    assert (stored.state, stored.state_reason) == (
        "AwaitingApproval",
        "approval withdrawn by Holder B: in doubt",
    )
    assert job_queue.count_open_jobs() == 0
    c.decide(request_)
    assert state(request_) == "Approved"
    assert job_queue.list_due_jobs() == [(JobKind.START_CEREMONY, request_.id)]
    assert_records_agree(request_)


def test_withdrawal_of_a_surplus_approval_leaves_the_request_approved(
    keyed: SimulatedCoordinator, request_: TssRequest
) -> None:
    for signer in (*keyed.signers, *keyed.others):
        signer.decide(request_)
    keyed.signers[2].decide(request_, "withdraw")
    assert state(request_) == "Approved"


def test_withdrawal_that_leaves_too_few_voters_makes_the_request_unsatisfiable(
    keyed: SimulatedCoordinator, request_: TssRequest
) -> None:
    a, b, _ = keyed.signers
    a.decide(request_, "withdraw")
    assert state(request_) == "AwaitingApproval"
    b.decide(request_, "withdraw", reason="me neither")
    stored = reload_request(request_)
    assert stored.state == "Unsatisfiable"
    assert stored.state_reason.startswith(
        "approval withdrawn by Holder B: me neither; "
        "the request needs the approval of 2 of 3 holders of the source group"
    )


def test_withdrawal_by_a_target_holder_makes_the_request_unsatisfiable(
    keyed: SimulatedCoordinator, request_: TssRequest
) -> None:
    for signer in (*keyed.others, *keyed.signers[:2]):
        signer.decide(request_)
    keyed.others[0].decide(request_, "withdraw")
    assert state(request_) == "Unsatisfiable"
    assert job_queue.count_open_jobs() == 0


def test_withdrawal_or_rejection_after_the_start_is_refused(
    keyed: SimulatedCoordinator, request_: TssRequest
) -> None:
    for signer in (*keyed.others, *keyed.signers[:2]):
        signer.decide(request_)
    keyed.start(reload_request(request_))
    for decision in ("withdraw", "reject"):
        signer = keyed.signers[0] if decision == "withdraw" else keyed.signers[2]
        assert decision_refusal(signer, signer.decision(request_, decision)) == "closed"
    assert state(request_) == "Running"


def test_replayed_withdrawal_is_recorded_once(keyed: SimulatedCoordinator, request_: TssRequest) -> None:
    a = keyed.signers[0]
    a.decide(request_)
    value = a.decision(request_, "withdraw")
    for _ in range(2):
        submit_decision(node=a.row, value=value)
    assert reload_request(request_).version == 2


# Signatures


@settings(max_examples=60)
@given(data=st.data())
def test_any_change_of_the_intent_changes_the_digest_and_invalidates_approvals(
    keyed: SimulatedCoordinator, request_: TssRequest, data: st.DataObject
) -> None:
    """An approval is of one digest: what it covers, threshold, roster, expiry and all, cannot be changed."""
    document = parse_intent(request_.intent).to_json()
    paths = sorted(_leaves(document), key=str)
    path = data.draw(st.sampled_from(paths))
    _change(document, path)
    digest = intent_digest(canonical_bytes(document))
    assert digest.hex() != request_.digest
    value = keyed.signers[0].decision(request_)
    moved = WireApproval.from_json(value | {"digest": digest.hex()})
    assert not moved.verify(bytes(keyed.signers[0].signing.verify_key))


def _leaves(value: Any, path: tuple[Any, ...] = ()) -> list[tuple[Any, ...]]:
    if isinstance(value, dict):
        return [leaf for key, item in value.items() for leaf in _leaves(item, (*path, key))]
    if isinstance(value, list):
        return [leaf for key, item in enumerate(value) for leaf in _leaves(item, (*path, key))] or [path]
    return [path]


def _change(document: Any, path: tuple[Any, ...]) -> None:
    for key in path[:-1]:
        document = document[key]
    old = document[path[-1]]
    match old:
        case bool():
            new: Any = not old
        case int():
            new = old + 1
        case str():
            new = old + "0"
        case _:
            new = ["changed"]
    document[path[-1]] = new


@pytest.mark.parametrize("part", ["s + L", "small-order R", "flipped bit"])
def test_altered_or_noncanonical_signature_is_refused(
    keyed: SimulatedCoordinator, request_: TssRequest, part: str
) -> None:
    a = keyed.signers[0]
    value = a.decision(request_)
    signature = bytes.fromhex(value["signature"])
    point, scalar = signature[:32], int.from_bytes(signature[32:], "little")
    forged = {
        "s + L": point + (scalar + _L).to_bytes(32, "little"),
        "small-order R": bytes([1]) + bytes(31) + signature[32:],
        "flipped bit": bytes([signature[0] ^ 1]) + signature[1:],
    }[part]
    assert decision_refusal(a, value | {"signature": forged.hex()}) == "bad_signature"
    with pytest.raises(WireError, match="lower-case hex"):
        submit_decision(node=a.row, value=value | {"signature": value["signature"].upper()})


def test_second_valid_signature_is_not_counted_again(
    keyed: SimulatedCoordinator, request_: TssRequest
) -> None:
    """A holder can sign one decision in many valid ways; it stays one vote."""
    a = keyed.signers[0]
    a.decide(request_)
    again = a.decision(request_, reason="once more")
    assert decision_refusal(a, again) == "already_decided"
    assert serialize_request(reload_request(request_))["approvals"]["votes"][0]["received"] == 1


def test_a_node_that_is_being_replaced_can_still_withdraw_its_approval(keyed: SimulatedCoordinator) -> None:
    old, request = keyed.signers[0], keyed.request(type="PolicyChange", policy={"erase_grace": 5})
    old.decide(request)
    replace_holder(keyed, old, *keyed.join("Gina"))
    old.decide(request, "withdraw")
    assert request.approvals.get().decision == "withdraw"

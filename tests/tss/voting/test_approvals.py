"""Holders' signed decisions: whose signature counts, over which digest, until when, and only once."""

from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest
from django.utils import timezone

from foundation.audit.sequencer import current_rows
from foundation.events.models import OutboxEvent
from tests.tss.simulation import (
    SimulatedCoordinator,
    SimulatedSigner,
    earlier_release,
    reload_request,
    submit_decision,
)
from tests.tss.voting.refused_decisions import decision_refusal
from tss import job_queue
from tss.errors import ItemRefused
from tss.job_queue import JobKind
from tss.models import Approval, Refusal, RequestEvent, TssRequest
from tss.representation import milliseconds, serialize_request
from tss.voting import apply_decision, node_decisions
from wire.codec.fields import WireError
from wire.intents.intent import Intent
from wire.node_api.node_request_signature import MAX_SKEW_MS


@pytest.mark.core
def test_every_holder_must_approve(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    for position, signer in enumerate(coordinator.signers, start=1):
        assert reload_request(request).state == "AwaitingApproval"
        signer.decide(request)
        assert serialize_request(reload_request(request))["approvals"]["received"] == position
    assert reload_request(request).state == "Approved"
    assert OutboxEvent.objects.filter(type="quorate.approval.approved").count() == len(coordinator.signers)
    assert job_queue.list_due_jobs() == [(JobKind.START_CEREMONY, request.id)]
    assert serialize_request(reload_request(request))["approvals"]["by"] == sorted(
        signer.node_id for signer in coordinator.signers
    )


def test_repeating_the_same_decision_changes_nothing(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    coordinator.signers[0].decide(request)
    version = reload_request(request).version
    coordinator.signers[0].decide(request)
    assert reload_request(request).version == version
    assert Approval.objects.count() == 1


def test_repeating_the_last_approval_leaves_the_request_approved(coordinator: SimulatedCoordinator) -> None:
    """A node that did not receive the response submits the last approval again."""
    request = coordinator.approved()
    coordinator.signers[2].decide(request)
    assert reload_request(request).state == "Approved"


@pytest.mark.core
def test_a_second_decision_is_refused_unless_it_is_stronger(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    alice = coordinator.signers[0]
    alice.decide(request)
    later = alice.decision(request, time=milliseconds(request.created_at) + 2)
    assert decision_refusal(alice, later) == "already_decided"
    alice.decide(request, "reject")
    assert reload_request(request).state == "Rejected"
    assert decision_refusal(alice, alice.decision(request, "withdraw")) == "already_decided"


def test_an_approval_and_its_withdrawal_in_one_submission_leave_only_the_withdrawal(
    coordinator: SimulatedCoordinator,
) -> None:
    """A node that was offline submits both decisions at once."""
    request, alice = coordinator.request(), coordinator.signers[0]
    values = [alice.decision(request), alice.decision(request, "withdraw")]
    assert node_decisions.accept_decisions([(alice.row, value) for value in values]) == {}
    assert [row.decision for row in Approval.objects.all()] == ["withdraw"]
    alice.decide(request, "withdraw")
    assert serialize_request(reload_request(request))["approvals"]["received"] == 0


def test_one_rejection_ends_the_request(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    coordinator.signers[0].decide(request)
    # By a clock that is a little slow.
    time = milliseconds(request.created_at) - 60_000
    coordinator.signers[1].decide(request, "reject", reason="not today", time=time)
    stored = reload_request(request)
    assert (stored.state, stored.state_reason) == ("Rejected", "rejected by Holder B: not today")
    assert decision_refusal(coordinator.signers[2], coordinator.signers[2].decision(request)) == "closed"
    assert job_queue.count_open_jobs() == 0


def test_r9_forged_signature_is_refused_and_audited(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    alice, mallory = coordinator.signers[0], SimulatedSigner("Mallory")
    forged = mallory.decision(request, node_id=alice.node_id)
    audited = current_rows().count()
    assert decision_refusal(alice, forged) == "bad_signature"
    assert current_rows().count() == audited + 1
    assert current_rows().order_by("-sequence")[0].act == "denied"


@pytest.mark.parametrize("field", ["digest", "decision", "time", "reason"])
def test_r9_signature_covers_every_field(coordinator: SimulatedCoordinator, field: str) -> None:
    request, other = coordinator.request(), coordinator.request(coordinator.new_group())
    alice = coordinator.signers[0]
    value = alice.decision(request)
    changed: dict[str, Any] = {
        "digest": other.digest,
        "decision": "reject",
        "time": value["time"] + 1,
        "reason": "changed",
    }
    with pytest.raises(ItemRefused) as caught:
        submit_decision(node=alice.row, value=value | {field: changed[field]})
    assert caught.value.code == ("digest_mismatch" if field == "digest" else "bad_signature")
    assert not Approval.objects.exists()


def test_decision_signed_with_a_key_swapped_into_the_node_row_is_refused(
    coordinator: SimulatedCoordinator,
) -> None:
    """The key is the manifest's; the node row says something else."""
    request = coordinator.request()
    alice, mallory = coordinator.signers[0], SimulatedSigner("Mallory")
    row = alice.row
    row.signing_key = bytes(mallory.signing.verify_key).hex()
    row.holder_card = mallory.card.to_json()
    row.save()
    assert decision_refusal(alice, mallory.decision(request, node_id=alice.node_id)) == "bad_signature"


def test_decision_of_another_holder_is_refused(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    assert (
        decision_refusal(coordinator.signers[0], coordinator.signers[1].decision(request)) == "foreign_node"
    )


def test_decision_of_a_node_outside_the_group_is_refused_as_an_unknown_digest(
    coordinator: SimulatedCoordinator,
) -> None:
    request = coordinator.request()
    outsider = SimulatedSigner("Outsider")
    outsider.enrol(coordinator.organisation)
    assert decision_refusal(outsider, outsider.decision(request)) == "unknown_digest"
    assert decision_refusal(outsider, outsider.decision(request, digest=bytes(32))) == "unknown_digest"


def test_wrong_digest_is_refused(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    alice = coordinator.signers[0]
    assert decision_refusal(alice, alice.decision(request, digest=bytes(32))) == "unknown_digest"


def test_approval_after_expiry_expires_the_request(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    TssRequest.objects.update(expires_at=timezone.now() - timedelta(seconds=1))
    with pytest.raises(ItemRefused) as caught:
        coordinator.signers[0].decide(request)
    assert caught.value.code == "closed"
    assert reload_request(request).state == "Expired"
    assert not Approval.objects.exists()


@pytest.mark.parametrize("shift", [-200_000, 200_000], ids=["before the request", "in the future"])
def test_decision_dated_before_the_request_or_in_the_future_is_refused(
    coordinator: SimulatedCoordinator, shift: int
) -> None:
    request = coordinator.request()
    alice = coordinator.signers[0]
    time = milliseconds(request.created_at) + shift
    assert decision_refusal(alice, alice.decision(request, time=time)) == "bad_time"


@pytest.mark.parametrize("shift", [-60_000, 60_000], ids=["slow", "fast"])
def test_decision_with_one_minute_of_clock_skew_is_accepted(
    coordinator: SimulatedCoordinator, shift: int
) -> None:
    with earlier_release():
        request = coordinator.request()
    alice = coordinator.signers[0]
    value = alice.decision(request, time=milliseconds(request.created_at) + shift)
    submit_decision(node=alice.row, value=value)
    assert Approval.objects.filter(request=request).count() == 1


@pytest.mark.parametrize(
    ("change", "field"),
    [
        (lambda value: value.pop("signature"), "decision.signature"),
        (lambda value: value.update(extra=1), "decision.extra"),
        (lambda value: value.update(decision="maybe"), "decision.decision"),
        (lambda value: value.update(time="now"), "decision.time"),
        (lambda value: value.update(v=2), "decision.v"),
        (lambda value: value.update(digest="00"), "decision.digest"),
    ],
)
def test_malformed_decision_names_the_field(
    coordinator: SimulatedCoordinator, change: Callable[[dict[str, Any]], object], field: str
) -> None:
    value = coordinator.signers[0].decision(coordinator.request())
    change(value)
    with pytest.raises(WireError) as caught:
        submit_decision(node=coordinator.signers[0].row, value=value)
    assert caught.value.field == field


def submit_refusal(signer: SimulatedSigner, request: TssRequest, message: str = "no rule allows it") -> None:
    value = {"digest": request.digest, "code": "no_rule", "message": message}
    node_decisions.accept_refusal(node=signer.row, value=value)


def test_refusal_of_a_waiting_request_is_recorded_once_and_leaves_it_open(
    coordinator: SimulatedCoordinator,
) -> None:
    request = coordinator.request()
    submit_refusal(coordinator.signers[0], request)
    submit_refusal(coordinator.signers[0], request)
    assert Refusal.objects.get().message == "no rule allows it"
    assert RequestEvent.objects.filter(kind="refused").count() == 1
    coordinator.signers[0].decide(request)
    assert reload_request(request).state == "AwaitingApproval"


def test_changing_refusals_do_not_fill_the_log(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    alice = coordinator.signers[0]
    audited = current_rows().count()
    for number in range(30):
        node_decisions.accept_refusal(
            node=alice.row, value={"digest": request.digest, "code": f"reason_{number}", "message": "no"}
        )
    assert current_rows().count() == audited + 20
    # Denials of one node are rationed as well.
    mallory = SimulatedSigner("Mallory")
    for _ in range(3):
        assert decision_refusal(alice, mallory.decision(request, node_id=alice.node_id)) == "bad_signature"
    assert current_rows().count() == audited + 21


def test_refusal_ends_a_ceremony_and_names_the_node(coordinator: SimulatedCoordinator) -> None:
    ceremony = coordinator.started()
    submit_refusal(coordinator.signers[1], ceremony.request, "its clock is behind")
    stored = reload_request(ceremony.request)
    assert (stored.state, stored.failed_node_ids) == ("Failed", [coordinator.signers[1].node_id])
    assert stored.state_reason == "Holder B's node refused to take part: its clock is behind (no_rule)"


def test_refusal_after_the_end_is_ignored(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    coordinator.signers[0].decide(request, "reject")
    submit_refusal(coordinator.signers[1], request)
    assert not Refusal.objects.exists()


def test_an_approval_at_the_moment_of_expiry_is_refused(
    coordinator: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    request, alice, now = coordinator.request(), coordinator.signers[0], timezone.now()
    TssRequest.objects.update(expires_at=now)
    monkeypatch.setattr(timezone, "now", lambda: now)
    # The deadline can also pass during a submission, while the request's state is still open.
    with pytest.raises(ItemRefused, match="has expired"):
        apply_decision._check_open(reload_request(request), "approve")
    with pytest.raises(ItemRefused, match="state: Expired"):
        alice.decide(request)
    assert not Approval.objects.exists()


def test_a_decision_may_be_dated_wrongly_by_exactly_the_allowed_skew(
    coordinator: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    request, now = coordinator.request(), timezone.now()
    monkeypatch.setattr(timezone, "now", lambda: now)
    earliest = Intent.parse(request.intent.encode()).not_before - MAX_SKEW_MS
    alice, bob = coordinator.signers[:2]
    submit_decision(node=alice.row, value=alice.decision(request, time=milliseconds(now) + MAX_SKEW_MS))
    submit_decision(node=bob.row, value=bob.decision(request, "reject", time=earliest))
    assert Approval.objects.count() == 2

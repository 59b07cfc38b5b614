"""POST /node/v1/items: any web process takes any item, and the rows alone decide its effect."""

import contextlib
import json
from collections.abc import Callable, Iterator
from itertools import count
from typing import Any

import pytest
from django.db import OperationalError, connection
from django.utils import timezone

from foundation.runtime import pubsub
from tests.tss.consistency import assert_records_agree
from tests.tss.node_api_client import base64
from tests.tss.sign_requests import sign_params, start_signing
from tests.tss.simulation import (
    SYSTEM,
    SimulatedCoordinator,
    SimulatedSigner,
    drive_ceremony,
    reload_request,
    submit_envelope,
)
from tests.tss.submitting import SigningTranscript, submit_items, vote
from tss import services
from tss.ceremonies import signatures, supervisor
from tss.models import Approval, Ceremony, Message, SigningResult, TssRequest
from tss.requests import locking
from tss.voting import apply_decision, node_decisions
from vaults.errors import ErrorCode, ServiceError
from vaults.models import Group, Node
from wire.ceremonies.abort import Abort
from wire.ceremonies.envelope import ABORT
from wire.codec.fields import WireError

pytestmark = [pytest.mark.embedded, pytest.mark.django_db(transaction=True)]


@pytest.mark.paired
@pytest.mark.parametrize("scheme", ["bip340", "ecdsa"])
def test_signing_completes_through_submitted_items_alone(keyed: SimulatedCoordinator, scheme: str) -> None:
    request = keyed.request(**sign_params(scheme))
    assert [vote(each, request) for each in keyed.signers] == [[], [], []]
    ceremony = request.ceremonies.get()
    said = SigningTranscript.of(ceremony, keyed.participants(ceremony)).in_order
    assert not any(submit_items(signer, messages=[envelope]) for signer, envelope in said)
    assert len(signatures.serialize_signatures(reload_request(request))) == 3
    assert_records_agree(request)


@contextlib.contextmanager
def before_the_lock(change: Callable[[], object]) -> Iterator[None]:
    """Make a change after the next vote has read its request and before it locks the row."""

    def cast_all(votes):
        patch.undo()
        change()
        return apply_decision.count_decisions(votes)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(node_decisions, "count_decisions", cast_all)
        yield


def test_an_approval_that_another_process_took_is_counted(keyed: SimulatedCoordinator) -> None:
    request, (alice, bob, _) = keyed.request(**sign_params()), keyed.signers
    with before_the_lock(lambda: alice.decide(request)):
        assert vote(bob, request) == []
    assert reload_request(request).state == "Running"
    assert_records_agree(request)


def test_requests_that_are_read_anew_together_get_their_own_approvals(keyed: SimulatedCoordinator) -> None:
    first, second = (keyed.request(**sign_params()) for _ in range(2))
    alice, bob, _ = keyed.signers
    with before_the_lock(lambda: (alice.decide(first), bob.decide(second))):
        assert submit_items(bob, [bob.decision(first), bob.decision(second, "withdraw")]) == []
    assert (reload_request(first).state, reload_request(second).state) == ("Running", "AwaitingApproval")
    assert set(first.approvals.values_list("decision", flat=True)) == {"approve"}
    assert_records_agree(first)


def test_a_step_on_a_deleted_request_raises_does_not_exist() -> None:
    with pytest.raises(TssRequest.DoesNotExist):
        locking.retry_on_conflict("0" * 32, print)


def test_an_approval_is_refused_if_another_process_just_cancelled_the_request(
    keyed: SimulatedCoordinator,
) -> None:
    request, (alice, bob, _) = keyed.request(**sign_params()), keyed.signers
    vote(alice, request)
    with before_the_lock(lambda: services.cancel_request(actor=keyed.actor, request=request)):
        assert vote(bob, request) == ["closed"]
    assert (reload_request(request).state, Approval.objects.filter(request=request).count()) == (
        "Cancelled",
        1,
    )


def test_a_cached_request_is_reloaded_if_a_restore_reused_its_version(keyed: SimulatedCoordinator) -> None:
    """As after a restore."""
    request, (alice, bob, _) = keyed.request(**sign_params()), keyed.signers
    vote(alice, request)

    def restore() -> None:
        request.approvals.all().delete()
        TssRequest.objects.filter(pk=request.pk).update(updated_at=timezone.now())

    with before_the_lock(restore):
        assert vote(bob, request) == []
    assert reload_request(request).state == "AwaitingApproval"


def test_a_group_that_was_retired_meanwhile_signs_nothing(keyed: SimulatedCoordinator) -> None:
    request, (alice, bob, _) = keyed.request(**sign_params()), keyed.signers
    vote(alice, request)
    with before_the_lock(lambda: Group.objects.filter(pk=keyed.group.pk).update(retired_at=timezone.now())):
        vote(bob, request)
    assert reload_request(request).state == "Unsatisfiable"


def test_a_withdrawal_replaces_an_approval(keyed: SimulatedCoordinator) -> None:
    request, (alice, bob, _) = keyed.request(**sign_params()), keyed.signers
    vote(alice, request)
    assert vote(alice, request, "withdraw") == []
    assert request.approvals.get().decision == request.approvals.get().signed["decision"] == "withdraw"
    vote(bob, request)
    assert reload_request(request).state == "AwaitingApproval"


def test_an_approval_that_was_refused_is_not_kept(
    keyed: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    def corrupted(*_: object) -> None:
        raise WireError("policy", "is corrupted")

    request, alice = keyed.request(**sign_params()), keyed.signers[0]
    with monkeypatch.context() as patch:
        patch.setattr(apply_decision, "_approve", corrupted)
        assert vote(alice, request) == ["malformed"]
    assert vote(alice, request) == []
    assert request.approvals.count() == 1


def test_a_complete_round_is_pushed_to_the_participants(
    keyed: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    ceremony, rounds = start_signing(keyed)
    events: list[dict[str, str]] = []
    monkeypatch.setattr(pubsub, "publish", events.append)
    assert not any(submit_items(signer, messages=[envelope]) for signer, envelope in rounds.in_order)
    assert reload_request(ceremony.request).state == "Succeeded"
    for (signer, _), (_, of_other) in zip(rounds.said[0], reversed(rounds.said[0]), strict=True):
        told = [json.loads(each[signer.node_id]) for each in events if each.get(signer.node_id)]
        [round] = [each["messages"][0] for each in told if "messages" in each]
        assert round["envelopes"] == [base64(of_other)]


def test_nodes_fetch_a_round_that_is_too_large_to_push(
    keyed: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    ceremony, rounds = start_signing(keyed)
    events: list[dict[str, str]] = []
    monkeypatch.setattr(pubsub, "publish", events.append)
    monkeypatch.setattr("tss.ceremonies.rounds.MAX_PUSHED_ROUND_BYTES", 0)
    assert not any(submit_items(signer, messages=[envelope]) for signer, envelope in rounds.in_order)
    assert dict.fromkeys(ceremony.dealers, "") in events
    assert reload_request(ceremony.request).state == "Succeeded"


def test_a_message_is_refused_after_another_process_failed_the_ceremony(keyed: SimulatedCoordinator) -> None:
    ceremony, rounds = start_signing(keyed)
    supervisor.fail_ceremony(
        Ceremony.objects.get(pk=ceremony.pk), actor=SYSTEM, reason="over", blamed=[], final=True
    )
    signer, envelope = rounds.in_order[0]
    assert submit_items(signer, messages=[envelope]) == ["closed"]
    assert not ceremony.messages.exists()


def test_an_abort_is_ignored_after_another_process_stored_the_last_message(
    keyed: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    ceremony, rounds = start_signing(keyed)
    *first, (last, envelope) = rounds.in_order
    assert not any(submit_items(signer, messages=[each]) for signer, each in first)
    with monkeypatch.context() as killed:
        killed.setattr(supervisor, "conclude_signings", lambda _: {})
        submit_envelope(node=last.row, data=envelope)
    leaving = last.envelope(ceremony, 1, Abort("deadline", "late").encode(), type=ABORT)
    assert submit_items(last, messages=[leaving]) == []
    drive_ceremony(ceremony)
    assert reload_request(ceremony.request).state == "Succeeded"


def test_r22_a_second_message_for_a_slot_is_evidence_even_if_another_process_stored_the_first(
    keyed: SimulatedCoordinator,
) -> None:
    ceremony, rounds = start_signing(keyed)
    signer, envelope = rounds.in_order[0]
    submit_envelope(node=signer.row, data=envelope)
    assert submit_items(signer, messages=[signer.envelope(ceremony, 0, b"another")]) == ["equivocation"]
    assert ceremony.evidence.count() == 1


def test_a_message_for_a_deleted_ceremony_is_refused(keyed: SimulatedCoordinator) -> None:
    ceremony, rounds = start_signing(keyed)
    signer, envelope = rounds.in_order[0]
    ceremony.delete()
    assert submit_items(signer, messages=[envelope]) == ["unknown_session"]


def test_items_from_a_node_that_is_no_longer_enrolled_are_refused(keyed: SimulatedCoordinator) -> None:
    request, [stranger] = keyed.request(**sign_params()), keyed.join("Dora")
    assert vote(stranger, request) == ["unknown_digest"]
    with connection.constraint_checks_disabled(), connection.cursor() as cursor:
        cursor.execute("UPDATE vaults_enrolmentcode SET node_id = NULL")
    Node.objects.filter(pk=stranger.node_id).delete()
    with pytest.raises(ServiceError) as refusal:
        vote(stranger, request)
    assert refusal.value.code is ErrorCode.KEY_UNKNOWN


def test_signing_succeeds_by_resubmission_after_a_failure_at_any_sql_statement(
    keyed: SimulatedCoordinator,
) -> None:
    """The node then submits the same item again."""

    def until_taken(signer: SimulatedSigner, **items: Any) -> int:
        for statement in count(1):
            numbers = count(1)

            def failing(
                execute: Callable[..., Any], *rest: Any, at: int = statement, n: Any = numbers
            ) -> Any:
                if next(n) == at:
                    raise OperationalError("gone")
                return execute(*rest)

            with contextlib.suppress(OperationalError), connection.execute_wrapper(failing):
                assert submit_items(signer, **items) == []
                return statement - 1
        raise AssertionError

    request = keyed.request(**sign_params())
    failures = sum(until_taken(each, decisions=[each.decision(request)]) for each in keyed.signers[:2])
    keyed.start_job(request)
    ceremony = request.ceremonies.get()
    said = SigningTranscript.of(ceremony, keyed.participants(ceremony)).in_order
    failures += sum(until_taken(signer, messages=[envelope]) for signer, envelope in said)
    drive_ceremony(ceremony)
    assert failures > 10
    assert reload_request(request).state == "Succeeded"
    assert (request.approvals.count(), SigningResult.objects.filter(request=request).count()) == (2, 1)
    assert Message.objects.filter(ceremony=ceremony).count() == len(said)
    assert_records_agree(request)

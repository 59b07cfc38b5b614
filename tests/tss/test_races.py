"""Concurrent decisions on real connections: exactly one wins, and nothing counts twice.

Each race runs with many random interleavings (tests/tss/racing.py).
"""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from functools import partial
from typing import Any

import pytest
from django.db import connection, transaction
from django.utils import timezone

from foundation.audit import services as audit
from foundation.runtime import jobs
from tests.tss.consistency import assert_records_agree
from tests.tss.racing import FEWER_ROUNDS, ROUNDS, racers
from tests.tss.sign_requests import sign_params
from tests.tss.simulation import (
    SimulatedCoordinator,
    SimulatedSigner,
    drive_ceremony,
    reload_request,
    submit_envelope,
)
from tests.tss.submitting import SigningTranscript, submit_items, vote
from tss import job_queue, services
from tss.ceremonies import driver, startup, supervisor
from tss.errors import ItemRefused
from tss.job_queue import JobKind
from tss.models import (
    Approval,
    Ceremony,
    CeremonyState,
    Evidence,
    Message,
    RequestEvent,
    ShareSet,
    TssRequest,
)
from tss.services import scheduled_refresh
from vaults import services as vaults
from vaults.errors import ServiceError
from vaults.models import Group, RowCount

pytestmark = [pytest.mark.embedded, pytest.mark.django_db(transaction=True)]
rounds_of = pytest.mark.parametrize("rounds", ROUNDS)
fewer_rounds = pytest.mark.parametrize("rounds", FEWER_ROUNDS)


def worker_call(request: TssRequest) -> Callable[[], bool]:
    """Return the call of a worker that was notified of the request, which may not be approved yet."""
    return lambda: driver.run_due_step(JobKind.START_CEREMONY, request.id)


def cancel_call(coordinator: SimulatedCoordinator, request: TssRequest) -> Callable[[], TssRequest]:
    return lambda: services.cancel_request(actor=coordinator.actor, request=request)


def decision_call(
    signer: SimulatedSigner, request: TssRequest, decision: str = "approve"
) -> Callable[[], None]:
    return lambda: signer.decide(request, decision)


def all_but_last(coordinator: SimulatedCoordinator) -> tuple[TssRequest, SimulatedSigner]:
    """Return a request that lacks one approval, and the signer who can give it."""
    request = coordinator.request()
    *first, last = coordinator.signers
    for signer in first:
        signer.decide(request)
    return request, last


def consistent_state(request: TssRequest, *allowed: str) -> str:
    """Return the state, asserting that a running request has a ceremony and an approved one a job."""
    state = reload_request(request).state
    assert state in allowed
    assert Ceremony.objects.filter(request=request, state=CeremonyState.OPEN).count() == (state == "Running")
    jobs.release_all_leases()
    assert ((JobKind.START_CEREMONY, request.id) in job_queue.list_due_jobs()) == (state == "Approved")
    assert_records_agree(request, chain=False)
    return state


def clear(coordinator: SimulatedCoordinator, request: TssRequest) -> None:
    """Free the group and the vault for the next round."""
    ceremony = Ceremony.objects.filter(request=request, state=CeremonyState.OPEN).first()
    if ceremony is not None:
        supervisor.fail_ceremony(ceremony, actor=coordinator.actor, reason="next round", blamed=[])
    elif reload_request(request).state in ("AwaitingApproval", "Approved"):
        services.cancel_request(actor=coordinator.actor, request=request)


def count_refusals(results: list[Any]) -> int:
    return sum(isinstance(result, ServiceError | ItemRefused) for result in results)


@rounds_of
def test_last_approval_racing_a_cancel_leaves_the_request_cancelled_or_running(
    coordinator: SimulatedCoordinator, rounds: int
) -> None:
    """After a cancel that won there is no ceremony; a start that won cannot be cancelled."""
    approval, cancel = 0, 1
    with racers(3) as run:
        for number in range(rounds):
            request, last = all_but_last(coordinator)
            # An approval takes longer than a cancel, so by chance it is seldom first: see to it in turn.
            first = (None, approval, cancel)[number % 3]
            calls = decision_call(last, request), cancel_call(coordinator, request), worker_call(request)
            results = run.race(*calls, first=first)
            state = consistent_state(request, "Cancelled", "Running")
            assert (state == "Running") == isinstance(results[cancel], ServiceError)
            received = Approval.objects.filter(request=request).count()
            assert received == (2 if isinstance(results[approval], ItemRefused) else 3)
            if first is not None:
                assert received == (3 if first == approval else 2)
                assert results[first] is None or reload_request(request).state == "Cancelled"
            clear(coordinator, request)
    assert audit.verify() is None


@rounds_of
def test_last_approval_racing_a_rejection_leaves_the_request_rejected_or_running(
    keyed: SimulatedCoordinator, rounds: int
) -> None:
    """Of a vote that needs two of three the third may reject, as long as the ceremony has not begun."""
    a, b, c = keyed.signers
    target = keyed.new_group(type="SigningGroup", signers=keyed.join("Dora", "Erin"))
    with racers(3) as run:
        for _ in range(rounds):
            request = keyed.request(target, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
            for signer in (*keyed.others, a):
                signer.decide(request)
            _, reject, _ = run.race(
                decision_call(b, request), decision_call(c, request, "reject"), worker_call(request)
            )
            state = consistent_state(request, "Rejected", "Running")
            assert (state == "Running") == isinstance(reject, ItemRefused)
            clear(keyed, request)
    assert audit.verify() is None


@rounds_of
def test_last_approval_racing_the_expiry_leaves_the_request_expired_or_running(
    coordinator: SimulatedCoordinator, rounds: int
) -> None:
    seen = set()
    with racers(3) as run:
        for number in range(rounds):
            request, last = all_but_last(coordinator)
            # Every third one has expired before the race.
            soon = timezone.now() + timedelta(milliseconds=3 * (number % 3))
            TssRequest.objects.filter(pk=request.pk).update(expires_at=soon)
            run.race(decision_call(last, request), services.expire_overdue, worker_call(request))
            while reload_request(request).state in ("AwaitingApproval", "Approved"):
                services.expire_overdue()
            seen.add(consistent_state(request, "Expired", "Running"))
            clear(coordinator, request)
    assert audit.verify() is None
    assert "Expired" in seen


@rounds_of
def test_withdrawal_racing_the_last_approval_counts_before_the_start_or_is_refused(
    keyed: SimulatedCoordinator, rounds: int
) -> None:
    """A withdrawal either comes before the start and counts, or is refused."""
    a, b, _ = keyed.signers
    target = keyed.new_group(type="SigningGroup", signers=keyed.join("Dora", "Erin"))
    with racers(3) as run:
        for _ in range(rounds):
            request = keyed.request(target, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
            for signer in (*keyed.others, a):
                signer.decide(request)
            _, withdraw, _ = run.race(
                decision_call(b, request), decision_call(a, request, "withdraw"), worker_call(request)
            )
            state = consistent_state(request, "AwaitingApproval", "Running")
            assert (state == "Running") == isinstance(withdraw, ItemRefused)
            clear(keyed, request)
    assert audit.verify() is None


@rounds_of
def test_only_one_of_two_concurrent_requests_for_a_group_is_created(
    coordinator: SimulatedCoordinator, rounds: int
) -> None:
    with racers(2) as run:
        for number in range(1, rounds + 1):
            results = run.race(coordinator.request, coordinator.request)
            (made,) = [result for result in results if isinstance(result, TssRequest)]
            assert count_refusals(results) == 1
            assert RowCount.objects.get(scope=f"tss_requests:{coordinator.group.id}").count == number
            consistent_state(made, "AwaitingApproval")
            clear(coordinator, made)
    assert audit.verify() is None


@rounds_of
def test_concurrent_approvals_are_all_stored_and_approve_the_request_once(
    coordinator: SimulatedCoordinator, rounds: int
) -> None:
    with racers(4) as run:
        for _ in range(rounds):
            request = coordinator.request()
            results = run.race(
                *(decision_call(signer, request) for signer in coordinator.signers), worker_call(request)
            )
            assert count_refusals(results) == 0
            consistent_state(request, "Approved", "Running")
            assert Approval.objects.filter(request=request).count() == 3
            won = RequestEvent.objects.filter(request=request, kind="transition", state="Approved")
            assert won.count() == 1
            clear(coordinator, request)
    assert audit.verify() is None


@rounds_of
def test_only_one_of_a_concurrent_refresh_and_key_gen_from_key_group_starts(
    keyed: SimulatedCoordinator, rounds: int
) -> None:
    """R24: two workers, two approved requests of one key: one begins, the other waits its turn."""
    target = keyed.new_group(type="SigningGroup", signers=keyed.join("Dora", "Erin"))
    seen = set()
    with racers(4) as run:
        for number in range(rounds):
            refresh = keyed.approved(type="Refresh")
            sharing = keyed.approved(target, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
            calls = worker_call(refresh), worker_call(sharing), worker_call(refresh), worker_call(sharing)
            run.race(*calls, first=(None, 0, 1)[number % 3])
            states = {consistent_state(each, "Approved", "Running") for each in (refresh, sharing)}
            assert states == {"Approved", "Running"}
            assert Ceremony.objects.filter(state=CeremonyState.OPEN).count() == 1
            seen.add(reload_request(refresh).state)
            for each in (refresh, sharing):
                clear(keyed, each)
                clear(keyed, each)
    assert audit.verify() is None
    assert seen == {"Approved", "Running"}


@fewer_rounds
def test_key_gen_from_key_group_never_starts_from_shares_that_a_racing_refresh_replaces(
    keyed: SimulatedCoordinator, rounds: int
) -> None:
    """Nothing is ever dealt from a set that was superseded, and no share set is lost on the way."""
    target = keyed.new_group(type="SigningGroup", signers=keyed.join("Dora", "Erin"))
    with racers(3) as run:
        for epoch in range(2, rounds + 2):
            sharing = keyed.request(target, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
            for signer in (*keyed.others, keyed.signers[0]):
                signer.decide(sharing)
            ceremony = keyed.started(type="Refresh")
            keyed.run(ceremony)
            run.race(
                lambda: drive_ceremony(ceremony),  # noqa: B023
                decision_call(keyed.signers[1], sharing),
                worker_call(sharing),
            )
            consistent_state(ceremony.request, "Succeeded")
            consistent_state(sharing, "Unsatisfiable")
            assert not Ceremony.objects.filter(request=sharing).exists()
            (active,) = ShareSet.objects.filter(group=keyed.group, active=True)
            assert active.epoch == epoch
    assert audit.verify() is None


@fewer_rounds
def test_ceremony_racing_a_policy_change_starts_only_under_the_policy_of_its_intent(
    keyed: SimulatedCoordinator, rounds: int
) -> None:
    """What begins, begins under the policy that its intent names."""
    target = keyed.new_group(type="SigningGroup", signers=keyed.join("Dora", "Erin"))
    with racers(2) as run:
        for number in range(rounds):
            sharing = keyed.approved(target, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
            policy_change = keyed.approved(type="PolicyChange", policy={"erase_grace": number})
            run.race(worker_call(sharing), worker_call(policy_change))
            if consistent_state(sharing, "Running", "Unsatisfiable") == "Running":
                # The ceremony opened first, so the policy change waits and is applied after it.
                assert reload_request(policy_change).state == "Approved"
                clear(keyed, sharing)
                keyed.start_job(policy_change)
            assert reload_request(policy_change).state == "Succeeded"


def test_signing_starts_only_after_the_vault_lock_is_released(keyed: SimulatedCoordinator) -> None:
    request, (first, last, _) = keyed.request(**sign_params()), keyed.signers
    first.decide(request)

    def approve() -> None:
        try:
            last.decide(request)
        finally:
            connection.close()

    with ThreadPoolExecutor(1) as elsewhere:
        with transaction.atomic():
            vaults.lock_vault(keyed.group.vault)
            approved = elsewhere.submit(approve)
            with pytest.raises(TimeoutError):
                approved.result(timeout=0.5)
        approved.result(timeout=60)
    assert reload_request(request).state == "Running"


@fewer_rounds
def test_concurrent_sweepers_create_one_scheduled_refresh(keyed: SimulatedCoordinator, rounds: int) -> None:
    vaults.schedule_refresh(actor=keyed.actor, group=keyed.group, every_days=1)
    with racers(3) as run:
        for number in range(1, rounds + 1):
            Group.objects.filter(pk=keyed.group.pk).update(next_refresh_at=timezone.now())
            run.race(
                scheduled_refresh.request_due_refreshes,
                scheduled_refresh.request_due_refreshes,
                scheduled_refresh.request_due_refreshes,
            )
            assert TssRequest.objects.filter(type="Refresh").count() == number
            clear(keyed, TssRequest.objects.filter(type="Refresh").latest("created_at"))


@fewer_rounds
def test_a_holders_rejection_wins_over_their_concurrent_approval(
    coordinator: SimulatedCoordinator, rounds: int
) -> None:
    alice = coordinator.signers[0]
    with racers(2) as run:
        for _ in range(rounds):
            request = coordinator.request()
            _, error = run.race(decision_call(alice, request), decision_call(alice, request, "reject"))
            assert (error, Approval.objects.get(request=request).decision) == (None, "reject")
            consistent_state(request, "Rejected")
            clear(coordinator, request)


@fewer_rounds
def test_only_one_of_several_concurrent_workers_runs_a_job(
    coordinator: SimulatedCoordinator, rounds: int
) -> None:
    with racers(4) as run:
        for _ in range(rounds):
            request = coordinator.approved()
            results = run.race(*[worker_call(request)] * 4)
            assert results.count(True) == 1
            consistent_state(request, "Running")
            clear(coordinator, request)


@fewer_rounds
def test_workers_with_overlapping_leases_start_a_request_once(
    coordinator: SimulatedCoordinator, rounds: int
) -> None:
    with racers(3) as run:
        for _ in range(rounds):
            request = coordinator.approved()
            run.race(*[lambda: startup.start_request(request.id)] * 3)  # noqa: B023
            consistent_state(request, "Running")
            clear(coordinator, request)


@fewer_rounds
def test_concurrent_last_messages_complete_the_round(coordinator: SimulatedCoordinator, rounds: int) -> None:
    """Whoever comes last counts all: a round is never left complete and uncounted."""
    with racers(3) as run:
        for _ in range(rounds):
            ceremony = coordinator.started(coordinator.new_group())
            run.race(*(lambda each=each: each.send(ceremony, 0, b"hello") for each in coordinator.signers))  # noqa: B023
            assert Ceremony.objects.get(pk=ceremony.pk).round == 1
            coordinator.signers[0].abort(ceremony, 1, code="operator", message="next")


@fewer_rounds
def test_ceremony_with_all_its_messages_succeeds_despite_a_concurrent_failure(
    keyed: SimulatedCoordinator, rounds: int
) -> None:
    """R25: once all messages are in, nobody's word makes the set fail."""
    with racers(3) as run:
        for epoch in range(2, rounds + 2):
            ceremony = keyed.started(type="Refresh")
            keyed.run(ceremony)
            run.race(
                lambda: supervisor.supervise_ceremony(ceremony.pk),  # noqa: B023
                lambda: supervisor.supervise_ceremony(ceremony.pk),  # noqa: B023
                lambda: supervisor.fail_ceremony(ceremony, actor=keyed.actor, reason="stopped", blamed=[]),  # noqa: B023
            )
            consistent_state(ceremony.request, "Succeeded")
            assert ShareSet.objects.get(active=True).epoch == epoch


@fewer_rounds
def test_two_concurrent_messages_for_one_slot_are_recorded_as_equivocation(
    coordinator: SimulatedCoordinator, rounds: int
) -> None:
    with racers(2) as run:
        for _ in range(rounds):
            ceremony = coordinator.started(coordinator.new_group())
            alice = coordinator.signers[0]
            results = run.race(
                lambda: alice.send(ceremony, 0, b"one"),  # noqa: B023
                lambda: alice.send(ceremony, 0, b"two"),  # noqa: B023
            )
            assert next(result for result in results if result is not None).code == "equivocation"
            assert Message.objects.filter(ceremony=ceremony).count() == 1
            assert Evidence.objects.filter(ceremony=ceremony).count() == 1
            assert reload_request(ceremony.request).failed_node_ids == [alice.node_id]
            assert_records_agree(ceremony.request)


@fewer_rounds
def test_signing_stays_consistent_when_submitted_items_race_with_sync_requests(
    keyed: SimulatedCoordinator, rounds: int
) -> None:
    """A request or mailbox that was read before the lock never overrides what others write meanwhile."""
    alice, bob, carol = keyed.signers
    with racers(3) as run:
        for _ in range(rounds):
            request = keyed.request(**sign_params())
            vote(alice, request)
            calls = (
                partial(vote, bob, request),
                decision_call(alice, request, "withdraw"),
                decision_call(carol, request),
            )
            run.race(*calls)
            assert consistent_state(request, "Running")
            ceremony = request.ceremonies.get()
            approved = request.approvals.filter(decision="approve").values_list("node", flat=True)
            assert set(ceremony.dealers) <= set(approved)
            for (first, one), (second, other) in SigningTranscript.of(
                ceremony, keyed.participants(ceremony)
            ).said:
                elsewhere = partial(submit_envelope, node=second.row, data=other)
                run.race(
                    partial(submit_items, first, messages=[one]),
                    elsewhere,
                    partial(submit_items, second, messages=[other]),
                )
            assert consistent_state(request, "Succeeded")
    assert audit.verify() is None

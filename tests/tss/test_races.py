"""Concurrent decisions on real connections: exactly one wins, and nothing counts twice (P06, P07).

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

from quorate.audit import services as audit
from tests.tss.consistency import check_books
from tests.tss.racing import FEWER_ROUNDS, ROUNDS, racers
from tests.tss.simulation import Signer, Site, drive, fresh, submit_envelope
from tests.tss.submitting import Rounds, hand_in, vote
from tests.tss.test_signing import signing
from tss import jobs, services
from tss.ceremonies import driver, startup, supervisor
from tss.errors import ItemRefused
from tss.jobs import JobKind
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


def worker(request: TssRequest) -> Callable[[], bool]:
    """Return the call of a worker that was notified of the request, which may not be approved yet."""
    return lambda: driver.run(JobKind.START_CEREMONY, request.id)


def cancelling(site: Site, request: TssRequest) -> Callable[[], TssRequest]:
    return lambda: services.cancel_request(actor=site.actor, request=request)


def deciding(signer: Signer, request: TssRequest, decision: str = "approve") -> Callable[[], None]:
    return lambda: signer.decide(request, decision)


def all_but_last(site: Site) -> tuple[TssRequest, Signer]:
    """Return a request that lacks one approval, and the signer who can give it."""
    request = site.request()
    *first, last = site.signers
    for signer in first:
        signer.decide(request)
    return request, last


def one_outcome(request: TssRequest, *allowed: str) -> str:
    """Return the state, asserting that a running request has a ceremony and an approved one a job."""
    state = fresh(request).state
    assert state in allowed
    assert Ceremony.objects.filter(request=request, state=CeremonyState.OPEN).count() == (state == "Running")
    jobs.release_all()
    assert ((JobKind.START_CEREMONY, request.id) in jobs.due()) == (state == "Approved")
    check_books(request, chain=False)
    return state


def clear(site: Site, request: TssRequest) -> None:
    """Free the group and the vault for the next round."""
    ceremony = Ceremony.objects.filter(request=request, state=CeremonyState.OPEN).first()
    if ceremony is not None:
        supervisor.fail(ceremony, actor=site.actor, reason="next round", blamed=[])
    elif fresh(request).state in ("AwaitingApproval", "Approved"):
        services.cancel_request(actor=site.actor, request=request)


def refusals(results: list[Any]) -> int:
    return sum(isinstance(result, ServiceError | ItemRefused) for result in results)


@rounds_of
def test_p06_last_approval_against_cancel(site: Site, rounds: int) -> None:
    """After a cancel that won there is no ceremony; a start that won cannot be cancelled."""
    approval, cancel = 0, 1
    with racers(3) as run:
        for number in range(rounds):
            request, last = all_but_last(site)
            # An approval takes longer than a cancel, so by chance it is seldom first: see to it in turn.
            first = (None, approval, cancel)[number % 3]
            calls = deciding(last, request), cancelling(site, request), worker(request)
            results = run.race(*calls, first=first)
            state = one_outcome(request, "Cancelled", "Running")
            assert (state == "Running") == isinstance(results[cancel], ServiceError)
            received = Approval.objects.filter(request=request).count()
            assert received == (2 if isinstance(results[approval], ItemRefused) else 3)
            if first is not None:
                assert received == (3 if first == approval else 2)
                assert results[first] is None or fresh(request).state == "Cancelled"
            clear(site, request)
    assert audit.verify() is None


@rounds_of
def test_p07_last_approval_against_reject(keyed: Site, rounds: int) -> None:
    """Of a vote that needs two of three the third may reject, as long as the ceremony has not begun."""
    a, b, c = keyed.signers
    target = keyed.new_group(type="SigningGroup", signers=keyed.join("Dora", "Erin"))
    with racers(3) as run:
        for _ in range(rounds):
            request = keyed.request(target, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
            for signer in (*keyed.others, a):
                signer.decide(request)
            _, reject, _ = run.race(deciding(b, request), deciding(c, request, "reject"), worker(request))
            state = one_outcome(request, "Rejected", "Running")
            assert (state == "Running") == isinstance(reject, ItemRefused)
            clear(keyed, request)
    assert audit.verify() is None


@rounds_of
def test_p07_last_approval_against_expiry(site: Site, rounds: int) -> None:
    seen = set()
    with racers(3) as run:
        for number in range(rounds):
            request, last = all_but_last(site)
            # Every third one has expired before the race.
            soon = timezone.now() + timedelta(milliseconds=3 * (number % 3))
            TssRequest.objects.filter(pk=request.pk).update(expires_at=soon)
            run.race(deciding(last, request), services.expire_overdue, worker(request))
            while fresh(request).state in ("AwaitingApproval", "Approved"):
                services.expire_overdue()
            seen.add(one_outcome(request, "Expired", "Running"))
            clear(site, request)
    assert audit.verify() is None
    assert "Expired" in seen


@rounds_of
def test_p15_last_approval_against_withdraw(keyed: Site, rounds: int) -> None:
    """A withdrawal either comes before the start and counts, or is refused."""
    a, b, _ = keyed.signers
    target = keyed.new_group(type="SigningGroup", signers=keyed.join("Dora", "Erin"))
    with racers(3) as run:
        for _ in range(rounds):
            request = keyed.request(target, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
            for signer in (*keyed.others, a):
                signer.decide(request)
            _, withdraw, _ = run.race(deciding(b, request), deciding(a, request, "withdraw"), worker(request))
            state = one_outcome(request, "AwaitingApproval", "Running")
            assert (state == "Running") == isinstance(withdraw, ItemRefused)
            clear(keyed, request)
    assert audit.verify() is None


@rounds_of
def test_a10_two_creates_for_one_target(site: Site, rounds: int) -> None:
    with racers(2) as run:
        for number in range(1, rounds + 1):
            results = run.race(site.request, site.request)
            (made,) = [result for result in results if isinstance(result, TssRequest)]
            assert refusals(results) == 1
            assert RowCount.objects.get(scope=f"tss_requests:{site.group.id}").count == number
            one_outcome(made, "AwaitingApproval")
            clear(site, made)
    assert audit.verify() is None


@rounds_of
def test_approvals_arriving_at_once(site: Site, rounds: int) -> None:
    with racers(4) as run:
        for _ in range(rounds):
            request = site.request()
            results = run.race(*(deciding(signer, request) for signer in site.signers), worker(request))
            assert refusals(results) == 0
            one_outcome(request, "Approved", "Running")
            assert Approval.objects.filter(request=request).count() == 3
            won = RequestEvent.objects.filter(request=request, kind="transition", state="Approved")
            assert won.count() == 1
            clear(site, request)
    assert audit.verify() is None


@rounds_of
def test_refresh_against_key_gen_from_key_group_of_one_main_group(keyed: Site, rounds: int) -> None:
    """R24: two workers, two approved requests of one key: one begins, the other waits its turn."""
    target = keyed.new_group(type="SigningGroup", signers=keyed.join("Dora", "Erin"))
    seen = set()
    with racers(4) as run:
        for number in range(rounds):
            refresh = keyed.approved(type="Refresh")
            sharing = keyed.approved(target, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
            calls = worker(refresh), worker(sharing), worker(refresh), worker(sharing)
            run.race(*calls, first=(None, 0, 1)[number % 3])
            states = {one_outcome(each, "Approved", "Running") for each in (refresh, sharing)}
            assert states == {"Approved", "Running"}
            assert Ceremony.objects.filter(state=CeremonyState.OPEN).count() == 1
            seen.add(fresh(refresh).state)
            for each in (refresh, sharing):
                clear(keyed, each)
                clear(keyed, each)
    assert audit.verify() is None
    assert seen == {"Approved", "Running"}


@fewer_rounds
def test_47_success_of_a_refresh_against_the_start_of_a_key_gen_from_key_group(
    keyed: Site, rounds: int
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
                lambda: drive(ceremony),  # noqa: B023
                deciding(keyed.signers[1], sharing),
                worker(sharing),
            )
            one_outcome(ceremony.request, "Succeeded")
            one_outcome(sharing, "Unsatisfiable")
            assert not Ceremony.objects.filter(request=sharing).exists()
            (active,) = ShareSet.objects.filter(group=keyed.group, active=True)
            assert active.epoch == epoch
    assert audit.verify() is None


@fewer_rounds
def test_p12_decree_against_the_start_of_a_ceremony(keyed: Site, rounds: int) -> None:
    """What begins, begins under the policy that its intent names."""
    target = keyed.new_group(type="SigningGroup", signers=keyed.join("Dora", "Erin"))
    with racers(2) as run:
        for number in range(rounds):
            sharing = keyed.approved(target, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
            decree = keyed.approved(type="PolicyChange", policy={"erase_grace": number})
            run.race(worker(sharing), worker(decree))
            if one_outcome(sharing, "Running", "Unsatisfiable") == "Running":
                # The decree had to wait until it was open, and will be applied after it.
                assert fresh(decree).state == "Approved"
                clear(keyed, sharing)
                keyed.start_job(decree)
            assert fresh(decree).state == "Succeeded"


@pytest.mark.slow
def test_p12_a_sign_begins_when_whoever_changes_its_vault_is_done(keyed: Site) -> None:
    request, (first, last, _) = keyed.request(**signing()), keyed.signers
    first.decide(request)

    def approve() -> None:
        try:
            last.decide(request)
        finally:
            connection.close()

    with ThreadPoolExecutor(1) as elsewhere:
        with transaction.atomic():
            vaults.hold_vault(keyed.group.vault)
            approved = elsewhere.submit(approve)
            with pytest.raises(TimeoutError):
                approved.result(timeout=0.5)
        approved.result(timeout=60)
    assert fresh(request).state == "Running"


@fewer_rounds
def test_t06_sweepers_that_ask_for_a_scheduled_refresh(keyed: Site, rounds: int) -> None:
    vaults.schedule_refresh(actor=keyed.actor, group=keyed.group, every_days=1)
    with racers(3) as run:
        for number in range(1, rounds + 1):
            Group.objects.filter(pk=keyed.group.pk).update(next_refresh_at=timezone.now())
            run.race(
                scheduled_refresh.refresh_due, scheduled_refresh.refresh_due, scheduled_refresh.refresh_due
            )
            assert TssRequest.objects.filter(type="Refresh").count() == number
            clear(keyed, TssRequest.objects.filter(type="Refresh").latest("created_at"))


@fewer_rounds
def test_same_holder_decides_twice_at_once(site: Site, rounds: int) -> None:
    alice = site.signers[0]
    with racers(2) as run:
        for _ in range(rounds):
            request = site.request()
            first, second = run.race(deciding(alice, request), deciding(alice, request, "reject"))
            # The one that came second is told so, and has left no trace.
            assert (first is None) != (second is None)
            stored = Approval.objects.get(request=request)
            assert stored.decision == ("approve" if first is None else "reject")
            one_outcome(request, "AwaitingApproval", "Rejected")
            clear(site, request)


@fewer_rounds
def test_one_job_and_many_workers(site: Site, rounds: int) -> None:
    with racers(4) as run:
        for _ in range(rounds):
            request = site.approved()
            results = run.race(*[worker(request)] * 4)
            assert results.count(True) == 1
            one_outcome(request, "Running")
            clear(site, request)


@fewer_rounds
def test_workers_whose_turns_overlap(site: Site, rounds: int) -> None:
    with racers(3) as run:
        for _ in range(rounds):
            request = site.approved()
            run.race(*[lambda: startup.start(request.id)] * 3)  # noqa: B023
            one_outcome(request, "Running")
            clear(site, request)


@fewer_rounds
def test_last_messages_of_a_round_at_once(site: Site, rounds: int) -> None:
    """Whoever comes last counts all: a round is never left complete and uncounted."""
    with racers(3) as run:
        for _ in range(rounds):
            ceremony = site.started(site.new_group())
            run.race(*(lambda each=each: each.send(ceremony, 0, b"hello") for each in site.signers))  # noqa: B023
            assert Ceremony.objects.get(pk=ceremony.pk).round == 1
            site.signers[0].abort(ceremony, 1, code="operator", message="next")


@fewer_rounds
def test_certificate_against_failure(keyed: Site, rounds: int) -> None:
    """R25: once all messages are in, nobody's word makes the set fail."""
    with racers(3) as run:
        for epoch in range(2, rounds + 2):
            ceremony = keyed.started(type="Refresh")
            keyed.run(ceremony)
            run.race(
                lambda: supervisor.drive(ceremony.pk),  # noqa: B023
                lambda: supervisor.drive(ceremony.pk),  # noqa: B023
                lambda: supervisor.fail(ceremony, actor=keyed.actor, reason="stopped", blamed=[]),  # noqa: B023
            )
            one_outcome(ceremony.request, "Succeeded")
            assert ShareSet.objects.get(active=True).epoch == epoch


@fewer_rounds
def test_two_messages_for_one_slot_at_once(site: Site, rounds: int) -> None:
    with racers(2) as run:
        for _ in range(rounds):
            ceremony = site.started(site.new_group())
            alice = site.signers[0]
            results = run.race(
                lambda: alice.send(ceremony, 0, b"one"),  # noqa: B023
                lambda: alice.send(ceremony, 0, b"two"),  # noqa: B023
            )
            assert next(result for result in results if result is not None).code == "equivocation"
            assert Message.objects.filter(ceremony=ceremony).count() == 1
            assert Evidence.objects.filter(ceremony=ceremony).count() == 1
            assert fresh(ceremony.request).failed_node_ids == [alice.node_id]
            check_books(ceremony.request)


@fewer_rounds
def test_p06_submitted_items_race_with_sync_requests(keyed: Site, rounds: int) -> None:
    """A request or mailbox that was read before the lock never overrides what others write meanwhile."""
    alice, bob, carol = keyed.signers
    with racers(3) as run:
        for _ in range(rounds):
            request = keyed.request(**signing())
            vote(alice, request)
            calls = (
                partial(vote, bob, request),
                deciding(alice, request, "withdraw"),
                deciding(carol, request),
            )
            run.race(*calls)
            assert one_outcome(request, "Running")
            ceremony = request.ceremonies.get()
            approved = request.approvals.filter(decision="approve").values_list("node", flat=True)
            assert set(ceremony.dealers) <= set(approved)
            for (first, one), (second, other) in Rounds.of(ceremony, keyed.participants(ceremony)).said:
                elsewhere = partial(submit_envelope, node=second.row, data=other)
                run.race(
                    partial(hand_in, first, messages=[one]),
                    elsewhere,
                    partial(hand_in, second, messages=[other]),
                )
            assert one_outcome(request, "Succeeded")
    assert audit.verify() is None

"""A whole KeyGen through the services, with honest and cheating protocol state machines."""

import re
from dataclasses import replace
from typing import Any

import pytest
from pytest_django import Settings

from foundation.audit import services as audit
from mpc.dealing import Dealing
from mpc.dealing_messages import Complaint, parse_deal
from tests.tss.simulation import (
    SimulatedCoordinator,
    SimulatedSigner,
    drive_ceremony,
    reload_request,
    run_job,
)
from tss import job_queue
from tss.ceremonies import supervisor
from tss.documents import build_dealing_context, get_dealing_context
from tss.job_queue import JobKind
from tss.models import Ceremony, Message, RequestEvent, ShareSet, TssRequest
from tss.voting import node_decisions
from vaults.models import Group, KeyShareGroup, RootKey
from wire.ceremonies.envelope import Envelope
from wire.codec.fields import WireError

pytestmark = pytest.mark.embedded


@pytest.mark.core
def test_successful_key_gen_stores_the_root_keys_and_makes_the_group_valid(
    coordinator: SimulatedCoordinator,
) -> None:
    ceremony = coordinator.started()
    assert reload_request(ceremony.request).state == "Running"
    coordinator.run(ceremony)
    ceremony.refresh_from_db()
    assert ceremony.round == ceremony.rounds
    assert drive_ceremony(ceremony)

    assert reload_request(ceremony.request).state == "Succeeded"
    certificate = coordinator.signers[1].certificate
    assert certificate is not None
    expected = certificate.statement.root_extended_public_keys()
    assert {row.curve.lower(): row.root_extended_public_key for row in RootKey.objects.all()} == expected
    groups = KeyShareGroup.objects.filter(group=coordinator.group)
    assert {row.curve.lower(): row.root_extended_public_key for row in groups} == expected
    assert all(re.fullmatch(r"[0-9A-Za-z]{20}", row.id) for row in groups)
    assert Group.objects.get(pk=coordinator.group.pk).status == "Valid"
    ceremony.refresh_from_db()
    assert (ceremony.state, ceremony.finished_at is not None) == ("succeeded", True)
    assert job_queue.count_open_jobs() == 0
    events = RequestEvent.objects.filter(request=ceremony.request).order_by("version")
    assert [event.state for event in events] == [
        *["AwaitingApproval"] * 3,
        "Approved",
        "Running",
        "Succeeded",
    ]
    assert audit.verify() is None


def test_session_id_is_derived_from_the_stored_request_and_attempt(coordinator: SimulatedCoordinator) -> None:
    ceremony = coordinator.started()
    context = get_dealing_context(Ceremony.objects.get())
    assert context.session_id().hex() == ceremony.session_id
    assert build_dealing_context(TssRequest.objects.get(), 2, ()).session_id().hex() != ceremony.session_id
    assert context.size == ceremony.participants == 3


def test_key_gen_fails_if_the_vault_got_a_root_key_from_another_request(
    coordinator: SimulatedCoordinator,
) -> None:
    ceremony = coordinator.started()
    coordinator.run(ceremony)
    RootKey.objects.create(vault=coordinator.vault, curve="ED25519", root_extended_public_key="other")
    drive_ceremony(ceremony)
    stored = reload_request(ceremony.request)
    assert (stored.state, stored.state_reason) == (
        "Failed",
        "the vault has received a key from another request",
    )
    assert RootKey.objects.count() == 1


class BadDealer(SimulatedSigner):
    """Deals one share that its recipient cannot open."""

    def envelope(self, ceremony: Ceremony, round: int, body: bytes, **changes: object) -> bytes:
        if round == 1:
            deal = parse_deal(get_dealing_context(ceremony), self.place(ceremony), body)
            first, share = deal.sealed_shares
            body = replace(deal, sealed_shares=(first, share[:-1] + bytes([share[-1] ^ 1]))).encode()
        return super().envelope(ceremony, round, body, **changes)


def test_r22_a_complaint_ends_the_ceremony_at_once(coordinator: SimulatedCoordinator) -> None:
    _, victim, honest = coordinator.signers
    bad = coordinator.signers[2] = BadDealer(honest.name, honest.signing, honest.encryption)
    ceremony = coordinator.started()
    for signer in coordinator.signers:
        signer.begin(ceremony)
    for signer in coordinator.signers:
        signer.receive(ceremony)
    assert reload_request(ceremony.request).state == "Running"
    # Nobody has to leave, and no clock has to run out.
    victim.receive(ceremony)
    stored = reload_request(ceremony.request)
    assert (stored.state, stored.failed_node_ids) == ("Failed", [bad.node_id])
    assert stored.state_reason.startswith("Holder C violated the protocol: ")


@pytest.mark.parametrize(
    "body", [Complaint(bytes(32), 3, bytes(32)).encode(), b"nonsense"], ids=["complaint", "nonsense"]
)
def test_r22_a_complaint_that_came_early_is_judged_when_its_round_is_complete(
    coordinator: SimulatedCoordinator, body: bytes
) -> None:
    alice, bob, carol = coordinator.signers
    ceremony = coordinator.started()
    alice.begin(ceremony)
    bob.send(ceremony, 2, body)
    assert reload_request(ceremony.request).state == "Running"
    for signer in (bob, carol):
        signer.begin(ceremony)
    for signer in coordinator.signers:
        signer.receive(ceremony)
    alice.receive(ceremony)
    assert reload_request(ceremony.request).state == "Running"
    carol.receive(ceremony)
    stored = reload_request(ceremony.request)
    assert (stored.state, stored.failed_node_ids) == ("Failed", [bob.node_id])
    # Not all have prepared: another attempt may take its place.
    assert Ceremony.objects.get(pk=ceremony.pk).state == "failed"


def test_a_proven_violation_overrides_the_blame_in_an_abort(coordinator: SimulatedCoordinator) -> None:
    alice, victim, bad = coordinator.signers
    ceremony = coordinator.started()
    for signer in (alice, victim):
        signer.begin(ceremony)
    bad.send(ceremony, 0, b"no hello")
    alice.abort(ceremony, 1, code="bad_share", message="cannot go on", blamed=victim.place(ceremony))
    stored = reload_request(ceremony.request)
    assert stored.failed_node_ids == [bad.node_id]
    assert stored.state_reason.startswith("Holder C violated the protocol: ")


def test_silent_holders_are_named_after_the_round_timeout(
    coordinator: SimulatedCoordinator, settings: Settings
) -> None:
    ceremony = coordinator.started()
    coordinator.signers[0].begin(ceremony)
    drive_ceremony(ceremony)
    assert reload_request(ceremony.request).state == "Running"
    settings.QUORATE = {**settings.QUORATE, "ROUND_TIMEOUT_S": 0}
    drive_ceremony(ceremony)
    stored = reload_request(ceremony.request)
    assert stored.state == "Failed"
    assert (
        stored.state_reason == "the ceremony timed out in round 1 of 4 while waiting for Holder B, Holder C"
    )
    assert stored.failed_node_ids == [signer.node_id for signer in coordinator.signers[1:]]


def test_a_proven_violator_is_blamed_instead_of_a_silent_holder(coordinator: SimulatedCoordinator) -> None:
    alice, bob, _ = coordinator.signers
    ceremony = coordinator.started()
    alice.begin(ceremony)
    bob.send(ceremony, 0, b"no hello")
    Ceremony.objects.update(deadline=ceremony.started_at)
    drive_ceremony(ceremony)
    stored = reload_request(ceremony.request)
    assert stored.failed_node_ids == [bob.node_id]
    assert stored.state_reason.startswith("Holder B violated the protocol: ")


def test_r25_the_certificate_is_made_from_the_messages(coordinator: SimulatedCoordinator) -> None:
    """All members have activated and fallen silent until the deadline: their key is not called failed."""
    ceremony = coordinator.started()
    coordinator.run(ceremony)
    assert not ShareSet.objects.exists()
    Ceremony.objects.update(deadline=ceremony.started_at)
    # The last message has rung for the driver.
    assert drive_ceremony(ceremony)
    assert reload_request(ceremony.request).state == "Succeeded"
    certificate = coordinator.signers[0].certificate
    assert certificate is not None
    assert bytes(ShareSet.objects.get().certificate) == certificate.encode()


def test_r25_altered_stored_messages_fail_the_request_and_create_no_key(
    coordinator: SimulatedCoordinator,
) -> None:
    ceremony = coordinator.started()
    coordinator.run(ceremony)
    row = Message.objects.filter(round=3).earliest("sender")
    envelope = Envelope.parse(bytes(row.envelope))
    row.envelope = replace(envelope, body=envelope.body[:-64] + bytes(64)).encode()
    row.save()
    Ceremony.objects.update(deadline=ceremony.started_at)
    drive_ceremony(ceremony)
    assert reload_request(ceremony.request).state == "Failed"
    assert not ShareSet.objects.exists()
    assert not RootKey.objects.exists()


def test_r25_an_abort_refusal_or_deadline_cannot_fail_a_ceremony_with_all_its_messages(
    coordinator: SimulatedCoordinator,
) -> None:
    ceremony = coordinator.started()
    coordinator.run(ceremony)
    coordinator.signers[2].abort(ceremony, 3, code="operator", message="too late")
    node_decisions.accept_refusal(
        node=coordinator.signers[1].row,
        value={"digest": ceremony.request.digest, "code": "late", "message": "too late"},
    )
    assert not supervisor.fail_ceremony(ceremony, actor=coordinator.actor, reason="too late", blamed=[])
    Ceremony.objects.update(deadline=ceremony.started_at)
    assert reload_request(ceremony.request).state == "Running"
    drive_ceremony(ceremony)
    assert reload_request(ceremony.request).state == "Succeeded"


def test_r15_deadline_ends_a_ceremony_even_if_it_is_making_progress(
    coordinator: SimulatedCoordinator,
) -> None:
    ceremony = coordinator.started()
    Ceremony.objects.update(deadline=ceremony.started_at)
    coordinator.signers[0].begin(ceremony)
    drive_ceremony(ceremony)
    assert reload_request(ceremony.request).state_reason.startswith(
        "the ceremony reached its deadline in round 1 of 4"
    )


@pytest.mark.core
def test_corrupt_manifest_fails_the_request_at_the_deadline_after_retries(
    coordinator: SimulatedCoordinator,
) -> None:
    ceremony = coordinator.started()
    TssRequest.objects.update(manifest="{}")
    Ceremony.objects.update(deadline=ceremony.started_at)
    for attempt in range(1, supervisor._MAX_TRIES + 1):
        if attempt < supervisor._MAX_TRIES:
            with pytest.raises(WireError):
                drive_ceremony(ceremony)
            assert reload_request(ceremony.request).state == "Running"
    drive_ceremony(ceremony)
    stored = reload_request(ceremony.request)
    assert (stored.state, stored.failed_node_ids) == ("Failed", [])
    assert stored.state_reason.startswith("the coordinator had an internal error")


def test_request_with_a_corrupt_manifest_still_expires(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.approved()
    TssRequest.objects.update(manifest="{}", expires_at=request.created_at)
    run_job(JobKind.START_CEREMONY, request.id)
    assert reload_request(request).state == "Expired"


def test_r24_second_key_gen_of_a_vault_waits_until_the_first_has_ended(
    coordinator: SimulatedCoordinator, django_capture_on_commit_callbacks: Any
) -> None:
    second_group = coordinator.new_group()
    first = coordinator.started()
    waiting = coordinator.approved(second_group)
    run_job(JobKind.START_CEREMONY, waiting.id)
    assert reload_request(waiting).state == "Approved"
    assert Ceremony.objects.count() == 1
    # The end of the first one rings the other, which then starts.
    assert job_queue.list_due_jobs() == []
    with django_capture_on_commit_callbacks(execute=True):
        coordinator.signers[0].abort(first, 0, code="operator", message="stopped")
    run_job(JobKind.START_CEREMONY, waiting.id)
    assert reload_request(waiting).state == "Running"


def test_request_whose_intent_no_longer_holds_is_unsatisfiable(coordinator: SimulatedCoordinator) -> None:
    second_group = coordinator.new_group()
    first = coordinator.started()
    waiting = coordinator.approved(second_group)
    coordinator.run(first)
    drive_ceremony(first)
    stored = reload_request(waiting)
    assert (stored.state, stored.state_reason) == (
        "Unsatisfiable",
        "the vault has received a key from another request",
    )


def test_new_request_after_a_failed_key_gen_succeeds_with_a_new_session(
    coordinator: SimulatedCoordinator,
) -> None:
    first = coordinator.started()
    coordinator.signers[0].abort(first, 0, code="restarted", message="the node was restarted")
    second = coordinator.started()
    assert second.session_id != first.session_id
    drive_ceremony(second)
    assert reload_request(second.request).state == "Running", "nobody has left this one"
    coordinator.run(second)
    drive_ceremony(second)
    assert reload_request(second.request).state == "Succeeded"


def test_state_machine_restored_between_rounds_reaches_the_certificate(
    coordinator: SimulatedCoordinator,
) -> None:
    """R23: the same bytes again; the mailbox takes them as the same message."""
    ceremony = coordinator.started()
    for signer in coordinator.signers:
        signer.begin(ceremony)
    alice = coordinator.signers[0]
    state = alice.machine.to_bytes()
    alice.receive(ceremony)
    alice.machine = Dealing.from_bytes(get_dealing_context(ceremony), state, alice.sign)
    alice.receive(ceremony)
    for signer in coordinator.signers[1:]:
        signer.receive(ceremony)
    while any(signer.certificate is None for signer in coordinator.signers):
        for signer in coordinator.signers:
            signer.receive(ceremony)
    assert reload_request(ceremony.request).state == "Running"

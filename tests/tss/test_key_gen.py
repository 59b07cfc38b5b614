"""A whole KeyGen through the services, with honest and cheating protocol state machines."""

import re
from dataclasses import replace
from typing import Any

import pytest
from pytest_django import Settings

from mpc.dealing import Dealing
from mpc.dealing_messages import Complaint, parse_deal
from quorate.audit import services as audit
from tests.tss.simulation import Signer, Site, drive, fresh, run_job
from tss import jobs
from tss.ceremonies import supervisor
from tss.documents import context_of, session_context
from tss.jobs import JobKind
from tss.models import Ceremony, Message, RequestEvent, ShareSet, TssRequest
from tss.voting import node_decisions
from vaults.models import Group, KeyShareGroup, RootKey
from wire.envelope import Envelope
from wire.fields import WireError

pytestmark = pytest.mark.embedded


def test_key_gen_from_request_to_root_keys(site: Site) -> None:
    ceremony = site.started()
    assert fresh(ceremony.request).state == "Running"
    site.run(ceremony)
    ceremony.refresh_from_db()
    assert ceremony.round == ceremony.rounds
    assert drive(ceremony)

    assert fresh(ceremony.request).state == "Succeeded"
    certificate = site.signers[1].certificate
    assert certificate is not None
    expected = certificate.statement.root_extended_public_keys()
    assert {row.curve.lower(): row.root_extended_public_key for row in RootKey.objects.all()} == expected
    groups = KeyShareGroup.objects.filter(group=site.group)
    assert {row.curve.lower(): row.root_extended_public_key for row in groups} == expected
    assert all(re.fullmatch(r"[0-9A-Za-z]{20}", row.id) for row in groups)
    assert Group.objects.get(pk=site.group.pk).status == "Valid"
    ceremony.refresh_from_db()
    assert (ceremony.state, ceremony.finished_at is not None) == ("succeeded", True)
    assert jobs.count() == 0
    events = RequestEvent.objects.filter(request=ceremony.request).order_by("version")
    assert [event.state for event in events] == [
        *["AwaitingApproval"] * 3,
        "Approved",
        "Running",
        "Succeeded",
    ]
    assert audit.verify() is None


def test_session_id_follows_from_the_rows(site: Site) -> None:
    ceremony = site.started()
    context = context_of(Ceremony.objects.get())
    assert context.session_id().hex() == ceremony.session_id
    assert session_context(TssRequest.objects.get(), 2, ()).session_id().hex() != ceremony.session_id
    assert context.size == ceremony.participants == 3


@pytest.mark.slow
def test_vault_that_has_a_root_key_meanwhile(site: Site) -> None:
    ceremony = site.started()
    site.run(ceremony)
    RootKey.objects.create(vault=site.vault, curve="ED25519", root_extended_public_key="other")
    drive(ceremony)
    stored = fresh(ceremony.request)
    assert (stored.state, stored.state_reason) == ("Failed", "the vault has root keys meanwhile")
    assert RootKey.objects.count() == 1


class BadDealer(Signer):
    """Deals one share that its recipient cannot open (test 23)."""

    def envelope(self, ceremony: Ceremony, round: int, body: bytes, **changes: object) -> bytes:
        if round == 1:
            deal = parse_deal(context_of(ceremony), self.place(ceremony), body)
            first, share = deal.sealed_shares
            body = replace(deal, sealed_shares=(first, share[:-1] + bytes([share[-1] ^ 1]))).encode()
        return super().envelope(ceremony, round, body, **changes)


def test_r22_a_complaint_ends_the_ceremony_at_once(site: Site) -> None:
    _, victim, honest = site.signers
    bad = site.signers[2] = BadDealer(honest.name, honest.signing, honest.encryption)
    ceremony = site.started()
    for signer in site.signers:
        signer.begin(ceremony)
    for signer in site.signers:
        signer.receive(ceremony)
    assert fresh(ceremony.request).state == "Running"
    # Nobody has to leave, and no clock has to run out.
    victim.receive(ceremony)
    stored = fresh(ceremony.request)
    assert (stored.state, stored.failed_node_ids) == ("Failed", [bad.node_id])
    assert stored.state_reason.startswith("Holder C broke the protocol: ")


@pytest.mark.slow
@pytest.mark.parametrize(
    "body", [Complaint(bytes(32), 3, bytes(32)).encode(), b"nonsense"], ids=["complaint", "nonsense"]
)
def test_r22_a_complaint_that_came_early_is_judged_when_its_round_is_complete(
    site: Site, body: bytes
) -> None:
    alice, bob, carol = site.signers
    ceremony = site.started()
    alice.begin(ceremony)
    bob.send(ceremony, 2, body)
    assert fresh(ceremony.request).state == "Running"
    for signer in (bob, carol):
        signer.begin(ceremony)
    for signer in site.signers:
        signer.receive(ceremony)
    alice.receive(ceremony)
    assert fresh(ceremony.request).state == "Running"
    carol.receive(ceremony)
    stored = fresh(ceremony.request)
    assert (stored.state, stored.failed_node_ids) == ("Failed", [bob.node_id])
    # Not all have prepared: another attempt may take its place.
    assert Ceremony.objects.get(pk=ceremony.pk).state == "failed"


def test_provable_blame_counts_more_than_the_leavers_word(site: Site) -> None:
    alice, victim, bad = site.signers
    ceremony = site.started()
    for signer in (alice, victim):
        signer.begin(ceremony)
    bad.send(ceremony, 0, b"no hello")
    alice.abort(ceremony, 1, code="bad_share", message="cannot go on", blamed=victim.place(ceremony))
    stored = fresh(ceremony.request)
    assert stored.failed_node_ids == [bad.node_id]
    assert stored.state_reason.startswith("Holder C broke the protocol: ")


def test_silent_holders_are_named_after_the_round_timeout(site: Site, settings: Settings) -> None:
    ceremony = site.started()
    site.signers[0].begin(ceremony)
    drive(ceremony)
    assert fresh(ceremony.request).state == "Running"
    settings.QUORATE = {**settings.QUORATE, "ROUND_TIMEOUT_S": 0}
    drive(ceremony)
    stored = fresh(ceremony.request)
    assert stored.state == "Failed"
    assert stored.state_reason == "timed out in round 1 of 4 waiting for Holder B, Holder C"
    assert stored.failed_node_ids == [signer.node_id for signer in site.signers[1:]]


def test_proof_counts_more_than_silence(site: Site) -> None:
    alice, bob, _ = site.signers
    ceremony = site.started()
    alice.begin(ceremony)
    bob.send(ceremony, 0, b"no hello")
    Ceremony.objects.update(deadline=ceremony.started_at)
    drive(ceremony)
    stored = fresh(ceremony.request)
    assert stored.failed_node_ids == [bob.node_id]
    assert stored.state_reason.startswith("Holder B broke the protocol: ")


@pytest.mark.slow
def test_r25_the_certificate_is_made_from_the_messages(site: Site) -> None:
    """All members have activated and fallen silent until the deadline: their key is not called failed."""
    ceremony = site.started()
    site.run(ceremony)
    assert not ShareSet.objects.exists()
    Ceremony.objects.update(deadline=ceremony.started_at)
    # The last message has rung for the driver.
    assert drive(ceremony)
    assert fresh(ceremony.request).state == "Succeeded"
    certificate = site.signers[0].certificate
    assert certificate is not None
    assert bytes(ShareSet.objects.get().certificate) == certificate.encode()


@pytest.mark.slow
def test_r25_messages_that_somebody_altered_make_no_key(site: Site) -> None:
    ceremony = site.started()
    site.run(ceremony)
    row = Message.objects.filter(round=3).earliest("sender")
    envelope = Envelope.parse(bytes(row.envelope))
    row.envelope = replace(envelope, body=envelope.body[:-64] + bytes(64)).encode()
    row.save()
    Ceremony.objects.update(deadline=ceremony.started_at)
    drive(ceremony)
    assert fresh(ceremony.request).state == "Failed"
    assert not ShareSet.objects.exists()
    assert not RootKey.objects.exists()


@pytest.mark.slow
def test_r25_nobody_can_fail_a_ceremony_whose_messages_are_in(site: Site) -> None:
    ceremony = site.started()
    site.run(ceremony)
    site.signers[2].abort(ceremony, 3, code="operator", message="too late")
    node_decisions.refuse(
        node=site.signers[1].row,
        value={"digest": ceremony.request.digest, "code": "late", "message": "too late"},
    )
    assert not supervisor.fail(ceremony, actor=site.actor, reason="too late", blamed=[])
    Ceremony.objects.update(deadline=ceremony.started_at)
    assert fresh(ceremony.request).state == "Running"
    drive(ceremony)
    assert fresh(ceremony.request).state == "Succeeded"


def test_r15_deadline_ends_a_ceremony_that_still_moves(site: Site) -> None:
    ceremony = site.started()
    Ceremony.objects.update(deadline=ceremony.started_at)
    site.signers[0].begin(ceremony)
    drive(ceremony)
    assert fresh(ceremony.request).state_reason.startswith("reached its deadline in round 1 of 4")


def test_spoilt_rows_end_the_request_at_the_deadline(site: Site) -> None:
    ceremony = site.started()
    TssRequest.objects.update(manifest="{}")
    Ceremony.objects.update(deadline=ceremony.started_at)
    for attempt in range(1, supervisor._MAX_TRIES + 1):
        if attempt < supervisor._MAX_TRIES:
            with pytest.raises(WireError):
                drive(ceremony)
            assert fresh(ceremony.request).state == "Running"
    drive(ceremony)
    stored = fresh(ceremony.request)
    assert (stored.state, stored.failed_node_ids) == ("Failed", [])
    assert stored.state_reason.startswith("internal error of the coordinator")


def test_spoilt_request_still_expires(site: Site) -> None:
    request = site.approved()
    TssRequest.objects.update(manifest="{}", expires_at=request.created_at)
    run_job(JobKind.START_CEREMONY, request.id)
    assert fresh(request).state == "Expired"


@pytest.mark.slow
def test_r24_one_ceremony_of_a_vault_at_a_time(site: Site, django_capture_on_commit_callbacks: Any) -> None:
    second_group = site.new_group()
    first = site.started()
    waiting = site.approved(second_group)
    run_job(JobKind.START_CEREMONY, waiting.id)
    assert fresh(waiting).state == "Approved"
    assert Ceremony.objects.count() == 1
    # The end of the first one rings the other, which then starts.
    assert jobs.due() == []
    with django_capture_on_commit_callbacks(execute=True):
        site.signers[0].abort(first, 0, code="operator", message="stopped")
    run_job(JobKind.START_CEREMONY, waiting.id)
    assert fresh(waiting).state == "Running"


@pytest.mark.slow
def test_request_whose_intent_no_longer_holds_is_unsatisfiable(site: Site) -> None:
    second_group = site.new_group()
    first = site.started()
    waiting = site.approved(second_group)
    site.run(first)
    drive(first)
    stored = fresh(waiting)
    assert (stored.state, stored.state_reason) == ("Unsatisfiable", "the vault has root keys meanwhile")


@pytest.mark.slow
def test_new_request_after_a_failure(site: Site) -> None:
    first = site.started()
    site.signers[0].abort(first, 0, code="restarted", message="the node was restarted")
    second = site.started()
    assert second.session_id != first.session_id
    drive(second)
    assert fresh(second.request).state == "Running", "nobody has left this one"
    site.run(second)
    drive(second)
    assert fresh(second.request).state == "Succeeded"


@pytest.mark.slow
def test_machine_restored_between_rounds_goes_on(site: Site) -> None:
    """R23: the same bytes again; the mailbox takes them as the same message."""
    ceremony = site.started()
    for signer in site.signers:
        signer.begin(ceremony)
    alice = site.signers[0]
    state = alice.machine.to_bytes()
    alice.receive(ceremony)
    alice.machine = Dealing.from_bytes(context_of(ceremony), state, alice.sign)
    alice.receive(ceremony)
    for signer in site.signers[1:]:
        signer.receive(ceremony)
    while any(signer.certificate is None for signer in site.signers):
        for signer in site.signers:
            signer.receive(ceremony)
    assert fresh(ceremony.request).state == "Running"

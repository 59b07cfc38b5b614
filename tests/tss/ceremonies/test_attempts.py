"""Failed ceremony attempts: which nodes are excluded next, and what is retried automatically (R20, R21)."""

from datetime import timedelta

import pytest
from django.utils import timezone
from pytest_django import Settings

from tests.fixture_cache import cached_setup
from tests.tss.request_helpers import from_main
from tests.tss.sign_requests import submit_refusal
from tests.tss.simulation import SimulatedCoordinator, drive_ceremony, reload_request, submit_envelope
from tss import services
from tss.ceremonies.attempts import AttemptFailure, BlameHistory
from tss.errors import ItemRefused
from tss.models import Ceremony, RequestEvent, TssRequest
from vaults import services as vaults
from vaults.errors import ServiceError
from vaults.models import Group, Vault


@pytest.fixture
def keyed(db: None) -> SimulatedCoordinator:
    """A 2-of-4 Main group in which all four approve, so that each of the two dealers has a substitute."""
    coordinator = cached_setup(SimulatedCoordinator.with_key, 4)
    policy = coordinator.vault.policy.replace('"required_approvals":2', '"required_approvals":4')
    assert policy != coordinator.vault.policy
    Vault.objects.update(policy=policy)
    return coordinator


@pytest.fixture
def side_group(keyed: SimulatedCoordinator) -> Group:
    return keyed.new_group(type="SigningGroup", signers=keyed.join("Desk", "Server"))


def time_out(ceremony: Ceremony, settings: Settings) -> TssRequest:
    settings.QUORATE = settings.QUORATE | {"ROUND_TIMEOUT_S": 0}
    drive_ceremony(ceremony)
    settings.QUORATE = settings.QUORATE | {"ROUND_TIMEOUT_S": 60}
    return reload_request(ceremony.request)


def begin_all_but(coordinator: SimulatedCoordinator, ceremony: Ceremony, *absent: str) -> None:
    for signer in coordinator.participants(ceremony):
        if signer.node_id not in absent:
            signer.begin(ceremony)


def refuse_retry(coordinator: SimulatedCoordinator, request: TssRequest) -> str:
    with pytest.raises(ServiceError) as caught:
        services.retry_request(actor=coordinator.actor, request=request)
    return caught.value.message


def test_r21_proven_faults_mark_a_node_guilty_and_accusations_only_unreliable() -> None:
    """Who accuses another may be the cheat. Where shares are made it is there again, whoever deals."""
    dealing, signing = (Ceremony(changes_shares=each, dealers=["a", "b"]) for each in (True, False))
    b, pair = frozenset("b"), frozenset({frozenset("ab")})
    silent, proven, accused = (
        AttemptFailure(("b",)),
        AttemptFailure(("b",), proven=True),
        AttemptFailure(("b",), accuser="a"),
    )
    for ceremony, failure, blamed in (
        (dealing, proven, BlameHistory(guilty=b)),
        (dealing, accused, BlameHistory(unreliable=b)),
        (dealing, AttemptFailure(()), BlameHistory()),
        (signing, proven, BlameHistory(guilty=b)),
        (signing, accused, BlameHistory(failed_together=pair)),
        (signing, silent, BlameHistory(unreliable=b)),
        (signing, AttemptFailure(()), BlameHistory(failed_together=pair)),
    ):
        assert BlameHistory().with_failure(ceremony, failure) == blamed
    assert BlameHistory(guilty=b).with_failure(dealing, silent) == BlameHistory(guilty=b)
    assert BlameHistory(unreliable=b).with_failure(dealing, proven) == BlameHistory(guilty=b)


def test_r21_silent_dealer_is_replaced_in_an_automatic_retry(
    keyed: SimulatedCoordinator, side_group: Group, settings: Settings
) -> None:
    ceremony = keyed.started(side_group, **from_main(keyed))
    silent, other = ceremony.dealers
    begin_all_but(keyed, ceremony, silent)
    request = time_out(ceremony, settings)
    name = keyed.signer(silent).name
    assert (request.state, request.attempt) == ("Approved", 2)
    assert request.state_reason == f"retrying automatically without {name}"
    events = RequestEvent.objects.filter(request=request, kind="transition").order_by("-version")[:2]
    assert [(event.state, event.actor) for event in events] == [
        ("Approved", "system:retry"),
        ("Failed", "system:driver"),
    ]
    second = keyed.start(request)
    assert second.session_id != ceremony.session_id
    assert silent not in second.dealers
    assert other in second.dealers
    assert keyed.finish(second).state == "Succeeded"


def test_r21_guilty_dealer_is_left_out_before_a_silent_one(
    keyed: SimulatedCoordinator, side_group: Group, settings: Settings
) -> None:
    first = keyed.started(side_group, **from_main(keyed))
    guilty = keyed.signer(first.dealers[0])
    guilty.send(first, 0, b"one")
    with pytest.raises(Exception, match="different message"):
        guilty.send(first, 0, b"two")
    second = keyed.start(reload_request(first.request))
    silent = second.dealers[0]
    begin_all_but(keyed, second, silent)
    third = keyed.start(time_out(second, settings))
    assert third.attempt == 3
    assert guilty.node_id not in third.dealers
    assert silent not in third.dealers
    # No more than three attempts begin by themselves. A further one takes a silent dealer, never the guilty.
    begin_all_but(keyed, third, third.dealers[0])
    request = time_out(third, settings)
    assert (request.state, request.retryable) == ("Failed", True)
    services.retry_request(actor=keyed.actor, request=request)
    fourth = keyed.start(reload_request(request))
    assert guilty.node_id not in fourth.dealers
    assert keyed.finish(fourth).state == "Succeeded"


def test_r30_quarantined_dealer_is_not_a_dealer_in_the_next_attempt(keyed: SimulatedCoordinator) -> None:
    ceremony = keyed.started(type="Refresh")
    behind = keyed.signer(ceremony.dealers[0])
    submit_refusal(behind, ceremony.request, "quarantined")
    request = reload_request(ceremony.request)
    assert (request.state, request.attempt) == ("Approved", 2)
    assert behind.node_id not in keyed.start(request).dealers


def test_silent_receiver_fails_the_request_until_it_is_retried_manually(
    keyed: SimulatedCoordinator, side_group: Group, settings: Settings
) -> None:
    """No other node can replace a holder of the new group."""
    ceremony = keyed.started(side_group, **from_main(keyed))
    desk = keyed.others[0]
    begin_all_but(keyed, ceremony, desk.node_id)
    request = time_out(ceremony, settings)
    assert (request.state, request.retryable, request.failed_node_ids) == ("Failed", True, [desk.node_id])
    services.retry_request(actor=keyed.actor, request=request)
    second = keyed.start(reload_request(request))
    assert (second.attempt, second.dealers) == (2, ceremony.dealers)
    assert keyed.finish(second).state == "Succeeded"


def test_request_cannot_be_retried_after_a_receiver_equivocates(
    keyed: SimulatedCoordinator, side_group: Group
) -> None:
    ceremony = keyed.started(side_group, **from_main(keyed))
    desk = keyed.others[0]
    desk.send(ceremony, 0, b"one")
    with pytest.raises(Exception, match="different message"):
        desk.send(ceremony, 0, b"two")
    request = reload_request(ceremony.request)
    assert (request.state, request.retryable) == ("Failed", False)
    assert refuse_retry(keyed, request).startswith("The request cannot be retried: ")


def test_silent_dealer_is_kept_if_no_other_holder_has_approved(
    coordinator: SimulatedCoordinator, settings: Settings
) -> None:
    """Exactly t holders approved: there is nobody else to deal."""
    coordinator.succeeded()
    side = coordinator.new_group(type="SigningGroup", signers=coordinator.join("Desk", "Server"))
    request = coordinator.request(side, **from_main(coordinator))
    for signer in (*coordinator.signers[:2], *coordinator.others):
        signer.decide(request)
    ceremony = coordinator.start(reload_request(request))
    silent = ceremony.dealers[0]
    begin_all_but(coordinator, ceremony, silent)
    request = time_out(ceremony, settings)
    assert (request.state, request.retryable, request.failed_node_ids) == ("Failed", True, [silent])
    # Whoever timed out is taken again where nobody else is left.
    services.retry_request(actor=coordinator.actor, request=request)
    assert silent in coordinator.start(reload_request(request)).dealers


def test_blame_in_an_abort_is_unproven_and_leaves_the_request_retryable(
    keyed: SimulatedCoordinator, side_group: Group
) -> None:
    """A receiver blames another one: a retry is for people to decide, and it is possible."""
    ceremony = keyed.started(side_group, **from_main(keyed))
    desk, server = keyed.others
    desk.abort(ceremony, 0, code="bad_share", message="no good", blamed=server.place(ceremony))
    request = reload_request(ceremony.request)
    assert (request.state, request.retryable, request.failed_node_ids) == ("Failed", True, [server.node_id])
    assert not Ceremony.objects.get(pk=ceremony.pk).proven


def test_r20_request_cannot_be_retried_after_five_failed_attempts(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.approved()
    for attempt in range(1, 6):
        ceremony = coordinator.start(reload_request(request))
        assert ceremony.attempt == attempt
        coordinator.signers[0].abort(ceremony, 0, code="restarted", message="the node was restarted")
        stored = reload_request(request)
        assert (stored.state, stored.retryable) == ("Failed", attempt < 5)
        if stored.retryable:
            services.retry_request(actor=coordinator.actor, request=stored)
    assert refuse_retry(coordinator, reload_request(request)).startswith("The request cannot be retried: ")
    assert len(set(Ceremony.objects.values_list("session_id", flat=True))) == 5


@pytest.mark.parametrize("seconds_ago", [0, 1])
def test_expired_request_is_not_retryable(
    coordinator: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch, seconds_ago: int
) -> None:
    ceremony, now = coordinator.started(), timezone.now()
    TssRequest.objects.update(expires_at=now - timedelta(seconds=seconds_ago))
    monkeypatch.setattr(timezone, "now", lambda: now)
    coordinator.signers[0].abort(ceremony, 0, code="restarted", message="the node was restarted")
    assert not reload_request(ceremony.request).retryable


def test_ceremonies_of_one_vault_take_turns_and_of_two_vaults_run_at_once(
    coordinator: SimulatedCoordinator,
) -> None:
    coordinator.succeeded()
    first = coordinator.started(type="Refresh")
    side = coordinator.new_group(type="SigningGroup", signers=coordinator.join("Desk", "Server"))
    waiting = coordinator.approved(side, **from_main(coordinator))
    coordinator.start_job(waiting)
    assert reload_request(waiting).state == "Approved"
    vault = vaults.create_vault(
        actor=coordinator.actor, organisation=coordinator.organisation, name="Other", type="Org-Controlled"
    )
    elsewhere = coordinator.started(coordinator.new_group(vault=vault))
    assert set(Ceremony.objects.filter(state="open")) == {first, elsewhere}
    # The Refresh supersedes what the other request wanted to deal from: it never starts.
    assert coordinator.finish(first).state == "Succeeded"
    assert reload_request(waiting).state == "Unsatisfiable"
    assert coordinator.finish(elsewhere).state == "Succeeded"


def test_request_that_waited_for_its_turn_runs_when_the_other_one_fails(
    coordinator: SimulatedCoordinator,
) -> None:
    coordinator.succeeded()
    first = coordinator.started(type="Refresh")
    side = coordinator.new_group(type="SigningGroup", signers=coordinator.join("Desk", "Server"))
    waiting = coordinator.approved(side, **from_main(coordinator))
    coordinator.start_job(waiting)
    coordinator.signers[0].abort(first, 0, code="operator", message="stopped")
    # Its end rings for whoever waits.
    assert coordinator.finish(coordinator.start(waiting)).state == "Succeeded"


def test_message_of_an_earlier_attempt_is_refused(coordinator: SimulatedCoordinator) -> None:
    alice = coordinator.signers[0]
    first = coordinator.started()
    alice.begin(first)
    old = alice.envelope(first, 1, b"a deal")
    coordinator.signers[1].abort(first, 0, code="restarted", message="the node was restarted")
    services.retry_request(actor=coordinator.actor, request=reload_request(first.request))
    second = coordinator.start(reload_request(first.request))
    assert second.session_id != first.session_id
    with pytest.raises(ItemRefused) as caught:
        submit_envelope(node=alice.row, data=old)
    assert caught.value.code == "closed"
    assert not second.messages.exists()

"""A request waits for the offline nodes that it needs, and blames no node for going offline."""

from contextlib import closing
from datetime import timedelta

import pytest
from django.utils import timezone

from product import VERSION
from tests.tss.real_nodes import CoordinatorWithRealNodes
from tests.tss.request_helpers import go_offline
from tests.tss.simulation import reload_request
from tests.wire.builders import BATCH
from tss import job_queue, metrics
from tss.ceremonies.supervisor import supervise_ceremony
from tss.models import Ceremony, TssRequest
from tss.nodes.last_seen import update_last_seen
from tss.reports.explanation import explain_request


def waiting_signature(coordinator):
    """Return a Sign request that the first two holders have approved, and that waits for the first."""
    request, (first, second, _) = coordinator.request(type="Sign", batch=BATCH), coordinator.signers
    first.decide(request)
    go_offline(first.node_id)
    second.decide(request)
    coordinator.start_job(request)
    request = reload_request(request)
    assert (request.state, request.attempt, request.ceremonies.count()) == ("Approved", 1, 0)
    assert job_queue.list_due_jobs() == []
    return request


@pytest.mark.core
def test_the_return_of_the_needed_node_starts_the_request(keyed, django_capture_on_commit_callbacks):
    request, (needed, _, spare) = waiting_signature(keyed), keyed.signers
    go_offline(spare.node_id)
    (reason,) = explain_request(request)["waiting_for"]
    assert (reason["code"], reason["node_ids"]) == ("node_offline", [needed.node_id])
    with django_capture_on_commit_callbacks(execute=True):
        update_last_seen(needed.row, VERSION)
    assert job_queue.list_due_jobs() == [("start_ceremony", request.id)]
    assert keyed.start(request).attempt == 1


def test_another_approval_replaces_the_offline_holder(keyed, django_capture_on_commit_callbacks):
    request = waiting_signature(keyed)
    with django_capture_on_commit_callbacks(execute=True):
        keyed.signers[2].decide(request)
    assert job_queue.list_due_jobs() == [("start_ceremony", request.id)]
    assert set(keyed.start(request).dealers) == {each.node_id for each in keyed.signers[1:]}


def test_a_waiting_request_still_expires(keyed):
    request = waiting_signature(keyed)
    TssRequest.objects.filter(pk=request.pk).update(expires_at=timezone.now())
    keyed.start_job(request)
    assert reload_request(request).state == "Expired"


@pytest.mark.parametrize(
    ("state", "unseen_s", "is_stuck"),
    [("Approved", 3600, False), ("Approved", 0, True), ("Running", 3600, True)],
)
def test_waiting_for_a_laptop_does_not_count_as_stuck_signing(keyed, state, unseen_s, is_stuck):
    request = waiting_signature(keyed)
    go_offline(keyed.signers[0].node_id, seconds=unseen_s)
    TssRequest.objects.filter(pk=request.pk).update(state=state)
    oldest = next(each for each in metrics.collect() if each.name == "quorate_signing_oldest_seconds")
    assert (oldest.samples[0].value > 0) == is_stuck


def test_a_policy_change_needs_no_node_online(keyed):
    request = keyed.approved(type="PolicyChange", target_group_id="", policy={"required_approvals": 3})
    go_offline(*(each.node_id for each in keyed.signers))
    assert [each["code"] for each in explain_request(request)["waiting_for"]] == ["queued"]
    keyed.start_job(request)
    assert reload_request(request).state == "Succeeded"


@pytest.mark.parametrize(("unseen_s", "state"), [(0, "Failed"), (3300, "Running"), (3600, "Approved")])
def test_only_a_silent_node_that_is_online_is_blamed(coordinator, settings, unseen_s, state):
    limits = {"ROUND_TIMEOUT_S": 3600, "NODE_ONLINE_S": 3600, "CEREMONY_DEADLINE_S": 7200}
    settings.QUORATE = settings.QUORATE | limits
    ceremony, (silent, *others) = coordinator.started(), coordinator.signers
    for signer in others:
        signer.begin(ceremony)
        go_offline(signer.node_id, seconds=0)
    go_offline(silent.node_id, seconds=unseen_s)
    Ceremony.objects.update(progress_at=timezone.now() - timedelta(hours=1))
    supervise_ceremony(ceremony.pk)
    assert reload_request(ceremony.request).state == state
    assert Ceremony.objects.get().blamed_node_ids == ([silent.node_id] if state == "Failed" else [])


@pytest.mark.django_db
@pytest.mark.parametrize("steps", range(4))
def test_a_real_node_that_sleeps_past_its_own_deadline_still_gets_its_share(tmp_path, monkeypatch, steps):
    with closing(CoordinatorWithRealNodes(tmp_path)) as coordinator:
        for name in ("Alice", "Bob"):
            coordinator.join(name)
        request = coordinator.ask("KeyGen", coordinator.group("Alice", "Bob"))
        while request.state != "Running":
            coordinator.step(request)
        for _ in range(steps + 1):
            coordinator.step(request)
        bob = coordinator.nodes.pop("Bob")
        for _ in range(3):
            coordinator.step(request)
        go_offline(bob.identity.node_id)
        Ceremony.objects.update(deadline=timezone.now(), look_at=None)
        for _ in range(3):
            coordinator.step(request)
        assert request.state in ("Approved", "Failed")
        coordinator.nodes["Bob"] = bob
        with monkeypatch.context() as hours_later:
            hours_later.setattr("signers.workflow.ceremonies.ceremony_runner.DEADLINE_MS", -1)
            for node in coordinator.nodes.values():
                node.runner.enforce_deadlines()
        for _ in range(15):
            coordinator.step(request)
        assert (request.state, len(bob.keys())) == ("Succeeded", 1), coordinator.logs()
        assert request.attempt <= 2

"""Time in which no node could reach the coordinator does not count against any participant."""

from datetime import timedelta

import pytest
from django.db.models import F
from django.utils import timezone

from product import VERSION
from tests.tss.simulation import drive_ceremony, reload_request
from tss.ceremonies.failure_reasons import classify_failure
from tss.models import Ceremony
from tss.nodes.last_seen import update_last_seen
from vaults.models import Node


def pass_time(seconds):
    shift = timedelta(seconds=seconds)
    Ceremony.objects.update(progress_at=F("progress_at") - shift, deadline=F("deadline") - shift)
    Node.objects.update(last_seen_at=F("last_seen_at") - shift)


def reconnect(*signers):
    for signer in signers:
        update_last_seen(signer.row, VERSION)


@pytest.fixture
def ceremony(coordinator, monkeypatch):
    # The ceremony is moved back in time, to before any jump of the clock that an earlier test has caused.
    monkeypatch.setattr("foundation.runtime.db_clock._last_jump", None)
    Node.objects.update(last_seen_at=timezone.now())
    return coordinator.started()


@pytest.mark.core
@pytest.mark.parametrize("first", ["worker", "node"])
def test_a_ceremony_outlasts_an_outage_whoever_comes_back_first(coordinator, ceremony, first):
    pass_time(75)
    if first == "worker":
        drive_ceremony(ceremony)
    reconnect(coordinator.signers[0])
    drive_ceremony(ceremony)
    assert coordinator.finish(ceremony).state == "Succeeded"
    assert Ceremony.objects.count() == 1


def test_a_node_that_stays_silent_while_the_others_call_is_still_named(coordinator, ceremony):
    pass_time(75)
    coordinator.signers[0].begin(ceremony)
    for _ in range(3):
        reconnect(*coordinator.signers)
        pass_time(21)
    drive_ceremony(ceremony)
    assert "timed out in round 1" in reload_request(ceremony.request).state_reason


@pytest.mark.parametrize("first", ["worker", "node"])
def test_an_outage_beyond_the_deadline_blames_nobody_and_is_retried(coordinator, ceremony, first):
    pass_time(3600)
    drive_ceremony(ceremony) if first == "worker" else reconnect(coordinator.signers[0])
    ceremony.refresh_from_db()
    failure = classify_failure(ceremony)
    assert (ceremony.state, failure.code, failure.node_ids) == ("failed", "node_offline", ())
    assert reload_request(ceremony.request).state == "Approved"

"""Nodes hear of a request even if the web process died between its commit and its wake-up."""

from datetime import timedelta

import pytest
from django.utils import timezone

from tests.tss.sign_requests import start_signing
from tests.tss.submitting import submit_items
from tss import tasks
from tss.models import Ceremony, TssRequest
from tss.sync import lost_wakeups

pytestmark = pytest.mark.embedded


def test_the_undecided_voters_of_a_recent_request_are_woken_again(coordinator, monkeypatch):
    request, now = coordinator.request(), timezone.now()
    decided, *undecided = coordinator.voters(request)
    decided.decide(request)
    woken = []
    monkeypatch.setattr(lost_wakeups, "wake_nodes", woken.append)
    monkeypatch.setattr(timezone, "now", lambda: now)

    def woken_at_age(seconds):
        TssRequest.objects.update(created_at=now - timedelta(seconds=seconds))
        tasks.repeat_wakeups()
        return woken.pop() if woken else set()

    assert woken_at_age(5) == {signer.node_id for signer in undecided} != set()
    # The first wake-up is on its way; later the request waits for people, who need no wake-up.
    assert woken_at_age(1) == woken_at_age(60) == set()
    TssRequest.objects.update(state="Cancelled")
    assert woken_at_age(5) == set()


@pytest.mark.core
def test_the_participants_that_have_missed_a_start_order_are_woken_again(keyed, monkeypatch):
    ceremony, rounds = start_signing(keyed)
    present, envelope = rounds.in_order[0]
    submit_items(present, messages=[envelope])
    woken, now = set(), timezone.now()
    monkeypatch.setattr(lost_wakeups, "wake_nodes", woken.update)
    monkeypatch.setattr(timezone, "now", lambda: now)

    def woken_at_age(seconds):
        woken.clear()
        Ceremony.objects.update(started_at=now - timedelta(seconds=seconds))
        tasks.repeat_wakeups()
        return set(woken)

    assert woken_at_age(5) == set(ceremony.dealers) - {present.node_id} != set()
    assert woken_at_age(1) == woken_at_age(60) == set()

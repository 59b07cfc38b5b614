"""Retention: temporary data is deleted, and data that proves something is preserved."""

import re
from datetime import timedelta
from itertools import count, repeat
from types import SimpleNamespace

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from foundation.events import event_feed
from foundation.events.models import OutboxEvent
from foundation.runtime import pruning
from tests.tss.key_transfers import ALLOWED, export_params
from tests.tss.request_helpers import overwrite_policy
from tests.tss.sign_requests import sign_params
from tests.tss.simulation import SimulatedCoordinator, reload_request, submit_envelope
from tss import metrics, retention, tasks
from tss.errors import ItemRefused
from tss.models import Ceremony, Evidence, Message, RequestEvent
from tss.nodes.sync_response import build_sync_response
from tss.nodes.sync_rows import SyncCursor
from tss.reports.verification_documents import build_export_package, build_receipt
from vaults.models import SignedRequest

pytestmark = pytest.mark.embedded


def prune_after(**later: float) -> dict[str, int]:
    return retention.prune(timezone.now() + timedelta(**later))


def test_a_failed_ceremony_keeps_its_messages_for_a_week_and_its_evidence_for_ever(
    coordinator: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pruning, "BATCH_SIZE", 2)
    ceremony = coordinator.started()
    for signer in coordinator.signers:
        signer.send(ceremony, 0, b"hello")
    alice = coordinator.signers[0]
    with pytest.raises(ItemRefused):
        submit_envelope(node=alice.row, data=alice.envelope(ceremony, 0, b"other"))
    events = RequestEvent.objects.count()
    assert [prune_after(hours=hours)["messages"] for hours in (0, 1, 167, 169)] == [0, 0, 0, 3]
    assert not Message.objects.exists()
    assert Evidence.objects.count() == 1
    assert RequestEvent.objects.count() == events


def test_messages_of_an_open_ceremony_stay(coordinator: SimulatedCoordinator) -> None:
    ceremony = coordinator.started()
    coordinator.signers[0].send(ceremony, 0, b"hello")
    assert prune_after(days=30)["messages"] == 0


def test_a_signature_loses_its_messages_after_the_grace_period_and_a_key_gen_does_not(keyed, monkeypatch):
    # The KeyGen is cached, so it can be more than an hour old in a long run.
    monkeypatch.setattr(metrics, "_HOUR", timedelta(days=1))
    of_key_gen = Message.objects.count()
    ceremony = keyed.started(**sign_params())
    request = keyed.sign(ceremony)
    receipt, last = build_receipt(request), ceremony.messages.latest("id")
    sender = next(each for each in keyed.participants(ceremony) if each.place(ceremony) == last.sender)
    assert prune_after(minutes=9)["messages"] == 0
    submit_envelope(node=sender.row, data=bytes(last.envelope))
    assert prune_after(minutes=11)["messages"] == 4
    assert Message.objects.count() == of_key_gen > 0
    assert build_receipt(reload_request(request)) == receipt
    # A signer that returns late is told the outcome, and its repeated message changes nothing.
    response = build_sync_response(sender.row, SyncCursor(frozenset(), {ceremony.pk: 1}, {}))
    assert ([each["state"] for each in response.ended], response.messages) == (["succeeded"], [])
    with pytest.raises(ItemRefused, match="its state is succeeded"):
        submit_envelope(node=sender.row, data=bytes(last.envelope))
    assert not Evidence.objects.exists()
    phases = {phase: len(seconds) for phase, seconds in metrics._measure_phases().items()}
    assert (phases["queue"], phases["round_0"], phases["certificate"]) == (2, 1, 1)
    assert prune_after(days=8)["messages"] == of_key_gen


def test_the_grace_period_counts_from_the_success(keyed):
    ceremony = keyed.started(**sign_params())
    keyed.sign(ceremony)
    Ceremony.objects.filter(pk=ceremony.pk).update(finished_at=timezone.now() + timedelta(minutes=5))
    assert [prune_after(minutes=minutes)["messages"] for minutes in (11, 16)] == [0, 4]


def test_an_export_and_a_signature_with_evidence_keep_their_messages_for_a_week(keyed):
    ceremony = keyed.started(**sign_params())
    keyed.sign(ceremony)
    overwrite_policy(keyed, **ALLOWED)
    export = keyed.sign(keyed.started(**export_params(keyed)))
    Evidence.objects.create(ceremony=ceremony, kind="equivocation", sender=1, round=0, first=b"", second=b"")
    assert prune_after(days=6)["messages"] == 0
    assert build_export_package(export)["messages"]
    prune_after(days=8)
    assert not Message.objects.exists()


def test_a_shortened_retention_period_applies_to_existing_messages_within_a_day(keyed, settings):
    assert prune_after(hours=1)["messages"] == 0
    settings.QUORATE = settings.QUORATE | {"MAILBOX_RETENTION_S": 60}
    assert prune_after(hours=26)["messages"] > 0


def test_pruning_loads_no_content_and_does_not_rescan_retained_messages(keyed):
    keyed.sign(keyed.started(**sign_params()))
    with CaptureQueriesContext(connection) as first:
        assert prune_after(hours=1)["messages"] == 4
    with CaptureQueriesContext(connection) as second:
        prune_after(hours=2)
    with CaptureQueriesContext(connection) as last:
        assert prune_after(days=40)["events"] > 0
    assert [query["sql"].count("tss_ceremony") for query in second] == [0] * len(second)
    assert not [query for query in (*first, *last) if re.search(r'"(envelope|data|body)"', query["sql"])]


def test_a_run_shares_its_time_between_the_tables_and_then_stops(monkeypatch):
    seconds = count()
    monkeypatch.setattr(pruning, "time", SimpleNamespace(monotonic=lambda: next(seconds) / 2))
    deleted = pruning.run_in_turns({"endless": repeat(500), "small": iter([3, 4])})
    assert deleted == {"endless": 6 * 500, "small": 7}


@pytest.mark.django_db
def test_one_thread_of_a_worker_prunes_at_a_time(monkeypatch):
    runs = []
    monkeypatch.setattr(retention, "prune", lambda: (runs.append(1), tasks.prune_expired_rows()))
    tasks.prune_expired_rows()
    tasks.prune_expired_rows()
    assert len(runs) == 2


def test_stored_responses_are_kept_until_the_replay_window_has_passed(
    coordinator: SimulatedCoordinator,
) -> None:
    api_key = coordinator.actor.api_key
    assert api_key is not None
    for number, age in enumerate((0, 239, 300)):
        SignedRequest.objects.create(
            api_key=api_key,
            once_key=f"{number:064x}",
            status=200,
            body=b"{}",
            keep_until=timezone.now() + timedelta(seconds=240 - age),
        )
    assert retention.prune()["signed_requests"] == 1
    assert SignedRequest.objects.count() == 2


def test_old_events_are_pruned_except_the_newest(coordinator: SimulatedCoordinator) -> None:
    """A stream whose reader knows its number goes on after a silent month."""
    coordinator.request()
    OutboxEvent.objects.update(created_at=timezone.now() - timedelta(days=31))
    newest = event_feed.newest_sequence()
    assert retention.prune()["events"] >= 1
    assert [event.sequence for event in OutboxEvent.objects.all()] == [newest]

"""Event templates: what repeats in webhook events is stored once, and every reader gets the complete data."""

import json
from datetime import timedelta
from importlib import import_module
from types import SimpleNamespace

import pytest
from django.apps import apps
from django.db import connection
from django.utils import timezone

from foundation.events import event_feed, models, outbox
from foundation.events.models import EventTemplate, OutboxEvent
from quorate.webhooks import representation
from tests.tss.sign_requests import sign_params
from tss import retention

pytestmark = pytest.mark.embedded


@pytest.fixture
def emitted(keyed, monkeypatch):
    """The events that are emitted during the test, each with a copy of the data that it was given."""
    events, emit = [], outbox.emit

    def record(**arguments):
        data = json.loads(json.dumps(arguments["data"]))
        events.append((emit(**arguments), data))
        return events[-1][0]

    monkeypatch.setattr(outbox, "emit", record)
    return events


def sign(coordinator, **changes):
    return coordinator.sign(coordinator.started(**sign_params(**changes)))


def read_data(event):
    """Return the event's data as the JSON text that a reader in a new process gets."""
    models._load_template.cache_clear()
    return json.dumps(representation.event_fields(OutboxEvent.objects.get(pk=event.pk))["data"])


def stored_data(event):
    return OutboxEvent.objects.values_list("data", flat=True).get(pk=event.pk)


@pytest.mark.released
def test_readers_get_the_same_bytes_as_from_an_event_of_an_earlier_release(keyed, emitted):
    sign(keyed, description="Überweisung")
    assert {data["data_type"] for _, data in emitted} == {"TSSRequest", "Approval"}
    for event, data in emitted:
        earlier = OutboxEvent.objects.create(
            organisation_id=event.organisation_id, type=event.type, data=data
        )
        assert event.data == data
        assert "vault_id" not in stored_data(event)
        assert read_data(event) == read_data(earlier)
    first = emitted[0][0]
    feed = event_feed.read_events(
        organisation_id=first.organisation_id, after=first.pk - 1, until=2**62, types=(), limit=len(emitted)
    )
    assert [event.data for event in feed.events] == [data for _, data in emitted]


def test_events_of_a_second_signature_reuse_the_stored_templates(keyed, emitted):
    sign(keyed, description="one")
    templates = EventTemplate.objects.count()
    emitted.clear()
    sign(keyed, description="another")
    assert EventTemplate.objects.count() == templates
    stored = sum(len(json.dumps(stored_data(event))) for event, _ in emitted)
    assert stored < sum(len(json.dumps(data)) for _, data in emitted) / 3


def test_a_template_that_a_restore_has_lost_is_stored_again(keyed, emitted):
    sign(keyed)
    OutboxEvent.objects.all().delete()
    EventTemplate.objects.all().delete()
    emitted.clear()
    sign(keyed)
    assert [json.loads(read_data(event)) for event, _ in emitted] == [data for _, data in emitted]


def test_a_template_is_deleted_after_the_last_event_that_uses_it(keyed, emitted, monkeypatch):
    sign(keyed)
    later = timezone.now() + timedelta(days=40)
    newest, data = emitted[-1]
    retention.prune(later)
    assert OutboxEvent.objects.count() == 1
    assert json.loads(read_data(newest)) == data
    monkeypatch.setattr(outbox, "OutboxEvent", lambda **fields: OutboxEvent(created_at=later, **fields))
    event = outbox.emit(organisation_id=newest.organisation_id, type=newest.type, data=data)
    retention.prune(later)
    assert [template.key for template in EventTemplate.objects.all()] == [event.template_key]
    assert json.loads(read_data(event)) == data


@pytest.mark.released
def test_a_rollback_stores_the_complete_data_again(keyed, emitted):
    sign(keyed)
    expected = [read_data(event) for event, _ in emitted]
    migration = import_module("foundation.events.migrations.0003_event_templates")
    with connection.cursor() as cursor:
        migration.merge_templates(apps, SimpleNamespace(connection=connection, execute=cursor.execute))
    assert [json.dumps(stored_data(event)) for event, _ in emitted] == expected

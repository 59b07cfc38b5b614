"""Helpers for the tests that count queries."""

from django.db import connection
from django.test.utils import CaptureQueriesContext

from benchmarks.interfaces import _one_connection
from foundation.db.raw_sql import SEPARATOR
from quorate.webhooks import services as webhooks
from tests.tss.simulation import SYSTEM


def count_queries(act):
    # An API view may run in another thread, whose connection would not be counted.
    with _one_connection(), CaptureQueriesContext(connection) as queries:
        act()
    assert len(queries) > 0
    return sum(1 + each["sql"].count(SEPARATOR) for each in queries)


def subscribe(pipeline, *events):
    owner = pipeline.coordinator.organisation
    webhooks.create_endpoint(
        actor=SYSTEM, organisation=owner, url="https://hooks.example/", subscribed_events=[*events]
    )

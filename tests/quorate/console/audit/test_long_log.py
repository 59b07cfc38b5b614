"""A page of a long audit log reads a limited part of it, and its pages together miss no event."""

from functools import partial

import pytest
from django.db import connection
from django.urls import reverse

from foundation.audit.sequencer import append_pending
from quorate.console.audit import audit_filters
from tests.foundation.db.query_plans import count_rows_read
from tests.tss.request_helpers import create_member


def add_events(coordinator, count):
    """Add an event for each hour from 1970 on, with some times out of order. Every third is "rare"."""
    append_pending()
    connection.cursor().execute(
        """INSERT INTO audit_auditrow
            (sequence, time, organisation_id, actor, act, subject, detail, previous_hash, hash)
        SELECT 1000 + n, (n - 2 * mod(n, 2)) * 3600000::bigint, %s, 'system',
            CASE mod(n, 3) WHEN 0 THEN 'rare' ELSE 'other' END, 'x:' || n, '{}', hash, hash
        FROM audit_auditrow, generate_series(2, %s) AS n WHERE sequence = 1""",
        [str(coordinator.organisation.pk), count],
    )
    connection.cursor().execute("ANALYZE audit_auditrow")
    return reverse("desk:log", args=[coordinator.organisation.pk])


def test_no_filter_and_no_count_reads_the_whole_log(coordinator, ada, monkeypatch):
    monkeypatch.setattr(audit_filters, "_MAX_EXAMINED", 500)
    person = create_member(coordinator, "bea", "admin")
    log, table = add_events(coordinator, 20_000), reverse("admin:audit_auditrow_changelist")
    queries = "text=zzz", f"vault={coordinator.vault.pk}", f"person={person.pk}", "until=1970-06-01"
    urls = [table, *(f"{log}?{each}" for each in queries)]
    assert [url for url in urls if max(count_rows_read(partial(ada.get, url)).values()) > 6000] == []
    assert "At least 7000 " in ada.get(table, {"p": 60}).text


@pytest.mark.parametrize("until", ["", "1971-01-01"])
def test_the_pages_of_a_search_have_each_match_once(coordinator, ada, monkeypatch, until):
    monkeypatch.setattr(audit_filters, "_MAX_EXAMINED", 1)
    log, found, before = add_events(coordinator, 13), [], ""
    while before is not None:
        page = ada.get(log, {"text": "rare", "until": until, "before": before})
        found += (each.row.sequence for each in page.context["events"])
        before = page.context["next"]
        assert ('rel="next"' in page.text) == bool(before)
    assert found == [1012, 1009, 1006, 1003]

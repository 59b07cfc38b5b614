"""Reading the audit events of one request costs the same however long the log is."""

import pytest
from django.db import connection

from foundation.audit.sequencer import current_rows
from quorate.console import selectors
from tests.foundation.db.query_plans import analyse
from tests.tss.simulation import SimulatedCoordinator

pytestmark = pytest.mark.django_db


def test_a_requests_rows_are_found_by_index(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    row = current_rows().latest("sequence")
    with connection.cursor() as cursor:
        cursor.execute(
            "INSERT INTO audit_auditrow (sequence, time, organisation_id, actor, act, subject, detail, "
            "previous_hash, hash) SELECT 1000 + n, time, organisation_id, actor, act, 'thing:' || n, detail, "
            "previous_hash, hash FROM audit_auditrow, generate_series(1, 3000) AS n "
            "WHERE sequence = %s",
            [row.sequence],
        )
    analyse()
    found = selectors.audit_rows(request)
    assert "audit_by_subject" in found.explain()
    assert found[0].act == "tss_request.created"

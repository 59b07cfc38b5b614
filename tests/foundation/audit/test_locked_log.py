"""On Postgres, a locked audit table counts as unavailable, and /readyz reports it without hanging."""

import psycopg
import pytest
from django.db import connection
from django.test import Client

pytestmark = pytest.mark.django_db(transaction=True)


@pytest.mark.parametrize(("table", "check"), [("audit_pendingevent", "audit"), ("tss_ceremony", "jobs")])
def test_readiness_does_not_wait_for_a_locked_table(table: str, check: str) -> None:
    settings = connection.get_connection_params()
    address = {name: settings[name] for name in ("dbname", "host", "port", "user", "password")}
    with psycopg.connect(**address) as other:
        other.execute(f"LOCK TABLE {table} IN ACCESS EXCLUSIVE MODE")
        answer = Client().get("/readyz")
        assert (answer.status_code, answer.json()["checks"][check]) == (503, "failed")
        assert answer.json()["checks"]["database"] == "ok"
    assert Client().get("/readyz").status_code == 200

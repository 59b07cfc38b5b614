"""The indexes that every change of every request must update."""

import pytest
from django.db import connection


@pytest.mark.skipif(connection.vendor != "postgresql", reason="it reads Postgres's catalogue")
def test_a_request_enters_only_the_indexes_that_lists_and_searches_need(db):
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT indexrelid::regclass::text FROM pg_index "
            "WHERE indrelid = 'tss_tssrequest'::regclass AND indpred IS NULL"
        )
        names = {name for (name,) in cursor.fetchall()}
    lists = {"group", "vault", "organisation", "state", "vault_state", "type", "update", "expiry"}
    unique = {"tss_tssrequest_pkey", "tss_tssrequest_digest_key"}
    searches = {"request_by_text", "request_by_number", "tss_tssrequest_digest_0e197981_like"}
    assert names == unique | searches | {f"request_by_{name}" for name in lists}

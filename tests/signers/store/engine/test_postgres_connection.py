"""A node whose store is on Postgres gives up on a silent connection, and takes its lock again."""

import pytest

from signers.errors import NodeError
from signers.store.engine import postgres_connection
from signers.store.engine.postgres import open_postgres
from tests.services.databases import temporary_database
from tests.services.tcp_link import link_to


@pytest.mark.core
def test_a_silent_connection_fails_one_query_and_is_replaced(tmp_path):
    with temporary_database() as direct, link_to(direct) as (link, url):
        database = open_postgres(f"{url}?options=-c%20statement_timeout%3D15s", tmp_path)
        assert database.lock()
        assert database._connection.reply_timeout_s == 15 + postgres_connection._MARGIN_S
        database._connection.reply_timeout_s = 0.2
        link.silence()
        with pytest.raises(NodeError, match="did not reply"):
            database.rows("SELECT 1")
        assert database.rows("SELECT 1") == [(1,)]
        second = open_postgres(direct, tmp_path)
        assert not second.lock()
        second.close()
        database.close()

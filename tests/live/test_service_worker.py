"""The service signer with its own database and key, started by `quorate service-signer`.

Here the coordinator reaches Postgres through PgBouncer, from its first migration to the finished key.
"""

import os
from collections.abc import Iterator
from pathlib import Path

import psycopg
import pytest
import urllib3

from tests.live.stack import Stack, with_path
from tests.services import PgBouncer, provide_pgbouncer

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]

MEMBERS = ["alice", "bob", "service"]


@pytest.fixture
def pooler() -> Iterator[PgBouncer]:
    with provide_pgbouncer(os.environ["DATABASE_URL"]) as server:
        yield server


def test_the_service_signer_stores_its_share_in_its_own_database(tmp_path: Path, pooler: PgBouncer) -> None:
    server = os.environ["DATABASE_URL"]
    database = f"service_{os.getpid()}"
    url = with_path(server, database)
    with psycopg.connect(server, autocommit=True) as connection:
        connection.execute(f'CREATE DATABASE "{database}"')
    stack = Stack(tmp_path, pooler=pooler, service_database=url)
    try:
        stack.start()
        vault_id = stack.vault("with the service")
        request_id = stack.key_gen(vault_id, stack.group(vault_id, MEMBERS, 2))
        assert stack.finished(vault_id, request_id)["status"] == "Success"
        ready_url = f"{stack.url}/readyz?jobs=1"
        stack.wait_for(lambda: urllib3.request("GET", ready_url).status == 200, "every check to be ok")
        assert stack.manage("audit", "verify")["rows"] > 0
        stack.wait_for(lambda: stack.stored_keys("service"), "the service signer to hold the key")
        keys = [stack.stored_keys(name) for name in MEMBERS]
        assert keys[0] == keys[1] == keys[2] != set()
        # The node lives in its own database; the coordinator's knows nothing of it but its card.
        assert not (stack.nodes["service"].folder / "node.sqlite3").exists()
        with psycopg.connect(url) as own:
            assert own.execute("SELECT count(*) FROM share_sets").fetchone() == (1,)
        tables = {row[0] for row in stack.sql("SELECT tablename FROM pg_tables WHERE schemaname = 'public'")}
        assert "share_sets" not in tables
    finally:
        stack.close()
        with psycopg.connect(server, autocommit=True) as connection:
            connection.execute(f'DROP DATABASE IF EXISTS "{database}" WITH (FORCE)')

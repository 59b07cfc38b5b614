"""Private Postgres and Redis servers on loopback for tests and benchmarks. They end with the process that
uses them.

    with provide_postgres() as postgres, provide_redis() as redis:
        ... postgres.url, redis.url

The server programs come from the machine, or else from Debian packages (`programs`). The pytest plugin
(`plugin`) uses these same two functions.
"""

from tests.services.pgbouncer import PgBouncer, provide_pgbouncer
from tests.services.postgres import Postgres, provide_postgres
from tests.services.redis import Redis, provide_redis
from tests.services.server import ServiceError

__all__ = [
    "PgBouncer",
    "Postgres",
    "Redis",
    "ServiceError",
    "provide_pgbouncer",
    "provide_postgres",
    "provide_redis",
]

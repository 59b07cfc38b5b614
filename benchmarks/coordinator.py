"""A coordinator for benchmarks, with real processes and a Postgres that syncs to disk as in production."""

import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.live.stack import Stack, running_stack
from tests.services import provide_postgres, provide_redis


@contextmanager
def benchmark_stack(web_processes: int = 2, **settings: Any) -> Iterator[Stack]:
    """Run a coordinator for the duration of the block. `settings` are its environment variables."""
    with (
        provide_postgres(durable=True) as postgres,
        provide_redis() as redis,
        tempfile.TemporaryDirectory() as folder,
    ):
        os.environ["DATABASE_URL"], os.environ["REDIS_URL"] = postgres.url, redis.url
        with running_stack(Path(folder), proxied=False, web_processes=web_processes, **settings) as stack:
            yield stack

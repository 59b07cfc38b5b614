"""The pytest plugin that sets DATABASE_URL and REDIS_URL before the Django settings are read.

A server that the environment names is used. A missing server is started for this run and ends with it. The
workers of pytest-xdist inherit the environment, so they share one server, and pytest-django gives each its
own database.
"""

import contextlib
import os
from collections.abc import Generator

import pytest

from tests.services import provide_postgres, provide_redis
from tests.services.migrated_database import DUMP_VARIABLE, dump_path

SETTINGS = "config.settings.test"


@pytest.hookimpl(wrapper=True)
def pytest_load_initial_conftests(early_config: pytest.Config) -> Generator[None, object, object]:
    """Start the services before pytest-django's own hook reads the settings."""
    options = early_config.known_args_namespace
    chosen = getattr(options, "ds", None) or os.environ.get("DJANGO_SETTINGS_MODULE", SETTINGS)
    if chosen == SETTINGS and not options.help and not options.version:
        early_config.add_cleanup(start_services().close)
    return (yield)


def start_services() -> contextlib.ExitStack:
    """Start the servers that the environment does not name. They run until the result is closed."""
    with contextlib.ExitStack() as stack:
        if not os.environ.get("DATABASE_URL"):
            os.environ["DATABASE_URL"] = stack.enter_context(provide_postgres()).url
            stack.callback(os.environ.pop, "DATABASE_URL", None)
            # A server from DATABASE_URL gets no dump, because it may be newer than the local pg_dump.
            os.environ.setdefault(DUMP_VARIABLE, str(dump_path()))
            stack.callback(os.environ.pop, DUMP_VARIABLE, None)
        if not os.environ.get("REDIS_URL"):
            os.environ["REDIS_URL"] = stack.enter_context(provide_redis()).url
            stack.callback(os.environ.pop, "REDIS_URL", None)
        return stack.pop_all()
    raise AssertionError

"""The other databases on which the commands for backups and restores work."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager, nullcontext
from typing import Any

from django.conf import settings
from django.db import connection


@contextmanager
def using(database: Mapping[str, Any]) -> Iterator[None]:
    """Let Django connect to another database in the block, without a pool."""
    own = connection.settings_dict
    options = {
        name: value for name, value in database.get("OPTIONS", own["OPTIONS"]).items() if name != "pool"
    }
    connection.close()
    connection.settings_dict = {**own, **database, "OPTIONS": options}
    try:
        yield
    finally:
        connection.close()
        connection.settings_dict = own


@contextmanager
def bypassing_pooler() -> Iterator[None]:
    """Use DIRECT_DATABASE_URL in the block, if it is set."""
    with using(settings.DIRECT_DATABASE) if settings.DIRECT_DATABASE else nullcontext():
        yield

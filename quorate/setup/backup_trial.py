"""The test of a backup, in a database of its own and without Redis."""

import os
import secrets
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from django.conf import settings
from django.db import connection

from config.database import postgres_settings
from quorate.restore import databases, loading
from quorate.setup import database as server
from quorate.setup.errors import SetupError
from tss.models import TssRequest
from vaults.errors import wrong_state
from vaults.models import Vault


def try_backup(file: Path) -> dict[str, Any]:
    """Load and migrate a copy of the backup, and describe its contents. Raises ServiceError 2029."""
    with (
        TemporaryDirectory() as folder,
        _without_redis(),
        _empty_database(folder) as database,
        databases.using(database),
        loading.loaded_data(file) as outcome,
    ):
        vaults = Vault.objects.select_related("organisation").prefetch_related("root_keys")
        newest = TssRequest.objects.order_by("pk").values_list("created_at", flat=True).last()
        return {
            "file": str(file),
            "secret_key": outcome.secret_key,
            "newest_request": newest and newest.isoformat(),
            "vaults": list(map(_describe, vaults.order_by("organisation__name", "name"))),
        }


def _describe(vault: Vault) -> dict[str, Any]:
    return {
        "vault_id": str(vault.pk),
        "name": vault.name,
        "organisation": vault.organisation.name,
        "root_keys": {key.curve: key.root_extended_public_key for key in vault.root_keys.all()},
    }


@contextmanager
def _without_redis() -> Iterator[None]:
    """Cut Redis off, because `migrate` may write to the record of withdrawn access."""
    own = settings.QUORATE
    settings.QUORATE = own | {"REDIS_URL": ""}
    try:
        yield
    finally:
        settings.QUORATE = own


@contextmanager
def _empty_database(folder: str) -> Iterator[dict[str, Any]]:
    if connection.vendor != "postgresql":
        yield {"NAME": Path(folder, "coordinator.sqlite3")}
        return
    if not (administrator := os.environ.get("DATABASE_ADMIN_URL") or server.local_admin_url()):
        raise wrong_state(
            "The test needs a database of its own. Run it as root on the machine of Postgres, or set"
            " DATABASE_ADMIN_URL to an account that may create a role and a database on any server."
        )
    try:
        plan = server.plan_database(administrator, f"quorate_test_{secrets.token_hex(4)}")
        try:
            server.create_database(plan)
            yield postgres_settings(plan.url)
        finally:
            server.drop_database(plan)
    except SetupError as error:
        raise wrong_state(str(error)) from None

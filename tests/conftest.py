"""Project-wide pytest hooks and fixtures: cheap passwords, and fast database cleanup."""

import gc
import os
import secrets
from collections.abc import Collection, Generator, Iterator
from contextvars import copy_context
from pathlib import Path
from typing import Any
from unittest.mock import patch
from urllib.parse import urlsplit

import pytest
from django.apps import apps
from django.conf import settings
from django.contrib.contenttypes.management import create_contenttypes
from django.db import connection
from django.db.models.signals import post_migrate
from django.urls import reverse
from hypothesis import HealthCheck
from hypothesis import settings as hypothesis_settings
from servestatic.middleware import ServeStaticMiddleware

from config.middleware import access_gate
from foundation.events import renumbering
from foundation.runtime import rate_limiter
from mpc.session import PairSetup, pair_setup_for
from product import VERSION
from quorate.restore import guard
from signers.backups import file_format
from signers.store.engine import encryption
from tests import fixture_cache
from tests.provider_notes import forget_providers
from tests.services import migrated_database
from tests.services.databases import temporary_database
from vaults.revocations import record
from wire.ceremonies import ceremony_context

# pytest shows the values in a failed assert only for test files, unless a helper's package is listed here.
# The other packages drive real programs, and their tests match the exact text of an AssertionError.
_EXPLAINED_ASSERTS = """
    chains client config foundation mpc quorate signers tss vaults verifier wire
    live.backups live.ceremonies live.quickstart live.wallets
"""
pytest.register_assert_rewrite(*(f"tests.{name}" for name in _EXPLAINED_ASSERTS.split()))

# No test fails because it is slow: on a busy machine, the first example in a fresh clone takes seconds,
# because Hypothesis sorts all of Unicode. A fixture may be shared by all examples of a test.
_ALLOWED = [HealthCheck.too_slow, HealthCheck.function_scoped_fixture]
hypothesis_settings.register_profile("quorate", deadline=None, suppress_health_check=_ALLOWED)
hypothesis_settings.load_profile("quorate")

_REAL_PASSWORD_HASHERS = settings.PASSWORD_HASHERS
_REAL_KDF_COST = encryption.DEFAULT_KDF_COST
_REAL_SCRYPT_COST = file_format.SCRYPT_COST


def pytest_configure() -> None:
    """Make password hashing and middleware startup cheap. Real password hashing takes a second per call."""
    settings.PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
    encryption.DEFAULT_KDF_COST = encryption.KdfCost(operations=1, memory=8192)
    file_format.SCRYPT_COST = 10
    # Every test client instantiates the middleware again, which would search for static files each time.
    ServeStaticMiddleware.add_files_from_finders = _add_cached_static_files

    ceremony_context.pair_setup_for = _pair_setup


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    fixture_cache.PAIRED = item.get_closest_marker("paired") is not None
    fixture_cache.PROVED = item.get_closest_marker("unproved") is None
    forget_providers()


def _pair_setup(curves: Collection[str], holders: int) -> PairSetup:
    """Skip the pairwise ECDSA setup unless the test is marked `paired`.

    Large groups skip it too. It takes most of a KeyGen's time, and few tests sign with ECDSA.
    """
    return pair_setup_for(curves, holders) if fixture_cache.PAIRED else PairSetup.NONE


_files, _find_static_files = {}, ServeStaticMiddleware.add_files_from_finders


def _add_cached_static_files(static_files: ServeStaticMiddleware) -> None:
    if not _files:
        # Otherwise each URL resolver leaves a context variable in the tests' context, which every request
        # copies.
        copy_context().run(reverse, "admin:index")
        _find_static_files(static_files)
        _files.update(static_files.files)
    static_files.files.update(_files)


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Disable garbage collection while pytest collects tests, where it took a third of the time."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        # Django and the fixtures create many objects that live for one test, so fewer collections are enough.
        gc.set_threshold(100_000, 20, 20)
        gc.enable()


def pytest_itemcollected(item: pytest.Item) -> None:
    if "unproved" in getattr(item, "fixturenames", ()):
        item.add_marker("unproved")


@pytest.fixture(scope="session")
def django_db_modify_db_settings(django_db_modify_db_settings: None) -> Iterator[None]:
    """Let Django create the test database from a migrated template, if the run shares a dump."""
    if migrated_database.DUMP_VARIABLE not in os.environ or connection.vendor != "postgresql":
        yield
        return
    with temporary_database() as url:
        migrated_database.restore(url)
        connection.settings_dict["TEST"]["TEMPLATE"] = urlsplit(url).path.lstrip("/")
        yield


@pytest.fixture(scope="session")
def django_db_setup(django_db_setup: None) -> None:
    """Speed up the cleanup after tests that commit.

    Django truncates every table and then refills the permission tables, which this project does not use. Both
    took most of such a test's time. Deleting a few rows is faster than truncating a hundred tables.
    """
    post_migrate.disconnect(create_contenttypes)
    post_migrate.disconnect(dispatch_uid="django.contrib.auth.management.create_permissions")
    if connection.vendor == "postgresql":
        type(connection.ops).sql_flush = _delete_rows  # type: ignore[assignment, method-assign]


def _delete_rows(operations: Any, style: Any, tables: list[str], **options: Any) -> list[str]:
    """Return SQL that empties the tables. The order is irrelevant, because foreign keys are deferred."""
    names = [operations.quote_name(table) for table in tables]
    return ["; ".join(f"DELETE FROM {name}" for name in names)] if names else []  # noqa: S608


@pytest.fixture(autouse=True)
def isolated_restores(django_db_blocker: Any) -> Iterator[None]:
    """Undo what outlives a test's rows: the marks outside the database, and a jump of the event numbers."""
    with (
        patch.object(guard, "_NAME", secrets.token_hex(8)),
        patch.object(record, "_NAME", f"withdrawn-{secrets.token_hex(8)}"),
        # The gate queries the database by the clock, which would disturb the tests that count queries.
        patch.object(access_gate, "_open_until", float("inf")),
        patch.object(renumbering, "set_last_number", wraps=renumbering.set_last_number) as jump,
    ):
        yield
    if jump.called:
        with django_db_blocker.unblock():
            renumbering.set_last_number(10**6)


@pytest.fixture
def real_password_costs(settings: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """Restore the costs of password hashing that `pytest_configure` has lowered."""
    settings.PASSWORD_HASHERS = _REAL_PASSWORD_HASHERS
    monkeypatch.setattr(encryption, "DEFAULT_KDF_COST", _REAL_KDF_COST)
    monkeypatch.setattr(file_format, "SCRYPT_COST", _REAL_SCRYPT_COST)


@pytest.fixture
def isolated_rate_limits(monkeypatch: pytest.MonkeyPatch) -> None:
    """Give the test its own rate limit counters, because user ids repeat between tests."""
    monkeypatch.setattr(rate_limiter, "_local", rate_limiter._LocalBuckets())
    monkeypatch.setattr(rate_limiter, "_PREFIX", f"{rate_limiter._PREFIX}{secrets.token_hex(4)}:")


@pytest.fixture(scope="session")
def template(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return the folder where `CoordinatorWithRealNodes.keyed` creates its template nodes once."""
    return tmp_path_factory.mktemp("keyed") / "nodes"


@pytest.fixture
def during_upgrade(db: None) -> None:
    """Leave the database as `migrate` does while processes of the previous release may still run."""
    apps.get_model("vaults", "ReleaseUpgrade").objects.create(version=VERSION)

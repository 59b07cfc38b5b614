"""A dependency whose private or undocumented API is used is pinned to the tested minor version."""

from importlib.metadata import version
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.version import Version

REQUIREMENTS = Path(__file__).resolve().parent.parent / "requirements"
PRIVATE_API = {
    "django": "the SQL compiler and execute wrappers; the ASGI handler's methods; errors_occurred",
    "djangorestframework": "Request._request, in the API's authentication",
    "psycopg": "its generators, lock and cursor internals, in foundation.db.connection",
    "celery": "the heap of beat's scheduler",
    "kombu": "the Redis channel's do_restore, basic_ack and basic_reject",
    "coincurve": "its bindings of libsecp256k1",
}


@pytest.mark.parametrize("name", PRIVATE_API)
def test_only_the_tested_minor_version_is_allowed(name):
    """The package's metadata is built from these two files."""
    lines = [
        line for file in ("run.in", "signer.in") for line in (REQUIREMENTS / file).read_text().splitlines()
    ]
    requirements = [Requirement(line) for line in lines if line[:1].isalpha()]
    [allowed] = [each.specifier for each in requirements if each.name == name]
    tested = Version(version(name))
    assert tested in allowed
    for minor in set(range(tested.minor + 2)) - {tested.minor}:
        other = f"{tested.major}.{minor}.99"
        assert other not in allowed, f"{name} {other} may change {PRIVATE_API[name]}"


def test_no_redis_client_is_allowed_that_prints_a_sentinels_password():
    lines = (REQUIREMENTS / "run.in").read_text().splitlines()
    [allowed] = [Requirement(line).specifier for line in lines if line.startswith("redis")]
    assert version("redis") in allowed
    assert "6.4.0" not in allowed

"""Tests of the client package: pip installs it without any part of the coordinator or the node."""

import pytest

from tests.packages.building import SOURCES, check_names, create_venv, pip_arguments, run

PROGRAM = """
from quorate_client import Quorate, Unreachable
try:
    Quorate("http://127.0.0.1:1", key="11" * 32, response_key="11" * 32).get("/requests")
except Unreachable as error:
    print(error)
"""


@pytest.mark.campaign
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("source", SOURCES)
def test_the_client_package_installs_with_pip_and_runs_without_django(tmp_path, source):
    programs, packages = create_venv(tmp_path / "environment")
    before = {path.name for path in packages.iterdir()}
    run(
        programs / "pip",
        "install",
        "--quiet",
        *pip_arguments("quorate-client", source, tmp_path),
        cwd=tmp_path,
    )
    check_names(packages, before, "quorate_client")
    assert not {"django", "coincurve"} & {path.name for path in packages.iterdir()}
    assert "cannot be reached" in run(programs / "python", "-c", PROGRAM, cwd=tmp_path)
    assert "Request the signature of a PSBT" in run(programs / "quorate-bitcoin", "--help", cwd=tmp_path)

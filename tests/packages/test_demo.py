"""Tests of the coordinator package as an evaluator uses it: pip installs it, and the demo succeeds."""

import pytest

from tests.packages.building import SOURCES, check_names, create_venv, pip_requirement, run


@pytest.mark.campaign
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("source", SOURCES)
def test_the_demo_succeeds_after_a_pip_install(tmp_path, source):
    programs, packages = create_venv(tmp_path / "environment")
    before = {path.name for path in packages.iterdir()}
    run(programs / "pip", "install", "--quiet", pip_requirement("quorate", source, tmp_path), cwd=tmp_path)
    check_names(packages, before, "quorate")
    (tmp_path / "empty").mkdir()
    state = {"XDG_STATE_HOME": str(tmp_path / "state")}
    run(programs / "quorate", "quickstart", "--exit", "--port", "0", cwd=tmp_path / "empty", **state)
    assert list((tmp_path / "empty").iterdir()) == []

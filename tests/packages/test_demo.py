"""Tests of the coordinator package as an evaluator uses it: pip installs it, and the demo succeeds."""

import subprocess
from urllib.request import HTTPCookieProcessor, build_opener

import pytest

from tests.live.quickstart.demo_process import read_until
from tests.packages.building import SOURCES, check_names, create_venv, pip_arguments, plain_environment, run


@pytest.mark.campaign
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("source", SOURCES)
def test_the_demo_succeeds_after_a_pip_install(tmp_path, source):
    programs, packages = create_venv(tmp_path / "environment")
    before = {path.name for path in packages.iterdir()}
    run(programs / "pip", "install", "--quiet", *pip_arguments("quorate", source, tmp_path), cwd=tmp_path)
    check_names(packages, before, "quorate")
    (tmp_path / "empty").mkdir()
    with subprocess.Popen(
        [programs / "quorate", "quickstart", "--port", "0"],
        cwd=tmp_path / "empty",
        env=plain_environment(XDG_STATE_HOME=str(tmp_path / "state")),
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ) as demo:
        try:
            link = read_until(demo, "http://")[-1].strip()
            tour = build_opener(HTTPCookieProcessor()).open(link, timeout=120).read().decode()
        finally:
            demo.terminate()
            demo.communicate()
    assert demo.returncode == 0
    assert "deposit of 5 ETH" in tour
    assert list((tmp_path / "empty").iterdir()) == []

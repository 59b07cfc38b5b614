"""The demo's anvil is the one that the tests use, and the demo goes on without it."""

import json

import pytest

from quickstart.anvil import installer
from quickstart.demo import Demo, DemoOptions
from quickstart.processes import ROOT
from tests.live.quickstart.demo_process import environment


def locked_anvil(folder):
    packages = json.loads((folder / "package-lock.json").read_text())["packages"]
    return {name: package["integrity"] for name, package in packages.items() if "anvil" in name}


def test_the_demo_locks_the_anvil_of_the_tests():
    assert locked_anvil(installer.PROJECT) == locked_anvil(ROOT / "tests/live/differential") != {}


@pytest.mark.core
def test_a_failed_installation_is_reported_and_leaves_the_demo_without_a_chain(tmp_path, monkeypatch):
    monkeypatch.setattr(installer, "installed_path", lambda: tmp_path / "cache" / "anvil")
    monkeypatch.setenv("PATH", environment()["PATH"])
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    monkeypatch.setenv("PIP_FIND_LINKS", str(tmp_path))
    monkeypatch.delenv("ETHEREUM_NODES", raising=False)
    lines = []
    demo = Demo(DemoOptions(tmp_path / "state", 0, None), lines.append)
    with installer.AnvilInstaller(is_wanted=True) as failing:
        assert demo._start_chain(failing) is None
    assert lines[-1].startswith("The demo runs without a chain")
    assert "anvil could not be installed: pip failed" in lines[-1]
    assert (demo.record.data, list((tmp_path / "cache").iterdir())) == ({"chain_url": None}, [])


@pytest.mark.core
@pytest.mark.parametrize(
    ("program", "reason"),
    [
        ("#!/bin/sh\necho unknown option; exit 2", "unknown option"),
        ("for another system", "Exec format error"),
    ],
)
def test_an_anvil_that_does_not_start_leaves_the_demo_without_a_chain(tmp_path, monkeypatch, program, reason):
    (tmp_path / "anvil").write_text(program)
    (tmp_path / "anvil").chmod(0o700)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.delenv("ETHEREUM_NODES", raising=False)
    lines = []
    demo = Demo(DemoOptions(tmp_path / "state", 0, None), lines.append)
    with installer.AnvilInstaller(is_wanted=True) as found:
        assert demo._start_chain(found) is None
    assert lines[-1].startswith("The demo runs without a chain")
    assert reason in lines[-1]
    assert (demo.record.data, demo.processes.children) == ({"chain_url": None}, {})

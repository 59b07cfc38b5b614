"""Tests of bootstrapping: a virtual environment is rebuilt unless it matches its lock file and this
checkout.
"""

import json
import subprocess
import sys

import pytest

from bin import _bootstrap
from product import ROOT


@pytest.fixture
def venv(tmp_path, monkeypatch):
    """As `_make_environment` leaves it, but for the packages."""
    monkeypatch.setattr(_bootstrap, "ROOT", tmp_path)
    venv = tmp_path / _bootstrap.ENVIRONMENTS["run"]
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", str(venv)], check=True)
    (site_packages,) = venv.glob("lib/python*/site-packages")
    (site_packages / "quorate.pth").write_text(f"{tmp_path}\n")
    (venv / "quorate.json").write_text(json.dumps(_bootstrap._stamp("run", venv)))
    assert _bootstrap._is_ready("run")
    return venv


def test_an_environment_with_packages_beyond_its_lock_file_is_not_ready(venv):
    """So was .venv once: the tests' packages hid what users lacked."""
    stamp = venv / "quorate.json"
    stamp.write_text(json.dumps(json.loads(stamp.read_text()) | {"dev": _bootstrap._lock_digest("dev")}))
    assert not _bootstrap._is_ready("run")


def test_an_environment_copied_from_another_checkout_is_not_ready(venv):
    """It would run the code of the first one."""
    (link,) = venv.glob("lib/python*/site-packages/quorate.pth")
    link.write_text(f"{_bootstrap.REQUIREMENTS}\n")
    assert not _bootstrap._is_ready("run")


@pytest.mark.core
def test_an_environment_whose_python_is_missing_is_not_ready(venv):
    python = venv / "bin" / "python"
    python.unlink()
    python.symlink_to(venv / "nowhere")
    assert not _bootstrap._is_ready("run")


@pytest.mark.parametrize("stamp", ["", "{", "[]"])
def test_an_environment_with_an_incomplete_stamp_file_is_not_ready(venv, stamp):
    (venv / "quorate.json").write_text(stamp)
    assert not _bootstrap._is_ready("run")


def test_an_activated_environment_can_rebuild_itself(venv):
    rebuild = """
import pathlib, shutil, sys
from bin import _bootstrap
shutil.rmtree(sys.argv[1])
_bootstrap._make_venv(pathlib.Path(sys.argv[1]))
"""
    subprocess.run([venv / "bin" / "python", "-c", rebuild, venv], cwd=ROOT, check=True)
    assert (venv / "bin" / "python").exists()


def test_every_environment_is_in_exactly_one_install_group():
    made = [name for row in _bootstrap._INSTALL_GROUPS for name in row]
    assert sorted(made) == sorted(_bootstrap.ENVIRONMENTS)


def test_the_tools_are_installed_without_the_packages_of_the_product():
    run, dev = (ROOT / _bootstrap.ENVIRONMENTS[name] for name in ("run", "dev"))
    assert [bool(list(each.glob("lib/*/site-packages/django"))) for each in (run, dev)] == [True, False]


def test_the_environment_of_the_tools_is_not_ready_without_that_of_the_product(venv):
    tools = venv.with_name(_bootstrap.ENVIRONMENTS["dev"])
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", str(tools)], check=True)
    (link,) = (each / "quorate.pth" for each in tools.glob("lib/python*/site-packages"))
    link.write_text("\n".join(_bootstrap._list_linked_folders("dev")))
    (tools / "quorate.json").write_text(json.dumps(_bootstrap._stamp("dev", tools)))
    assert _bootstrap._is_ready("dev")
    link.write_text(f"{_bootstrap.ROOT}\n")
    assert not _bootstrap._is_ready("dev")

"""Tests of the installation commands of docs/operators/install.md, with the real packages."""

import sys
import zipfile

import pytest

import product
from bin._bootstrap import find_lock, provide_coincurve
from tests.campaigns.releases import RELEASES
from tests.live.setup.documented_commands import documented_commands
from tests.packages.building import ROOT, run
from tests.services import programs

pytestmark = [pytest.mark.campaign, pytest.mark.timeout(1200)]


def install(line, prefix, **environment):
    return run(*line.split(), "--prefix", prefix, cwd=ROOT, **environment)


def check_versions(command, *locks):
    assert product.VERSION in run(command, "--version")
    script = ROOT / "tests/packages/compare_with_locks.py"
    run(command.resolve().with_name("python"), "-I", script, *map(find_lock, ("pip", *locks)))


def test_a_node_gets_the_locked_versions_and_refuses_a_changed_dependency(tmp_path):
    prefix = tmp_path / "with space"
    signer = prefix / "bin/quorate-signer"
    install("bin/install node", prefix)
    check_versions(signer, "signer")
    assert "differ" not in run(signer, "self-test", HOME=str(tmp_path))
    with pytest.raises(AssertionError, match="install them with: bin/install node --extra api"):
        run(signer, "api")

    wheels = tmp_path / "wheels"
    locks = [f"--requirement={find_lock(name)}" for name in ("pip", "package", "signer")]
    pip = signer.resolve().with_name("pip")
    run(pip, "download", "--no-deps", "--dest", wheels, provide_coincurve(sys.executable, tmp_path), *locks)
    run(pip, "download", "--no-deps", "--dest", wheels, "--python-version=3.13", "coincurve")
    with zipfile.ZipFile(next(wheels.glob("cryptography-*.whl")), "a") as archive:
        archive.writestr("cryptography/added.py", "")
    with pytest.raises(AssertionError, match=r"DO NOT MATCH THE HASHES.*\s+cryptography=="):
        install("bin/install node", prefix, PIP_NO_INDEX="1", PIP_FIND_LINKS=str(wheels))
    check_versions(signer, "signer")

    install("bin/install node --extra api --extra apprise --extra postgres", prefix)
    check_versions(signer, "signer", "signer-api", "signer-apprise", "signer-postgres")
    assert "serve" in run(signer, "api", "--help")


@pytest.mark.parametrize(
    ("program", "source", "locks"),
    [("coordinator", ".", ["run"]), ("node", "./signers[api]", ["signer", "signer-api"])],
)
def test_the_documented_command_upgrades_a_pipx_installation_of_0_5_0(tmp_path, program, source, locks):
    clone, pipx = tmp_path / "clone", programs.pipx().command("pipx")
    places = {"PIPX_HOME": str(tmp_path / "pipx"), "PIPX_BIN_DIR": str(tmp_path / "bin")}
    run("git", "clone", "--quiet", "--no-checkout", "--shared", ROOT, clone)
    run("git", "checkout", "--quiet", RELEASES["0.5.0"], cwd=clone)
    run(*pipx, "install", source, cwd=clone, **places)
    (command,) = (tmp_path / "bin").iterdir()
    path_in_units = command.resolve()
    assert "0.5.0" in run(path_in_units, "--version")

    assert f"bin/install {program}" in documented_commands()
    install(f"bin/install {program}", tmp_path)
    check_versions(path_in_units, *locks)
    assert command.resolve() == path_in_units
    assert product.VERSION in run(*pipx, "list", **places)
    run(*pipx, "uninstall", command.name, **places)
    assert not path_in_units.exists()

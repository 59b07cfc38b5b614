"""Tests of the installation commands that docs/operators/install.md gives for the coordinator and the key
share holders.
"""

import re
import subprocess

import pytest

import product
from tests.live.setup.documented_commands import documented_commands
from tests.packages.building import ROOT, plain_environment, run
from tests.services import programs

pytestmark = [pytest.mark.campaign, pytest.mark.timeout(1200)]


def install_as_documented(program, folder):
    """Run the documented installation line, and return the command that it installs."""
    lines = [line for line in documented_commands() if "pipx install" in line]
    (line,) = [each for each in lines if ("signers" in each) == (program == "quorate-signer")]
    programs.pipx()
    run("git", "clone", "--quiet", ROOT, folder / "clone")
    line = re.sub(r"PIPX_\w+=\S+ ", "", line)
    run(
        "sh",
        "-c",
        line,
        cwd=folder / "clone",
        PIPX_HOME=str(folder / "pipx"),
        PIPX_BIN_DIR=str(folder / "bin"),
    )
    assert [path.name for path in (folder / "bin").iterdir()] == [program]
    return folder / "bin" / program


def test_the_documented_coordinator_install_provides_the_quorate_command(tmp_path):
    assert product.VERSION in run(install_as_documented("quorate", tmp_path), "--version")


def test_the_documented_signer_install_works_and_says_how_to_add_the_node_api(tmp_path):
    signer = install_as_documented("quorate-signer", tmp_path)
    assert product.VERSION in run(signer, "--version")
    told = subprocess.run(
        [signer, "api"], env=plain_environment(), capture_output=True, text=True, check=False
    )
    assert told.returncode == 1
    run("sh", "-c", told.stderr.partition("install them with: ")[2])
    assert "serve" in run(signer, "api", "--help")

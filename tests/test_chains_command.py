"""The selection of tests by the commands that test one folder, in a mock checkout that installs nothing."""

import os
import shutil
import subprocess
import sys

import pytest

from product import ROOT

FOLDERS = {
    "chains": "tests/live/chains",
    "chaos": "tests/live/chaos",
    "differential": "tests/live/differential",
    "geth": "tests/live/geth",
    "hostile-coordinator": "tests/signers/hostile",
    "identity-providers": "tests/live/identity_providers",
    "kubernetes": "tests/kubernetes",
    "package": "tests/packages",
}
TEST_FILE = "import pytest\n@pytest.mark.campaign\ndef test_it(): pass\n"


@pytest.mark.parametrize("script", FOLDERS)
@pytest.mark.parametrize("with_file", [False, True])
def test_a_file_argument_replaces_the_folder(tmp_path, script, with_file):
    first, second = (f"{FOLDERS[script]}/test_{name}.py" for name in ("first", "second"))
    arguments, expected = ([second], [second]) if with_file else ([], [first, second])
    files = dict.fromkeys((first, second, "tests/test_other.py"), TEST_FILE) | {
        "pytest.ini": "[pytest]\ntestpaths = tests\nmarkers = campaign\n",
        "bin/_common.sh": "bootstrap() { :; }\n",
        ".venv-dev/bin/python": f'#!/bin/sh\n[ "$2" = hatchling ] || exec "{sys.executable}" "$@"\n',
        "signers/pyproject.toml": "",
        "client/pyproject.toml": "",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    (tmp_path / ".venv-dev/bin/python").chmod(0o755)
    command = shutil.copy(ROOT / "bin" / script, tmp_path / "bin")
    environment = {"PATH": os.environ["PATH"], "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    output = subprocess.check_output(
        [command, "-p", "xdist.plugin", "--collect-only", "-q", *arguments], env=environment, text=True
    )
    assert [line.partition("::")[0] for line in output.splitlines() if "::" in line] == expected

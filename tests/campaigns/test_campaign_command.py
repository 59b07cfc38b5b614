"""The command `bin/campaign`, in a mock checkout that installs nothing."""

import os
import re
import shutil
import subprocess
import sys

import pytest

from bin._bootstrap import ENVIRONMENTS
from bin._campaign import CAMPAIGNS, main
from product import ROOT

TABLE = "tests/campaigns/campaigns.toml"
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


def run_in_checkout(folder, files, command, *arguments):
    shutil.copytree(ROOT / "bin", folder / "bin", dirs_exist_ok=True)
    stand_ins = {
        "bin/_common.sh": f'find_python() {{ PYTHON="{sys.executable}"; }}\n',
        "bin/_bootstrap.py": "import pathlib\nROOT = pathlib.Path()\ndef main(names): return 0\n",
        "bin/build": "#!/bin/sh\n",
        ".venv-dev/bin/python": f'#!/bin/sh\nexec "{sys.executable}" "$@"\n',
        "pytest.ini": "[pytest]\ntestpaths = tests\nmarkers = campaign\n",
        "conftest.py": (ROOT / "tests/selection.py").read_text(),
        TABLE: (ROOT / TABLE).read_text(),
    }
    for name, text in (stand_ins | files).items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
        (folder / name).chmod(0o755)
    environment = {"PATH": os.environ["PATH"], "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    return subprocess.run(
        [folder / "bin" / command, *arguments], env=environment, text=True, capture_output=True
    )


@pytest.mark.parametrize("name", FOLDERS)
@pytest.mark.parametrize("with_file", [False, True])
def test_a_file_argument_replaces_the_folder(tmp_path, name, with_file):
    first, second = (f"{FOLDERS[name]}/test_{each}.py" for each in ("first", "second"))
    arguments, expected = ([second], [second]) if with_file else ([], [first, second])
    files = dict.fromkeys((first, second, "tests/test_other.py"), TEST_FILE)
    done = run_in_checkout(tmp_path, files, "campaign", name, "-p", "xdist.plugin", "--co", "-q", *arguments)
    assert [line.partition("::")[0] for line in done.stdout.splitlines() if "::" in line] == expected


def test_a_campaign_passes_on_its_arguments_and_the_exit_code(tmp_path):
    table = """[chaos]\nenvironments = []\nrun = 'printf "%s|" "$@"; exit 7'"""
    done = run_in_checkout(tmp_path, {TABLE: table}, "campaign", "chaos", "-k", "two $words", "--help")
    assert (done.stdout, done.returncode) == ("-k|two $words|--help|", 7)


@pytest.mark.core
@pytest.mark.parametrize("name", CAMPAIGNS)
def test_a_campaign_is_listed_and_names_only_things_that_exist(name, capsys):
    campaign = CAMPAIGNS[name]
    assert set(campaign["environments"]) <= set(ENVIRONMENTS)
    paths = re.findall(r"\btests[./][\w./]+", campaign["run"])
    assert paths or name == "stories"
    for path in (each.removesuffix(".py").replace(".", "/") for each in paths):
        assert (ROOT / path).is_dir() or (ROOT / f"{path}.py").is_file(), path
    assert main([]) == main(["--help", name]) == 0
    printed = capsys.readouterr().out
    assert campaign["summary"] in printed
    assert campaign["details"] in printed


@pytest.mark.core
def test_an_unknown_campaign_is_refused(capsys):
    assert main(["race"]) == 2
    assert "`race` names no campaign" in capsys.readouterr().err

"""Programs written against a release keep working: snapshot.txt lists everything that they may use."""

import os
import subprocess
import sys

import pytest

from product import ROOT
from tests.interface.compatibility import SNAPSHOT, broken


@pytest.mark.released
def test_the_public_interface_matches_its_snapshot(tmp_path):
    # A fresh process, because other tests patch modules and register tasks of their own.
    offered = subprocess.run(
        [sys.executable, "-m", "tests.interface.collect"],
        cwd=ROOT,
        env=os.environ | {"QUORATE_STATE": str(tmp_path)},
        stdout=subprocess.PIPE,
        text=True,
        check=True,
    ).stdout.splitlines()
    # A live test checks the TypeScript packages, because that needs Node.js.
    promised = [line for line in SNAPSHOT.read_text().splitlines() if not line.startswith("typescript ")]

    assert not broken(promised, offered), "keep the old name as an alias, and the old parameters"
    assert not set(offered) - set(promised), "run: python -m tests.interface.collect --update"


@pytest.mark.parametrize(
    "new", ["(a, b=, *, c=)", "(a=, b=, d=, *, c=)", "(a, b=, c=)", "(a, b=, *, d=, c=)"]
)
def test_a_signature_may_gain_optional_parameters(new):
    assert not broken(["python f(a, b=, *, c=)"], [f"python f{new}"])


@pytest.mark.parametrize(
    "new",
    [
        "(x, b=, *, c=)",
        "(a, b, *, c=)",
        "(a, *, b=, c=)",
        "(a, d=, b=, *, c=)",
        "(a, b=)",
        "(a, b=, *, c=, d)",
        "",
    ],
)
def test_an_incompatible_function_signature_is_reported_as_a_breaking_change(new):
    assert broken(["python f(a, b=, *, c=)"], [f"python f{new}"])


def test_a_removed_item_is_reported_as_a_breaking_change():
    assert broken(["task a", "task b"], ["task a", "task c"]) == ["task b"]

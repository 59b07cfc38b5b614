"""The old names of renamed Python objects still work, and warn the code that uses them."""

import re
import sys
import warnings
from importlib import import_module

import pytest

from product import ROOT

PAGE = (ROOT / "docs/older-releases/python-names.md").read_text().replace("quorate_client", "client")
RENAMED = re.findall(r"^\| `([\w.]+)` \| `(\w+)` \| `(\w+)` \|$", PAGE, re.MULTILINE)
MOVED = {"client.answers": "client.responses", "client.site": "client.endpoint"} | {
    f"{app}.models": f"quorate.{app}.models"
    for app in ("accounts", "audit", "dashboard", "relay", "rpc", "waas", "webhooks")
}


def run_program(source):
    """Run `source` as a user's program. Return its variables, and the warnings that point at it."""
    variables = {}
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        exec(compile(source, "program.py", "exec"), variables)  # noqa: S102
    own = [each for each in caught if (each.filename, each.category) == ("program.py", DeprecationWarning)]
    return variables, {str(each.message) for each in own}


@pytest.mark.core
def test_an_old_name_gives_the_current_object_and_warns_its_user():
    assert len(RENAMED) == 29
    for module, old, current in RENAMED:
        variables, warned = run_program(f"from {module} import {old}, {current}")
        assert variables[old] is variables[current]
        assert warned == {f"{module}.{old} is deprecated. Use {current}."}
        assert run_program(f"from {module} import *")[0][old] is variables[current]
        assert not hasattr(import_module(module), "no_such_name")


@pytest.mark.core
@pytest.mark.parametrize(("old", "current"), MOVED.items())
def test_an_old_module_path_gives_the_current_module_and_warns_its_user(old, current, monkeypatch):
    monkeypatch.delitem(sys.modules, old, raising=False)
    assert not run_program(f"import {current}")[1]
    variables, (warning,) = run_program(f"import {old} as module")
    assert variables["module"] is import_module(current)
    assert warning.startswith(f"{old} is deprecated.")

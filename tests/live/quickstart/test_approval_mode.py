"""A demo's state folder keeps the approval mode of its first run."""

import json
import shlex
from pathlib import Path

import pytest

from quickstart.demo import Demo, DemoOptions, _is_manual_approval
from quickstart.errors import DemoFailed


def write_setup(state, mode):
    (state / "setup.json").write_text(json.dumps({"people": ["alice"] if mode == "manual" else []}))


@pytest.mark.parametrize(("first", "second"), [("auto", "manual"), ("manual", "auto")])
def test_another_mode_is_refused_before_anything_changes(tmp_path, first, second):
    write_setup(tmp_path, first)
    with pytest.raises(DemoFailed, match=f"created with --approve {first}"):
        Demo(DemoOptions(tmp_path, 0, second), print)
    assert [path.name for path in tmp_path.iterdir()] == ["setup.json"]


@pytest.mark.core
def test_the_refusal_gives_a_command_that_starts_a_manual_demo(tmp_path):
    state = tmp_path / "my demo"
    for folder in (state, tmp_path / "my demo-manual"):
        folder.mkdir()
        write_setup(folder, "auto")
    with pytest.raises(DemoFailed) as raised:
        Demo(DemoOptions(state, 0, "manual"), print)
    *command, folder = shlex.split(str(raised.value).splitlines()[-1])
    assert command == ["bin/quickstart", "--approve", "manual", "--state"]
    assert _is_manual_approval(DemoOptions(Path(folder), 0, "manual"))


@pytest.mark.parametrize("mode", ["auto", "manual"])
def test_a_later_run_continues_in_the_same_mode(tmp_path, mode):
    write_setup(tmp_path, mode)
    for option in (None, mode):
        assert _is_manual_approval(DemoOptions(tmp_path, 0, option)) == (mode == "manual")


@pytest.mark.parametrize("option", [None, "auto", "manual"])
def test_a_new_demo_uses_manual_approval_only_if_the_option_is_given(tmp_path, option):
    assert _is_manual_approval(DemoOptions(tmp_path / "new", 0, option)) == (option == "manual")

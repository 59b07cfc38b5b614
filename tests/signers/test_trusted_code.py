"""Tests of which code a holder must trust: what the running node loads, and what the guide says."""

import json
import re
import subprocess
import sys
from importlib import import_module

import click
import pytest

from product import ROOT
from signers.cli import commands
from tests.signers.world import SECRET, World

GUIDE = (ROOT / "docs/specification/reviewing.md").read_text("utf-8")
# This runs the real command, and lists the modules at the point where the node would enter its main loop.
PROBE = """
import json, sys
from signers.workflow.node import SignerNode
SignerNode.run = lambda *_: print(json.dumps({n: getattr(m, "__file__", "") for n, m in sys.modules.items()}))
from signers.cli import main
main(sys.argv[1:])
"""


def count_lines(files) -> int:
    return sum(len(file.read_text("utf-8").splitlines()) for file in files)


def assert_rounded(stated: str, real: int, what: str) -> None:
    assert abs(int(stated.replace(",", "")) - real) <= max(100, real // 50), f"{what} has {real:,} lines"


def test_the_running_node_loads_no_rooms_wallets_or_other_commands(world: World) -> None:
    password = world.folder / "password"
    password.write_bytes(SECRET.value)
    password.chmod(0o600)
    options = ["--state", world.state("a"), "--password-file", password]
    done = subprocess.run(
        [sys.executable, "-c", PROBE, *options, "run"], capture_output=True, check=True, cwd=ROOT
    )
    modules = json.loads(done.stdout)
    unwanted = r"(jwt|jinja2|starlette|signers\.(rooms|wallets|vertex_api|web|backups|offline))\b"
    assert [name for name in modules if re.match(unwanted, name)] == []
    assert {name for name in modules if name.startswith("signers.cli.")} == {
        f"signers.cli.{name}" for name in ("commands", "context", "run")
    }
    ours = [ROOT / file for name, file in modules.items() if re.match(r"(mpc|wire|chains|signers)\b", name)]
    assert_rounded(re.search(r"starts with ([\d,]+) of these lines", GUIDE)[1], count_lines(ours), "`run`")


@pytest.mark.parametrize("module", commands._MODULES)
def test_every_command_of_a_module_can_be_found(module: str) -> None:
    values = vars(import_module(f"signers.cli.{module}")).values()
    defined = {
        each
        for each in values
        if isinstance(each, click.Command) and each.callback.__module__ == f"signers.cli.{module}"
    }
    offered = defined.difference(*(getattr(each, "commands", {}).values() for each in defined))
    assert sorted(command.name for command in offered) == sorted(commands._MODULES[module])
    for command in offered:
        assert commands.main.get_command(click.Context(commands.main), command.name) is command


def test_a_mistyped_command_gets_a_suggestion(world: World) -> None:
    assert "Did you mean 'approve'?" in world.command("a", "aprove").output


def test_the_guide_counts_the_trusted_lines_and_leaves_out_no_part_of_the_node() -> None:
    rows = re.findall(r"^\| ((?:`[\w/]+/`(?:, )?)+) \| ([\d,]+) \|", GUIDE, re.MULTILINE)
    listed = set()
    for cell, stated in rows:
        listed |= (folders := set(re.findall(r"`([\w/]+)/`", cell)))
        assert_rounded(
            stated, count_lines(file for each in folders for file in (ROOT / each).rglob("*.py")), cell
        )
    trusted = {"mpc", "wire", "chains", "signers"}
    assert listed >= trusted | {f"signers/{file.parent.name}" for file in ROOT.glob("signers/*/__init__.py")}
    total = count_lines(file for each in trusted for file in (ROOT / each).rglob("*.py"))
    assert_rounded(re.search(r"\*\*Total\*\* \| \*\*([\d,]+)", GUIDE)[1], total, "the trusted code")
    direct = re.search(r"Modules directly in `signers/` \| ([\d,]+)", GUIDE)[1]
    assert_rounded(direct, count_lines(ROOT.glob("signers/*.py")), "signers/*.py")

"""Commands that only read start quickly, because they import only what they need."""

import subprocess
import sys

import pytest

from product import ROOT
from tests.signers.world import World

PROBE = """
import sys
from signers.cli import main
main(sys.argv[1:], standalone_mode=False)
print(*sys.modules)
"""
NODE = {"signers.workflow.node", "signers.checks.request_checks", "signers.coordinator.transport"}
DECODERS = {"chains.decoders.registry", "wire.intents.intent", "urllib3", "asyncio", "segno"}


@pytest.mark.parametrize(
    ("command", "unwanted"),
    [
        *((each, NODE | DECODERS) for each in ("--version", "info", "log", "evidence", "shares")),
        *((each, NODE) for each in ("pins", "requests")),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_command_that_only_reads_does_not_import_the_whole_node(world: World, command, unwanted) -> None:
    arguments = [sys.executable, "-c", PROBE, "--state", world.state("a"), command]
    modules = subprocess.check_output(arguments, cwd=ROOT, text=True).splitlines()[-1].split()
    assert "signers.cli.context" in modules
    assert unwanted.intersection(modules) == set()


def test_an_unlocked_node_has_imported_all_its_tables(world: World) -> None:
    store = world.nodes["a"].store
    assert {"anchors", "bans", "private_keys", "unsent"} <= vars(store).keys()

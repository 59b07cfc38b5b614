"""The steps of the demo in docker/compose.yaml, which run in containers that share the folder /demo.

`setup FOLDER` creates the organisation. `node FOLDER NAME` creates a node on first use, waits for the cards
of the other nodes, pins them and runs the node.
"""

import json
import os
import subprocess
import sys
import time
from pathlib import Path

from quickstart.nodes import DemoNode
from quickstart.private_files import write_atomically
from quickstart.processes import ROOT, python_command

NAMES = ("alice", "bob", "carol")
_TIMEOUT_S = 120.0


def setup(folder: Path) -> None:
    """Create the demo organisation and write its secrets to setup.json, unless that file exists."""
    target = folder / "setup.json"
    if target.exists():
        return
    result = subprocess.run(
        python_command("-m", "quickstart.site_setup"), cwd=ROOT, check=True, stdout=subprocess.PIPE
    )
    write_atomically(target, result.stdout.decode())


def run_node(folder: Path, name: str, coordinator: str) -> None:
    """Prepare the node `name`, then replace this process with it. This function does not return."""
    (folder / "nodes").mkdir(mode=0o700, exist_ok=True)
    nodes = {node_name: DemoNode(node_name, folder / "nodes" / node_name) for node_name in NAMES}
    node = nodes[name]
    if not _has_card(node):
        codes = json.loads((folder / "setup.json").read_text())["codes"]
        node.create(coordinator=coordinator, code=codes[name], service=False, action="auto")
    deadline = time.monotonic() + _TIMEOUT_S
    while not all(map(_has_card, nodes.values())):
        if time.monotonic() > deadline:
            raise SystemExit("The other demo nodes did not start in time. Check their logs.")
        time.sleep(0.2)
    node.pin(list(nodes.values()))
    command = node.command("run", "--coordinator", coordinator)
    os.chdir(ROOT)
    os.execv(command[0], command)  # noqa: S606


def _has_card(node: DemoNode) -> bool:
    """Return whether the node's card file is complete. Writing it is the last step of creating a node."""
    try:
        return bool(json.loads(node.card_path().read_text()))
    except OSError, ValueError:
        return False


if __name__ == "__main__":
    subcommand, folder, *names = sys.argv[1:]
    if subcommand == "setup":
        setup(Path(folder))
    else:
        run_node(Path(folder), names[0], os.environ.get("COORDINATOR", "http://127.0.0.1:8000"))

"""The demo's backups: every holder makes and tests one, and two of them are shown to recover the key."""

import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

from quickstart.errors import DemoFailed
from quickstart.nodes import DemoNode, in_parallel
from quickstart.output import DemoOutput
from quickstart.processes import ROOT
from quickstart.state_file import DemoStateFile

# Enough holders of the Main group to recover the key.
HOLDERS = ("alice", "carol")
PROGRAM = ROOT / "verifier" / "quorate_recover.py"


def run_recovery_test(
    nodes: Mapping[str, DemoNode], folder: Path, record: DemoStateFile, output: DemoOutput
) -> None:
    """Back up the holders' nodes, test each restore, and verify the key's recovery without revealing it.

    `folder` receives the backups and passwords. It is emptied first, so that an interrupted test starts
    again. Raises `DemoFailed` or `DemoNodeError`.
    """
    started = time.monotonic()
    folder.mkdir(mode=0o700, exist_ok=True)
    for leftover in folder.iterdir():
        leftover.unlink()
    files = [folder / f"{name}.quorate" for name in HOLDERS]
    in_parallel(lambda file: nodes[file.stem].back_up(file), files)
    # In real use each holder types their own password, and nobody has all of them.
    passwords = folder / "passwords"
    passwords.touch(mode=0o600)
    passwords.write_text("".join(file.with_suffix(".password").read_text() for file in files))
    # -ES runs the program without Quorate and its packages, as on a real recovery machine.
    command = [sys.executable, "-ES", str(PROGRAM), "verify", *map(str, files), "--passwords", str(passwords)]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise DemoFailed(f"The key cannot be recovered from the backups: {result.stdout}{result.stderr}")
    output.detail(
        f"  Even without Quorate, {' and '.join(HOLDERS)}'s backups can recover the private keys of:"
    )
    for line in result.stdout.splitlines()[1:]:
        output.detail(f"  {line.strip()}")
    record.update(
        recovery={
            "files": [str(file) for file in files],
            "passwords": str(passwords),
            "seconds": round(time.monotonic() - started, 2),
        }
    )


def back_up_other_holders(nodes: Sequence[DemoNode], folder: Path) -> None:
    """Make and test a backup of each node that `run_recovery_test` has not backed up.

    Raises `DemoNodeError`.
    """

    def back_up(node: DemoNode) -> None:
        file = folder / f"{node.name}.quorate"
        # An interrupted run may have left the file.
        file.unlink(missing_ok=True)
        node.back_up(file)

    folder.mkdir(mode=0o700, exist_ok=True)
    in_parallel(back_up, [node for node in nodes if node.name not in HOLDERS])


def reveal_command(record: DemoStateFile) -> str:
    """Return the shell command that prints the private keys from the demo's backups."""
    recovery = record.data["recovery"]
    return f"python3 {PROGRAM} reveal {' '.join(recovery['files'])} --passwords {recovery['passwords']}"

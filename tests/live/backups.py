"""Helpers that back up and restore the nodes of a live stack."""

import shutil
from pathlib import Path

from quickstart.nodes import in_parallel
from tests.live.stack import Stack

MAIN = ["alice", "bob", "carol"]
PROGRAMS = ("quorate_recover.py", "quorate_verify.py")


def back_up(stack: Stack, names: list[str], age: str) -> list[Path]:
    folder = stack.folder / "backups"
    folder.mkdir(exist_ok=True)
    files = [folder / f"{name}.{age}" for name in names]
    in_parallel(lambda file: stack.nodes[file.stem].back_up(file), files)
    return files


def restore(stack: Stack, name: str, file: Path) -> None:
    """Restore the node from the backup file, as after the loss of its machine."""
    node = stack.nodes[name]
    shutil.rmtree(node.folder)
    node.key_file.unlink()
    node.run_command("restore", str(file), "--backup-password-file", str(password_of(file)))
    stack.restart(f"node-{name}")


def password_of(file: Path) -> Path:
    return file.with_suffix(".password")

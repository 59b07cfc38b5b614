"""Helpers that run a node's commands, in the test's process or in their own."""

import re
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from click.testing import CliRunner, Result

from quickstart.processes import ROOT, python_command
from signers.cli import main
from signers.store.engine.encryption import KdfCost, UnlockSecret
from tests.signers.world import SECRET


def run(folder: Path, *arguments: str, input: str | bytes | None = None) -> Result:
    key = ("--key-file", str(folder.with_suffix(".key")))
    return CliRunner().invoke(main, ["--state", str(folder), *key, *arguments], input=input)


def run_ok(folder: Path, *arguments: str, input: str | None = None) -> str:
    result = run(folder, *arguments, input=input)
    assert result.exit_code == 0, result.output
    return result.output


def as_key_file(world: Any, name: str) -> Path:
    """Let the command line unlock node `name` with a key file."""
    folder = world.state(name)
    secret = UnlockSecret("key-file", bytes(range(32)))
    key = folder.with_suffix(".key")
    key.write_text(secret.value.hex())
    key.chmod(0o600)
    store = world.store(name)
    old = UnlockSecret("password", b"correct horse battery")
    store.save_keyring(store.keyring().reseal(old, secret, KdfCost(1, 8192)))
    return folder


def command_of(folder: Path) -> tuple[str, ...]:
    """The node's `confirm-page`."""
    password = folder.with_suffix(".password")
    password.write_bytes(SECRET.value)
    password.chmod(0o600)
    return python_command(
        "-m", "signers", "--state", str(folder), "--password-file", str(password), "confirm-page"
    )


@contextmanager
def confirm_page(
    command: Sequence[str], environment: dict[str, str] | None = None
) -> Iterator[tuple[str, str]]:
    """Its address and code, as the terminal shows them."""
    with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, env=environment) as run:
        try:
            assert run.stdout is not None
            printed = [run.stdout.readline() for _ in range(2)]
            found = re.fullmatch(r"open +(http://127\.0\.0\.1:\d+)\ncode +(\S+)\n", "".join(printed))
            assert found is not None, printed
            yield found[1], found[2]
        finally:
            run.terminate()
        assert run.wait(60) == 0

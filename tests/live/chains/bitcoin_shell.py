"""The examples of docs/api/wallet-software.md, and a shell in which they run."""

import os
import re
import shlex
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from quickstart.processes import ROOT
from tests.live.chains.conftest import LiveVault

PAGE = (ROOT / "docs" / "api/wallet-software.md").read_text()


def docs_example(of: str) -> str:
    (found,) = [each for each in re.findall(r"^```\w+\n(.*?)^```", PAGE, re.M | re.S) if of in each]
    return str(found)


def user_environment(home: Path) -> dict[str, str]:
    path = f"{home / 'bin'}{os.pathsep}{os.environ['PATH']}"
    return {**os.environ, "HOME": str(home), "PYTHONPATH": str(ROOT), "PATH": path}


@pytest.fixture
def shell(vault: LiveVault, tmp_path: Path) -> Callable[..., str]:
    """A function that runs a shell command for a user who has installed and configured the client."""
    settings = docs_example('vault = "Treasury"')
    keys = vault.stack.api.get(f"/wallets/mpc/vaults/{vault.id}")["root_pubkeys"]
    for shown, real in (
        ("xpub661...", next(each["root_pubkey"] for each in keys if each["curve"] == "SECP256K1")),
        ("https://quorate.example.com", vault.stack.url),
        ("SECRET_HEX", vault.stack.setup["api_secret"]),
        ("52ab...", vault.stack.response_key),
        ("Treasury", vault.id),
    ):
        assert shown in settings
        settings = settings.replace(shown, real)
    config = tmp_path / ".config" / "quorate" / "client.toml"
    config.parent.mkdir(parents=True)
    config.write_text(settings)
    config.chmod(0o600)
    program = tmp_path / "bin" / "quorate-bitcoin"
    program.parent.mkdir()
    program.write_text(f'#!/bin/sh\nexec {shlex.quote(sys.executable)} -m client.bitcoin "$@"\n')
    program.chmod(0o700)

    def run(line: str, given: str = "") -> str:
        done = subprocess.run(
            ["/bin/sh", "-ec", line],
            cwd=tmp_path,
            env=user_environment(tmp_path),
            input=given,
            capture_output=True,
            text=True,
            check=False,
            timeout=120,
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    return run

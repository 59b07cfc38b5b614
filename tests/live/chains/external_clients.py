"""Helpers that run unmodified third-party clients, and the examples of the manual."""

import json
import os
import re
import subprocess
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from pathlib import Path

from quickstart.processes import ROOT
from tests.live.chains.ethereum import PACKAGES

NODE = ROOT / ".venv-node" / "bin" / "node"


def run(*command: object, given: str = "", folder: Path = PACKAGES.parent, **environment: str) -> str:
    """Run the command and return its standard output. Raises AssertionError with its output if it fails."""
    done = subprocess.run(
        [str(part) for part in command],
        cwd=folder,
        env=os.environ | environment,
        input=given,
        capture_output=True,
        text=True,
        check=False,
        timeout=120,
    )
    assert done.returncode == 0, done.stderr + done.stdout
    return done.stdout


def docs_code_blocks(page: str, language: str, real: Mapping[str, str]) -> list[str]:
    """Return the code blocks of a page in docs/. `real` maps each placeholder to its replacement."""
    text = (ROOT / "docs" / page).read_text()
    for shown, value in real.items():
        assert shown in text
        text = text.replace(shown, value)
    return re.findall(rf"^```{language}\n(.*?)^```", text, re.M | re.S)


@dataclass(frozen=True)
class RpcPayment:
    """A payment of 1 wei. `chain` is the chain id that the user expects; `waits` makes the client wait until
    it is mined.
    """

    url: str
    to: str = "0x8617E340B3D01FA5F11F306F4090FD50E238070D"
    chain: int = 1
    headers: dict[str, str] = field(default_factory=dict)
    waits: bool = True

    def of(self, client: str) -> str:
        return json.dumps({"client": client, **asdict(self)})


def cast(order: RpcPayment) -> str:
    (program,) = PACKAGES.glob("@foundry-rs/cast-*/bin/cast")
    sender = run(program, "rpc", "--rpc-url", order.url, "eth_accounts").split('"')[1]
    options = ["--rpc-url", order.url, "--chain", order.chain, *(["--async"] * (not order.waits))]
    for header in order.headers.items():
        options += ["--rpc-headers", ":".join(header)]
    return run(program, "send", "--unlocked", "--from", sender, "--value", "1", *options, order.to)

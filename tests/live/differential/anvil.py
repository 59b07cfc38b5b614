"""The anvil program and the compiled contracts of the differential environment, which bin/test installs."""

import os
import re
import subprocess
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path

from quickstart.processes import ROOT
from tests.live.chains.ethereum import AnvilChain
from tests.live.differential.oracle import ENVIRONMENT

PACKAGES = ENVIRONMENT / "javascript" / "node_modules"
PRESETS = PACKAGES / "@openzeppelin/contracts/build/contracts"


def run_node(script, *arguments):
    """Run a script of this folder with the environment's packages, and return its output."""
    command = [ROOT / ".venv-node/bin/node", Path(__file__).with_name(script), *arguments]
    environment = os.environ | {"NODE_PATH": str(PACKAGES)}
    return subprocess.run(command, env=environment, stdout=subprocess.PIPE, text=True, check=True).stdout


def deploy_source(chain, source):
    """Compile and deploy the contract in a Solidity file, and return its address."""
    with tempfile.NamedTemporaryFile("w") as artifact:
        print(run_node("compile_contract.cjs", source), file=artifact, flush=True)
        return chain.deploy(artifact.name)


@contextmanager
def anvil(log):
    """Run anvil on loopback, with its output in the file `log`."""
    (program,) = PACKAGES.glob("@foundry-rs/anvil-*/bin/anvil")
    command = [program, "--host", "127.0.0.1", "--port", "0", "--chain-id", "1"]
    with log.open("w") as output, subprocess.Popen(command, stdout=output, stderr=output) as process:
        try:
            while not (found := re.search(r"Listening on (\S+)\n", log.read_text())):
                assert process.poll() is None, log.read_text()
                time.sleep(0.05)
            yield AnvilChain(f"http://{found[1]}")
        finally:
            process.kill()

"""The anvil program and the compiled contracts of the differential environment."""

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
# This is the body of decimals() in OpenZeppelin's compiled token, and the same instructions for 6 decimals.
_RETURN_18_DECIMALS, _RETURN_6_DECIMALS = "60405160128152", "60405160068152"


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


def deploy_six_decimal_token(chain, name, symbol):
    """Deploy OpenZeppelin's mintable token with 6 decimals instead of its 18, and return its address."""
    original = (PRESETS / "ERC20PresetMinterPauser.json").read_text()
    with tempfile.NamedTemporaryFile("w") as artifact:
        print(original.replace(_RETURN_18_DECIMALS, _RETURN_6_DECIMALS), file=artifact, flush=True)
        token = chain.deploy(artifact.name, name, symbol)
    assert chain.read(token, "decimals()") == 6
    return token


@contextmanager
def anvil(log, *options, chain_id=1, port=0):
    """Run anvil on loopback, with its output in the file `log`."""
    (program,) = PACKAGES.glob("@foundry-rs/anvil-*/bin/anvil")
    command = [program, "--host", "127.0.0.1", "--port", str(port), "--chain-id", str(chain_id), *options]
    with log.open("w") as output, subprocess.Popen(command, stdout=output, stderr=output) as process:
        try:
            while not (found := re.search(r"Listening on (\S+)\n", log.read_text())):
                assert process.poll() is None, log.read_text()
                time.sleep(0.05)
            yield AnvilChain(f"http://{found[1]}")
        finally:
            process.kill()

"""The demo's own EVM chain: Foundry's anvil on loopback, which mines a block for each transaction."""

import os
import signal
import socket
from pathlib import Path
from typing import Any

import urllib3

from quickstart.errors import DemoFailed
from quickstart.processes import ProcessSupervisor

# This is anvil's usual id. No real chain has it, so the demo's transactions are valid nowhere else.
CHAIN_ID = 31337


class LocalChain:
    """A running anvil process, whose blocks and balances are kept in `state_file` between runs.

    Without that file, the coordinator's records of used nonces would be ahead of the chain.
    """

    def __init__(self, program: Path, state_file: Path, processes: ProcessSupervisor) -> None:
        with socket.socket() as probe:
            probe.bind(("127.0.0.1", 0))
            port = probe.getsockname()[1]
        self.url = f"http://127.0.0.1:{port}"
        self._processes = processes
        network = ("--host", "127.0.0.1", "--port", str(port), "--chain-id", str(CHAIN_ID))
        storage = ("--state", str(state_file), "--state-interval", "10")
        # SIGTERM lets anvil save its state. It also reaches anvil through npm's launcher, unlike SIGKILL.
        processes.start("anvil", (str(program), *network, *storage, "--silent"), orphan_signal=signal.SIGTERM)

    def coordinator_settings(self) -> dict[str, str]:
        """Return the environment variables that connect a coordinator, with one block as finality."""
        depths = [each.strip() for each in os.environ.get("ETHEREUM_CONFIRMATIONS", "").split(",")]
        if not any(each.startswith(f"{CHAIN_ID}=") for each in depths):
            depths.append(f"{CHAIN_ID}=1")
        return {
            "ETHEREUM_NODES": f"{CHAIN_ID}={self.url}",
            "ETHEREUM_CONFIRMATIONS": ",".join(filter(None, depths)),
            # Requests to this chain cost nothing.
            "DEPOSIT_SCAN_INTERVAL_S": os.environ.get("DEPOSIT_SCAN_INTERVAL_S", "1"),
        }

    def is_ready(self) -> bool:
        try:
            return bool(self._call("eth_chainId") == hex(CHAIN_ID))
        except DemoFailed:
            return False

    def fund(self, address: str, wei: int) -> None:
        """Pay `wei` from one of anvil's own accounts, unless the address already has a balance."""

        def has_balance() -> bool:
            return int(self._call("eth_getBalance", address, "latest"), 16) > 0

        if not has_balance():
            sender = self._call("eth_accounts")[0]
            self._call("eth_sendTransaction", {"from": sender, "to": address, "value": hex(wei)})
            # anvil may answer before it has mined the transaction.
            self._processes.wait_for(has_balance, "anvil to mine a block", 60)

    def _call(self, method: str, *parameters: object) -> Any:
        body = {"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters}
        try:
            with urllib3.PoolManager(retries=False) as pool:
                return pool.request("POST", self.url, json=body, timeout=10.0).json()["result"]
        except (urllib3.exceptions.HTTPError, ValueError, KeyError) as error:
            raise DemoFailed(
                f"anvil did not answer {method} ({error!r}). Check logs/anvil.log in the state folder."
            ) from error

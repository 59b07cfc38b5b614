"""An in-memory Ethereum chain (anvil) that mines a block for each transaction."""

import json
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import urllib3

from quickstart.processes import ROOT
from tests.chains.evm_builders import abi_call

# The npm packages.
PACKAGES = ROOT / ".venv-chains" / "javascript" / "node_modules"


def foundry_program(name: str) -> Path:
    """Return the executable of anvil, cast or forge."""
    (program,) = PACKAGES.glob(f"@foundry-rs/{name}-*/bin/{name}")
    return program


class AnvilChain:
    """A JSON-RPC client for the anvil process at `url`."""

    def __init__(self, url: str) -> None:
        self.url = url

    def ask(self, method: str, *parameters: Any) -> Any:
        body = {"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters}
        # anvil spends seconds on precomputation before the first blob.
        answer = urllib3.request("POST", self.url, json=body, timeout=60.0, retries=False).json()
        assert "error" not in answer, answer["error"]
        return answer["result"]

    def fund(self, address: str, ether: int = 100) -> None:
        """Set the address's balance."""
        self.ask("anvil_setBalance", address, hex(ether * 10**18))

    def balance(self, address: str) -> int:
        return int(self.ask("eth_getBalance", address, "latest"), 16)

    def send(self, transaction: bytes) -> dict[str, Any]:
        """Broadcast the transaction and return its receipt, asserting that it succeeded."""
        return self.wait_for_success(self.broadcast(transaction))

    def broadcast(self, transaction: bytes) -> str:
        """Broadcast the transaction and return its hash."""
        return str(self.ask("eth_sendRawTransaction", f"0x{transaction.hex()}"))

    def deploy(self, artifact: str, *arguments: int | bytes) -> bytes:
        """Deploy a contract from an npm package and return its address."""
        code = json.loads((PACKAGES / artifact).read_text())["bytecode"]
        receipt = self._from_anybody({"data": code + abi_call("", *arguments)[4:].hex()})
        return bytes.fromhex(receipt["contractAddress"][2:])

    def run(self, contract: bytes, function: str, *arguments: int | bytes | Sequence[int]) -> None:
        """Call a contract's function in a transaction from an unrelated account."""
        data = f"0x{abi_call(function, *arguments).hex()}"
        self._from_anybody({"to": f"0x{contract.hex()}", "data": data})

    def _from_anybody(self, transaction: dict[str, str]) -> dict[str, Any]:
        """Send the transaction from one of anvil's own accounts."""
        sender = self.ask("eth_accounts")[0]
        return self.wait_for_success(self.ask("eth_sendTransaction", {"from": sender, **transaction}))

    def wait_for_success(self, id: str) -> dict[str, Any]:
        """Return the receipt of a successful transaction. anvil returns a hash before it mines the block."""
        receipt: dict[str, Any] | None
        while not (receipt := self.ask("eth_getTransactionReceipt", id)):
            time.sleep(0.02)
        assert receipt["status"] == "0x1", receipt
        return receipt

    def read(self, contract: bytes, function: str, *arguments: int | bytes | Sequence[int]) -> int:
        """Return the result of a read-only contract call."""
        data = f"0x{abi_call(function, *arguments).hex()}"
        return int(self.ask("eth_call", {"to": f"0x{contract.hex()}", "data": data}, "latest"), 16)

"""A private geth in developer mode, built from its Go module. It listens on loopback and has no peers."""

import urllib3

from tests.live.chains.ethereum import AnvilChain
from tests.live.stack import Stack
from tests.services.go_programs import install_go_program

VERSION = "v1.17.10"
CHAIN_ID = 1337
GWEI, ETHER = 10**9, 10**18
# The mempool accepts every tip from 1 wei, but a block takes a transaction only with this tip.
MINED_TIP = GWEI
# geth refuses a transaction whose gas could cost more ether than this.
FEE_CAP = "0.01"


def install_geth():
    return install_go_program("github.com/ethereum/go-ethereum/cmd/geth", VERSION)


class GethChain(AnvilChain):
    """A JSON-RPC client for geth, which mines a block every second and finalises every 32nd block."""

    @classmethod
    def start(cls, stack: Stack, port: int = 0, *, is_archive: bool = False) -> GethChain:
        """Start geth as one of the stack's processes. Its chain is only in memory.

        Unless it is an archive node, geth keeps the state of only the last 128 blocks, or about two minutes.
        """
        port = port or stack.ethereum_port
        stack.processes.start(
            "geth",
            (
                *(str(install_geth()), "--dev", "--dev.period=1", "--dev.gaslimit=60000000"),
                *("--nodiscover", "--maxpeers=0", "--nat=none", "--ipcdisable"),
                *("--http", "--http.addr=127.0.0.1", f"--http.port={port}"),
                *("--http.api=eth,net,txpool,debug", f"--rpc.txfeecap={FEE_CAP}"),
                *("--txpool.pricelimit=1", f"--miner.gasprice={MINED_TIP}"),
                *(("--gcmode=archive", "--state.scheme=hash") if is_archive else ()),
            ),
        )
        chain = cls(f"http://127.0.0.1:{port}")
        stack.wait_for(chain.is_ready, "geth")
        return chain

    def is_ready(self) -> bool:
        try:
            # Until its first blocks are indexed, geth answers every request for a receipt with an error.
            return self.ask("eth_getTransactionReceipt", f"0x{bytes(32).hex()}") is None
        except AssertionError, urllib3.exceptions.HTTPError:
            return False

    def fund(self, address: str, ether: int = 100) -> None:
        """Send ether from the developer account."""
        self._from_anybody({"to": address, "value": hex(ether * ETHER)})

    def pending_hashes(self, address: str) -> list[str]:
        """Return the hashes of the account's transactions in the mempool."""
        return [each["hash"] for each in self.ask("txpool_contentFrom", address)["pending"].values()]

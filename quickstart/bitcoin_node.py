"""The demo's own Bitcoin network: a bitcoind in regtest mode, on loopback and without peers."""

import json
import secrets
import shlex
import shutil
import signal
import socket
from pathlib import Path
from typing import Any

import urllib3

from quickstart.errors import DemoFailed
from quickstart.private_files import write_atomically
from quickstart.processes import ProcessSupervisor, run_python

NETWORK = "btc-regtest"
# `corepolicy` makes Knots relay what Core relays.
SETTINGS = """\
regtest=1
[regtest]
networkactive=0
connect=0
listen=0
listenonion=0
discover=0
dns=0
dnsseed=0
fixedseeds=0
natpmp=0
upnp=0
rpcbind=127.0.0.1
rpcallowip=127.0.0.1
rpcport={port}
corepolicy=1
fallbackfee=0.0001
"""
# A mining reward can be spent after 100 blocks.
_FIRST_BLOCKS = 101


class BitcoinNode:
    """A running bitcoind with its data in `folder`. Its own wallet mines, pays the vaults and is paid."""

    def __init__(self, folder: Path, processes: ProcessSupervisor) -> None:
        commands = {name: [*each, f"-datadir={folder}"] for name, each in _find_programs().items()}
        with socket.socket() as probe:
            probe.bind(("127.0.0.1", 0))
            self._port, self._password = probe.getsockname()[1], secrets.token_hex(16)
        folder.mkdir(mode=0o700, exist_ok=True)
        login = f"rpcuser=demo\nrpcpassword={self._password}\n"
        write_atomically(folder / "bitcoin.conf", SETTINGS.format(port=self._port) + login)
        self.cli = folder / "bitcoin-cli"
        self.cli.write_text(f'#!/bin/sh\nexec {shlex.join(commands["bitcoin-cli"])} "$@"\n')
        self.cli.chmod(0o700)
        processes.start("bitcoind", commands["bitcoind"], orphan_signal=signal.SIGTERM)
        processes.wait_for(self._is_ready, "bitcoind to respond", 120)
        if "demo" not in self.call("listwallets"):
            self.call("createwallet", wallet_name="demo", load_on_startup=True)
        self.address: str = self.call("getnewaddress")
        # After a long pause, a new block also ends the node's initial download.
        self.call("generatetoaddress", max(1, _FIRST_BLOCKS - self.call("getblockcount")), self.address)

    def coordinator_settings(self) -> dict[str, str]:
        url = f"http://demo:{self._password}@127.0.0.1:{self._port}"
        return {"BITCOIN_NODES": f"{NETWORK}={url}", "BITCOIN_CONFIRMATIONS": f"{NETWORK}=1"}

    def mine_waiting(self) -> None:
        """Mine a block if a transaction waits for one."""
        if self.call("getrawmempool"):
            self.call("generatetoaddress", 1, self.address)

    def call(self, method: str, *parameters: object, **named: object) -> Any:
        """Return the result of an RPC method. Raises `DemoFailed`."""
        url, body = (
            f"http://127.0.0.1:{self._port}/wallet/demo",
            {"method": method, "params": parameters or named},
        )
        headers = urllib3.make_headers(basic_auth=f"demo:{self._password}")
        try:
            with urllib3.PoolManager(retries=False) as pool:
                response = pool.request("POST", url, json=body, headers=headers, timeout=60.0).json()
        except (urllib3.exceptions.HTTPError, ValueError) as error:
            response = {"error": error}
        if response["error"]:
            raise DemoFailed(f"bitcoind failed in {method} ({response['error']}). Check logs/bitcoind.log.")
        return response["result"]

    def _is_ready(self) -> bool:
        try:
            return self.call("getblockcount") is not None
        except DemoFailed:
            return False


def _find_programs() -> dict[str, list[str]]:
    """Return the commands on PATH, or else those of Debian's package, which only a checkout can unpack."""
    found = {name: [name] for name in ("bitcoind", "bitcoin-cli")}
    if not all(map(shutil.which, found)):
        failure = "--bitcoin needs bitcoind and bitcoin-cli on PATH, because unpacking them has failed"
        found = json.loads(run_python({}, ("-m", "bin._bitcoind"), failure).splitlines()[-1])
    return found

"""An API client that keeps paying on anvil, and the comparison of its payments with the chain."""

import secrets
import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

from tests.campaigns.failover.callers import CountingTransport
from tests.campaigns.failover.topology import CHAIN_URL, Topology
from tests.live.chains.ethereum import AnvilChain
from tests.waiting import wait_for

_AMOUNT, _WEI = "0.001", 10**15
_PAUSE_S = 1.5


class Payer:
    """A caller that pays each of its recipients once, but sends every order twice.

    It does not wait for a transfer, so transfers in every state pass from one release to the other.
    """

    def __init__(self, topology: Topology, failures: list[str]) -> None:
        self._topology, self._chain = topology, AnvilChain(CHAIN_URL)
        self._api = topology.connect(partial(CountingTransport, failures))
        self._sender = self._api.vault(topology.signing_vault).address("eth").address
        self._chain.fund(self._sender)
        #: The id of each recipient's transfer.
        self.transfers: dict[str, str] = {}
        self._stopping = threading.Event()
        self._pool = ThreadPoolExecutor(1)
        self._running = self._pool.submit(self._repeat)

    def stop(self) -> None:
        """Stop paying, and raise any exception that ended the caller."""
        self._stopping.set()
        self._pool.shutdown()
        self._running.result()

    def count_mined(self) -> int:
        return int(self._chain.ask("eth_getTransactionCount", self._sender, "latest"), 16)

    def find_problems(self) -> list[str]:
        """Repeat every order once more, and describe how the records and the chain differ from the orders."""
        unconfirmed = "SELECT id FROM payments_transfer WHERE state <> 'Confirmed'"
        problems = [
            f"{recipient} has a second transfer"
            for recipient, transfer_id in self.transfers.items()
            if self._order(recipient) != transfer_id
        ]
        wait_for(lambda: not self._topology.postgres.query(unconfirmed), "all transfers to be confirmed")
        problems += [
            f"{recipient} has received {balance} wei instead of {_WEI}"
            for recipient in self.transfers
            if (balance := self._chain.balance(recipient)) != _WEI
        ]
        if (mined := self.count_mined()) != len(self.transfers):
            problems.append(f"{mined} transactions were mined for {len(self.transfers)} transfers")
        return problems

    def _repeat(self) -> None:
        while not self._stopping.is_set():
            recipient = f"0x{secrets.token_hex(20)}"
            self.transfers[recipient] = self._order(recipient)
            self._stopping.wait(_PAUSE_S)
            self._order(recipient)

    def _order(self, recipient: str) -> Any:
        body = {"chain_id": 1, "from": self._sender, "to": recipient, "asset": "ETH", "amount": _AMOUNT}
        path = f"/vaults/{self._topology.signing_vault}/transfers"
        return self._api.post(path, body | {"external_id": recipient})["transfer_id"]

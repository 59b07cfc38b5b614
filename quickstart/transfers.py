"""The demo's two example payments as transfers on its local chain, where the allowed one is mined."""

import time
from itertools import count
from typing import Any

from client import Quorate
from quickstart import payments
from quickstart.errors import DemoFailed
from quickstart.local_chain import CHAIN_ID, LocalChain
from quickstart.output import DemoOutput
from quickstart.state_file import DemoStateFile
from wire.policy.address_book import AddressBook, NamedRecipient, NamedToken

_FUNDS, _PAID, _REFUSED = 100, "1.25", "2.5"
_CHAIN, _DECIMALS = f"chain {CHAIN_ID}", 18
# This is an example address from EIP-55.
RECIPIENT = NamedRecipient("supplier", _CHAIN, "0x8617E340B3D01FA5F11F306F4090FD50E238070D")
# Without this entry the local chain's coin is testETH, which the demo's limits in ETH would not count.
ADDRESS_BOOK = AddressBook(
    (*payments.ADDRESS_BOOK.payees, RECIPIENT),
    (*payments.ADDRESS_BOOK.tokens, NamedToken(_CHAIN, "", "ETH", _DECIMALS)),
)
_RULE = """
[[rule]]
types = ["Sign"]
vaults = ["VAULT_ID"]
requesters = ["*"]
to = ["supplier"]
most = {{ ETH = "2" }}
per_day = {{ ETH = "10" }}
action = "{action}"
"""
_TIMEOUT_S = 120
UNPAID_STATES = ("Cancelled", "Reverted", "Replaced")


class ExampleTransfers(payments.ExamplePayments):
    """The two payments as transfers from the vault's first EVM address."""

    _rule = _RULE
    refused_amount = f"{_REFUSED} ETH"

    def __init__(self, api: Quorate, record: DemoStateFile, output: DemoOutput, chain: LocalChain) -> None:
        super().__init__(api, record, output)
        self._chain = chain
        addresses = api.get(f"{self._vault_path}/addresses", chain="eth", count="1")["addresses"]
        self._sender: str = addresses[0]["address"]

    def prepare(self) -> None:
        self._chain.fund(self._sender, _FUNDS * 10**_DECIMALS)
        self._output.detail(f"The vault's address {self._sender} gets {_FUNDS} ETH on the local chain.")

    def describe(self, *, allowed: bool) -> str:
        amount = _PAID if allowed else _REFUSED
        return f"Transfer: Pay {amount} ETH to {RECIPIENT.name} ({RECIPIENT.address}) on {_CHAIN}"

    def submit(self, *, allowed: bool) -> str:
        """Request a transfer. Its external id makes an interrupted demo continue with the same transfer."""
        amount, tries = _PAID if allowed else _REFUSED, count(1)
        body = {
            "chain_id": CHAIN_ID,
            "from": self._sender,
            "to": RECIPIENT.address,
            "asset": "ETH",
            "amount": amount,
            "target_group_id": self._group_id,
            "description": "Office supplies",
        }
        while True:
            external_id = f"quickstart-{amount}-{next(tries)}"
            transfer = self._api.post(f"{self._vault_path}/transfers", body | {"external_id": external_id})
            if transfer["state"] in UNPAID_STATES:
                continue
            request_id: str = transfer["tss_request_id"]
            if self._api.get(f"/requests/{request_id}")["state"] not in payments.RETRY_STATES:
                return request_id
            # The next try takes over the nonce, which is free once this transfer is cancelled.
            self._wait_for_state(transfer, "Cancelled")

    def report(self, request_id: str) -> None:
        self._output.detail("  The rules of alice's node allow payments of up to 2 ETH to supplier.")
        for transfer in self._api.get("/transfers", tss_request_id=request_id)["data"]:
            mined = self._wait_for_state(transfer, "Confirmed")
            self._output.detail(
                f"  Confirmed: mined in block {mined['block_number']} for {mined['fee_paid']} ETH."
            )
            self._output.detail(f"  The transaction's hash is {mined['transaction_hash']}.")

    def _wait_for_state(self, transfer: dict[str, Any], state: str) -> dict[str, Any]:
        """Return the transfer once it has this state. Raises `DemoFailed`."""
        deadline = time.monotonic() + _TIMEOUT_S
        while transfer["state"] != state:
            if time.monotonic() > deadline:
                raise DemoFailed(
                    f"Transfer {transfer['transfer_id']} is {transfer['state']} after two minutes, not"
                    f" {state}. Check the logs in the state folder. {transfer['state_reason']}"
                )
            time.sleep(0.1)
            transfer = self._api.get(f"/transfers/{transfer['transfer_id']}")
        return transfer

"""A customer's deposit and a payment on the demo's Bitcoin network."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from client import ApiError, BitcoinAccount
from quickstart.bitcoin_node import NETWORK, BitcoinNode
from quickstart.transfers import UNPAID_STATES
from quickstart.vault_steps import SIGNING, TIMEOUT_S, ScenarioStep, VaultSteps

_CUSTOMER, _DEPOSIT, _PAYMENT = "customer-1041", "2", "0.25"


class BitcoinSteps(VaultSteps):
    """The steps that `--bitcoin` adds. `manage` runs a management command of the coordinator."""

    def run_bitcoin(self, node: BitcoinNode, vault_ids: Sequence[str], manage: Callable[..., object]) -> None:
        """Fund the vaults, and pay from the first one. Raises `DemoFailed`."""
        self._node = node
        first, *_ = [self._fund(each, manage) for each in vault_ids]
        if self._record.data.get("paid_bitcoin"):
            return
        title, submit = (
            f"Transfer: Pay {_PAYMENT} BTC to the wallet of bitcoind",
            partial(self._submit, first),
        )
        self._run_step(ScenarioStep("bitcoin", title, SIGNING, SIGNING, "signing_group_id", submit))
        paid, *_ = self._mine_until(lambda: first.transfers(state="Confirmed"))
        self._output.detail(f"  Confirmed: mined in block {paid.block_number} for {paid.fee_paid:f} BTC.")
        self._record.update(paid_bitcoin=True)

    def _fund(self, vault_id: str, manage: Callable[..., object]) -> BitcoinAccount:
        # The demo runs the coordinator itself, and its coins have no value.
        account = (vault := self._api.vault(vault_id, xpub=False)).bitcoin(NETWORK)
        if account.deposits(limit=1):
            return account
        self._output.show(f"Deposit: A customer pays {_DEPOSIT} BTC to the vault {vault.name}")
        allocate = partial(account.allocate_address, _CUSTOMER, label="Example customer")
        try:
            allocate()
        except ApiError:
            # The vault's key is from a run without --bitcoin.
            manage(
                "bitcoin", "start-allocation", "--network", NETWORK, "--vault", vault_id, "--index", "1000"
            )
        self._node.call("sendtoaddress", allocate().address, _DEPOSIT)
        self._mine_until(lambda: account.deposits(state="Confirmed"))
        return account

    def _submit(self, account: BitcoinAccount) -> str:
        """Request the transfer, or continue with that of an interrupted run."""
        earlier, group = account.transfers(), self._record.data["signing_group_id"]
        if earlier and earlier[0].state not in UNPAID_STATES:
            return earlier[0].request_id
        key = f"quickstart-btc-{len(earlier) + 1}"
        return account.transfer(
            to=self._node.address, amount=_PAYMENT, external_id=key, group=group
        ).request_id

    def _mine_until(self, probe: Callable[[], Any]) -> Any:
        def mine_and_probe() -> Any:
            self._node.mine_waiting()
            return probe()

        return self._processes.wait_for(mine_and_probe, "the coordinator to read a Bitcoin block", TIMEOUT_S)

"""The campaign's payments: the seeded plan, and the clients and holders that carry out each scenario."""

import threading
import time
import uuid
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from random import Random

import httpx2

from client.errors import ApiError, Unreachable
from quickstart.nodes import DemoNodeError
from tests.chains.evm_builders import abi_call
from tests.live.chaos.fault_proxy import FaultProxy
from tests.live.chaos.miner import Miner
from tests.live.chaos.treasury import (
    COIN,
    DECIMALS,
    FEE_TOKEN,
    HOLDERS,
    RULE_LIMIT,
    TOKEN,
    Treasury,
    base_units,
)
from tests.waiting import poll_interval

# Each scenario is a method of `Clients`. These are its weight, and the states in which its transfer may end.
SCENARIOS = {
    "pay": (66, {"Confirmed"}),
    "submit_twice_by_rest": (7, {"Confirmed"}),
    "submit_twice_by_rpc": (7, {"Confirmed"}),
    "approve_manually": (1, {"Confirmed"}),
    "reject": (4, {"Cancelled"}),
    "cancel_unsigned": (2, {"Cancelled"}),
    "speed_up": (3, {"Confirmed"}),
    "cancel_signed": (2, {"Cancelled"}),
    "speed_up_too_late": (2, {"Confirmed"}),
    "cancel_too_late": (2, {"Confirmed", "Cancelled"}),
    "revert": (1, {"Reverted"}),
    "reorg": (3, {"Confirmed"}),
    "transfer_fee": (3, {"Confirmed"}),
    "false_return": (2, {"Reverted"}),
}
_FIXED_ASSETS = {"revert": COIN, "transfer_fee": FEE_TOKEN, "false_return": FEE_TOKEN}
_ABOVE_THE_RULE = ("approve_manually", "reject", "cancel_unsigned")
# `Clients.leave_gap` makes these payments, from one account.
FINALE = ("pay", "reject", "pay")
# This is longer than the pause after which the coordinator retries a failed Sign request.
PATIENCE_S = 420
# These JSON-RPC errors mean "pending" and "the provider is unavailable" (docs/reference/rest-api.md).
_RPC_TRY_AGAIN = (-32002, -32603)


@dataclass(frozen=True)
class Payment:
    """One payment. No other payment has its recipient, whose balance thus shows how often it was paid."""

    scenario: str
    sender: str
    recipient: str
    asset: str
    amount: str
    by_rpc: bool
    has_key: bool

    @property
    def units(self) -> int:
        return base_units(self.amount, self.asset)

    @property
    def units_after_fee(self) -> int:
        return self.units - (self.units // 50 if self.asset == FEE_TOKEN else 0)


def plan_payments(seed: str, count: int, accounts: list[str]) -> list[Payment]:
    """Return `count` payments, with every scenario at least once. The last ones are the `FINALE`."""
    random, extra = Random(f"{seed}:plan"), count - len(SCENARIOS) - len(FINALE)
    assert extra >= 0, f"The campaign needs at least {count - extra} transfers."
    scenarios = [*SCENARIOS, *random.choices(list(SCENARIOS), [w for w, _ in SCENARIOS.values()], k=extra)]
    random.shuffle(scenarios)

    def plan(scenario: str, sender: str, *, may_use_rpc: bool) -> Payment:
        asset = _FIXED_ASSETS.get(scenario) or random.choice((COIN, TOKEN))
        is_large, decimals = scenario in _ABOVE_THE_RULE, DECIMALS[asset]
        amount = f"{2 * RULE_LIMIT if is_large else 0}.{random.randrange(1, 10**decimals):0{decimals}}"
        # JSON-RPC responds only once the transaction is signed.
        by_rpc = may_use_rpc and not is_large and random.random() < 0.3
        by_rpc = {"submit_twice_by_rest": False, "submit_twice_by_rpc": True}.get(scenario, by_rpc)
        recipient = f"0x{random.randbytes(20).hex()}"
        return Payment(scenario, sender, recipient, asset, amount, by_rpc, has_key=random.random() < 0.5)

    return [
        *(plan(each, accounts[n % len(accounts)], may_use_rpc=True) for n, each in enumerate(scenarios)),
        *(plan(each, accounts[0], may_use_rpc=False) for each in FINALE),
    ]


class Clients:
    """API clients that repeat a request until they know its outcome, as the manual tells them to.

    Any error that does not mean "try again" fails the campaign. Setting `stopped` ends every wait.
    """

    def __init__(self, treasury: Treasury, miner: Miner, proxy: FaultProxy, counts: Counter) -> None:
        self._treasury, self._miner, self._proxy, self._counts = treasury, miner, proxy, counts
        self._stack, self.stopped = treasury.stack, threading.Event()
        key = self._stack.manage("rpc", "add", "--vault", treasury.vault_id, "--name", "chaos")
        self._rpc_url = f"{self._stack.url}/rpc/{treasury.vault_id}/1"
        self._http = httpx2.Client(auth=tuple(key["token"].split(":")), timeout=60, trust_env=False)

    def close(self) -> None:
        self._http.close()

    def run(self, payment: Payment) -> None:
        try:
            getattr(self, payment.scenario)(payment)
        except Exception as error:
            error.add_note(str(payment))
            raise
        with self._miner.lock:
            self._counts[payment.scenario.replace("_", " ")] += 1

    def pay(self, payment: Payment) -> None:
        self.submit(payment)
        self._wait_until_signed(payment)

    transfer_fee = pay

    def submit_twice_by_rest(self, payment: Payment) -> None:
        with ThreadPoolExecutor(2) as pool:
            list(pool.map(self.submit, [payment, payment]))
        self._wait_until_signed(payment)

    submit_twice_by_rpc = submit_twice_by_rest

    def approve_manually(self, payment: Payment) -> None:
        request_id = self.submit(payment)["tss_request_id"]
        for name in HOLDERS[:2]:
            self._decide(name, "approve", request_id, "--yes")
        self._wait_until_signed(payment)

    def reject(self, payment: Payment) -> None:
        self._decide(HOLDERS[0], "reject", self.submit(payment)["tss_request_id"], "--reason", "Not due.")
        self._wait_for(payment, "the rejection", lambda transfer: transfer["state"] == "Cancelled")

    def cancel_unsigned(self, payment: Payment) -> None:
        self._post(f"/transfers/{self.submit(payment)['transfer_id']}/cancel")
        self._wait_for(payment, "the cancellation", lambda transfer: transfer["state"] == "Cancelled")

    def speed_up(self, payment: Payment) -> None:
        self._post(f"/transfers/{self._submit_stalled(payment)}/speed_up")

    def cancel_signed(self, payment: Payment) -> None:
        self._post(f"/transfers/{self._submit_stalled(payment)}/cancel")

    def speed_up_too_late(self, payment: Payment) -> None:
        """Let the original transaction race with the signing and the broadcast of its replacement."""
        self.speed_up(payment)
        self._proxy.release(payment.recipient)

    def cancel_too_late(self, payment: Payment) -> None:
        self.cancel_signed(payment)
        self._proxy.release(payment.recipient)

    def revert(self, payment: Payment) -> None:
        """Make the recipient refuse the payment after it was simulated."""
        self._submit_stalled(payment)
        self._miner.make_reverting(payment.recipient)
        self._proxy.release(payment.recipient)

    # The fee token returns false if the recipient has become a contract.
    false_return = revert

    def reorg(self, payment: Payment) -> None:
        """Remove the payment's block after the coordinator has reported it."""
        with self._miner.stopping_at(payment.recipient):
            self.submit(payment)
            self._wait_for(payment, "a block", lambda transfer: transfer["block_number"])
            self._miner.reorg()

    def leave_gap(self, first: Payment, rejected: Payment, last: Payment) -> None:
        """Reject a transfer between one in the mempool and a signed one, when no more transfers will come."""
        nonce = self._treasury.nonce
        with self._miner.paused():
            self.submit(first)
            self._repeat(lambda: nonce(first.sender, "pending") > nonce(first.sender), "the mempool to fill")
            self.submit(rejected)
        self.run(last)
        self.run(rejected)

    def submit(self, payment: Payment) -> dict:
        """Submit a payment, which may have been submitted before, and return its transfer."""
        if not payment.by_rpc:
            body = {"chain_id": 1, "from": payment.sender, "to": payment.recipient, "asset": payment.asset}
            body |= {"amount": payment.amount, "external_id": payment.recipient}
            return self._post(self._treasury.transfers_path, body)
        sent = self._repeat(lambda: self._send_transaction(payment), "a transaction hash")
        transfer = self._wait_for(payment, "the transfer", bool)
        assert sent in [attempt["transaction_hash"] for attempt in transfer["attempts"]], (sent, transfer)
        return transfer

    def _send_transaction(self, payment: Payment) -> str | None:
        call = {"to": payment.recipient, "value": hex(payment.units)}
        if payment.asset != COIN:
            data = abi_call("transfer(address,uint256)", int(payment.recipient, 16), payment.units)
            call = {"to": f"0x{self._treasury.tokens[payment.asset].hex()}", "data": f"0x{data.hex()}"}
        params = [{"from": payment.sender, **call}]
        response = self._http.post(
            self._rpc_url,
            json={"jsonrpc": "2.0", "id": 1, "method": "eth_sendTransaction", "params": params},
            headers={"Idempotency-Key": payment.recipient} if payment.has_key else {},
        )
        if response.status_code == httpx2.codes.TOO_MANY_REQUESTS:
            return None
        body = response.json()
        assert "result" in body or body["error"]["code"] in _RPC_TRY_AGAIN, body
        return body.get("result")

    def _submit_stalled(self, payment: Payment) -> str:
        """Submit a payment whose transaction is broadcast but not mined, and return the transfer's id."""
        self._proxy.stall(payment.recipient)
        self.submit(payment)
        return self._wait_for(payment, "the broadcast", lambda found: found["state"] == "Broadcast")[
            "transfer_id"
        ]

    def _decide(self, holder: str, *arguments: str) -> None:
        """Run a holder's command. It fails while the web process is down, and a holder would repeat it."""
        self._repeat(lambda: self._stack.nodes[holder].run_command(*arguments), "a decision", DemoNodeError)

    def _post(self, path: str, body: dict | None = None) -> dict:
        key = uuid.uuid4().hex
        return self._repeat(lambda: self._stack.api.post(path, body, idempotency_key=key), f"POST {path}")

    def _wait_until_signed(self, payment: Payment) -> None:
        self._wait_for(payment, "the signature", lambda transfer: transfer["state"] != "AwaitingApproval")

    def _wait_for(self, payment: Payment, what: str, condition) -> dict:
        def probe() -> dict | None:
            (transfer,) = self._treasury.list_transfers(to=payment.recipient)
            return transfer if condition(transfer) else None

        return self._repeat(probe, what)

    def _repeat(self, probe, what: str, *transient: type[Exception]):
        """Call `probe` until it returns a true value, and return that value."""
        began, problem = time.monotonic(), None
        while (waited := time.monotonic() - began) < PATIENCE_S:
            try:
                if value := probe():
                    return value
            except ApiError as error:
                if error.status < 500 and error.status != httpx2.codes.TOO_MANY_REQUESTS:
                    raise
                problem = error
            except (Unreachable, httpx2.TransportError, *transient) as error:
                problem = error
            if self.stopped.wait(0.2 + poll_interval(waited)):
                break
        raise AssertionError(f"Waited {waited:.0f} s for {what}. The last error was: {problem}")

"""The chaos campaign for deposits: real processes, a provider that fails and lies, reorgs and SIGKILL.

The seed fixes the deposits, the reorgs and the kills. Faults of the provider also depend on timing.
"""

import json
from collections import Counter
from contextlib import ExitStack, closing
from pathlib import Path
from random import Random

from client import ApiError
from tests.chains.evm_builders import abi_call
from tests.live.chaos.campaign import SETTINGS, check_processes
from tests.live.chaos.lying_proxy import LIES, LyingProxy
from tests.live.chaos.miner import CONFIRMATIONS, MAX_REORG, Miner
from tests.live.chaos.payments import PATIENCE_S
from tests.live.chaos.spender import Spender
from tests.live.chaos.treasury import COIN, TOKEN, Treasury, base_units
from tests.live.differential.anvil import anvil, deploy_source
from tests.live.geth.node import CHAIN_ID, GethChain
from tests.live.stack import running_stack
from tests.quorate.webhooks.receiver import Receiver
from tests.services.server import free_port

_DEPOSITS_PER_BLOCK = 6
_KINDS = ("coin", "token", "internal call")
_REQUIRED = ("HTTP 429", "malformed body", "lagging node", "late logs", "kill -9", *LIES)
_MAX_EXTRA_ROUNDS = 10
MODES = ("selective", "full")
# The delays of these retries grow to hours.
_RETRIES = {
    "deposit": "reread_at",
    "balancereading": "search_at",
    "tracegap": "retry_at",
    "outflow": "prove_at",
}
# Only a deposit that the recovered provider no longer reports may stay held.
_OPEN_WORK = """
    SELECT 'deposit', block_number FROM deposits_deposit
        WHERE state = 'Mined' AND doubt <> 'not_in_final_block'
    UNION SELECT 'search', block_number FROM deposits_balancereading r
        JOIN payments_watchedaddress a ON a.id = r.address_id WHERE difference <> '0' AND external_id <> ''
"""


def run_deposit_campaign(
    folder: Path, seed: str, mode: str, addresses: int, deposits: int, *, on_geth: bool = False
) -> None:
    print(f"\nSeed {seed}, {mode} reading: {deposits} deposits, {addresses} addresses. Logs: {folder}.")
    counts, chain_id, port = Counter(), CHAIN_ID if on_geth else 1, free_port()
    with ExitStack() as resources:
        if on_geth:
            chain = GethChain(f"http://127.0.0.1:{port}")
        else:
            chain = resources.enter_context(anvil(folder / "anvil.log"))
        miner = Miner(chain, seed, counts)
        proxy = LyingProxy(miner, seed, counts)
        settings = SETTINGS | {
            "ETHEREUM_NODES": f"{chain_id}={resources.enter_context(proxy.serving())}",
            "ETHEREUM_CONFIRMATIONS": f"{chain_id}={CONFIRMATIONS}",
            "DEPOSIT_SCAN_MODES": f"{chain_id}={mode}",
            "BALANCE_CHECK_S": "20",
            "API_RATE": "0",
        }
        receiver = resources.enter_context(closing(Receiver()))
        with miner.lock:  # The worker's first request waits until geth runs.
            stack = resources.enter_context(running_stack(folder, proxied=False, **settings))
            if on_geth:
                # Only a true trace refutes a false one, so the state must outlast the provider's lies.
                GethChain.start(stack, port, is_archive=True)
        campaign = _Campaign(Treasury.create(stack, chain, 1), miner, Random(seed), counts)
        stack.api.post(
            "/webhooks/endpoints", {"url": receiver.url, "subscribed_events": ["quorate.deposit.confirmed"]}
        )
        campaign.wait_for_round()
        campaign.allocate(addresses)
        proxy.token, proxy.customers, proxy.swept = campaign.token, campaign.paid, campaign.swept
        proxy.is_faulty = True
        campaign.deposit(deposits)
        campaign.deposit_until_every_fault_has_happened()
        campaign.sweep(max(1, deposits // 50))
        campaign.finalise()
        proxy.is_faulty = False
        campaign.recover()
        print("\n".join(f"{count:7}  {name}" for name, count in (+counts).items()))
        campaign.check_deposits(receiver)
        campaign.check_balances()
        check_processes(stack)
    assert counts["sweeps"]
    print(
        f"{len(campaign.sent)} deposits were each confirmed once. All {addresses} balances equal the records."
    )


class _Campaign:
    def __init__(self, treasury, miner, random, counts):
        self._treasury, self._miner, self._random, self._counts = treasury, miner, random, counts
        self._stack, self._ask = treasury.stack, treasury.chain.ask
        self._path, self._payer = f"/vaults/{treasury.vault_id}", self._ask("eth_accounts")[0]
        self._wallet = deploy_source(treasury.chain, Path(__file__).parents[1] / "deposits/Payer.sol")
        treasury.chain.run(treasury.tokens[TOKEN], "mint(address,uint256)", int(self._payer, 16), 10**15)
        if miner.is_anvil:
            self._ask("evm_setAutomine", False)
        self._mine(CONFIRMATIONS)
        self._addresses, self.paid, self.token = [], [], f"0x{treasury.tokens[TOKEN].hex()}"
        # This maps the hash of each transaction on the chain to its recipient, asset and amount.
        self.sent = {}
        self._spender, self.swept = Spender(treasury), set()

    def _mine(self, blocks=1):
        wanted = self._read_head() + blocks
        if self._miner.is_anvil:
            self._ask("anvil_mine", hex(blocks))
        self._stack.wait_for(lambda: self._read_head() >= wanted, "a block")

    def _read_head(self):
        return int(self._ask("eth_blockNumber"), 16)

    def wait_for_round(self):
        """Wait until all balances have been compared with the chain once more."""
        self._stack.sql("UPDATE deposits_vaultscan SET check_at = now(), check_index = 0, checked_at = NULL")
        query = "SELECT 1 FROM deposits_vaultscan WHERE checked_at IS NOT NULL"
        self._stack.wait_for(lambda: self._stack.sql(query), "a round", PATIENCE_S)

    def allocate(self, count):
        for number in range(count):
            made = self._stack.api.post(f"{self._path}/addresses", {"external_id": f"customer-{number}"})
            self._addresses.append(made["address"])
        assert len(set(self._addresses)) == count
        address = self._addresses[0] = Spender.address
        query = "UPDATE payments_watchedaddress SET address = %s WHERE external_id = 'customer-0'"
        self._stack.sql(query, address.lower())
        self.sent[self._send({"to": address, "value": hex(10**18)})] = address, COIN, 10**18
        self._mine(CONFIRMATIONS)
        self.paid.append(address.lower())

    def deposit(self, count):
        """Mine deposits until the chain has `count`. The first blocks meet each kind of reorg, and a kill."""
        plan = ["mine again", "kill", "drop"]
        while len(self.sent) < count:
            with self._miner.lock:
                for _ in range(min(_DEPOSITS_PER_BLOCK, count - len(self.sent))):
                    self._send_deposit()
                self._send_failing_payment()
                # The wallet refuses a plain payment.
                for recipient in (self._wallet, bytes.fromhex(self._payer[2:])):
                    self._spender.pay(recipient)
            self._mine()
            event = plan.pop(0) if plan else self._random.choice(["mine again", "kill", "drop", *[""] * 12])
            if event == "kill":
                self._kill_worker()
            elif event:
                self._wait_for_scan("block_number", 0)
                if self._miner.is_anvil:
                    self._reorganise(drops=event == "drop")

    def deposit_until_every_fault_has_happened(self):
        """Timing decides which requests a fault can meet, and whether a reorg meets a recorded deposit."""
        for _ in range(_MAX_EXTRA_ROUNDS):
            if not self._list_missing_faults():
                return
            self._counts["extra rounds"] += 1
            self.deposit(len(self.sent) + 3 * _DEPOSITS_PER_BLOCK)
        assert not self._list_missing_faults(), self._counts

    def _list_missing_faults(self):
        self._wait_for_scan("block_number", 0)
        query = "SELECT count(*) FROM webhooks_outboxevent WHERE type = 'quorate.deposit.reorged'"
        ((self._counts["reorged deposits"],),) = self._stack.sql(query)
        required = (*_REQUIRED, "reorged deposits") if self._miner.is_anvil else _REQUIRED
        return [name for name in required if not self._counts[name]]

    def _send_failing_payment(self):
        data = abi_call("forwardAndRevert(address)", int(self.paid[-1], 16))
        self._send({"to": f"0x{self._wallet.hex()}", "data": f"0x{data.hex()}", "value": hex(10**15)})

    def _send(self, fields):
        fields |= {"from": self._payer, "gas": hex(600_000), "gasPrice": hex(10**10)}
        nonce = self._treasury.nonce(self._payer, "pending")
        sent = self._ask("eth_sendTransaction", fields)
        # geth counts a transaction as pending only a moment after it has accepted it.
        self._stack.wait_for(lambda: self._treasury.nonce(self._payer, "pending") > nonce, "the mempool")
        return sent

    def _send_deposit(self):
        address, kind = self._random.choice(self._addresses), _KINDS[len(self.sent) % len(_KINDS)]
        if len(self.sent) % 7 == 2:
            address = Spender.address
        amount = self._random.randint(1000, 9999) * (1 if kind == "token" else 10**13)
        fields = {"to": address, "value": hex(amount)}
        if kind == "token":
            data = abi_call("transfer(address,uint256)", int(address, 16), amount)
            fields = {"to": self.token, "data": f"0x{data.hex()}"}
        elif kind == "internal call":
            data = abi_call("forward(address)", int(address, 16))
            fields |= {"to": f"0x{self._wallet.hex()}", "data": f"0x{data.hex()}"}
        self.sent[self._send(fields)] = address, TOKEN if kind == "token" else COIN, amount
        self.paid.append(address.lower())

    def _kill_worker(self):
        """Kill the worker while it is in a pass."""
        query = "SELECT 1 FROM deposits_chaincursor WHERE leased_until > now()"
        with self._miner.lock:  # The worker's next request waits for this lock.
            self._stack.wait_for(lambda: self._stack.sql(query), "a pass", PATIENCE_S)
        self._stack.kill("worker")
        self._stack.restart("worker")
        self._counts["kill -9"] += 1

    def _reorganise(self, *, drops):
        """Replace the newest blocks. Their transactions are dropped, or mined together in a later block."""
        with self._miner.lock:
            depth, head = self._random.randint(1, MAX_REORG), self._read_head()
            orphans = {
                each: self._ask("eth_getRawTransactionByHash", each)
                for number in range(head - depth + 1, head + 1)
                for each in self._ask("eth_getBlockByNumber", hex(number), False)["transactions"]
            }
            self._ask("anvil_rollback", depth)
            self._ask("anvil_setCoinbase", f"0x{self._random.randbytes(20).hex()}")
            self._ask("anvil_mine", hex(depth))
            for transaction_hash, raw in orphans.items():
                if drops:
                    self.sent.pop(transaction_hash, None)
                else:
                    self._ask("eth_sendRawTransaction", raw)
            self._ask("evm_mine")
        self._counts["reorgs"] += 1

    def sweep(self, count):
        """Empty some addresses into the vault's first, with a token first where an address has both."""
        self._mine()
        for each in self.sent:
            receipt = self._ask("eth_getTransactionReceipt", each)
            assert receipt["status"] == "0x1", receipt
        held = dict.fromkeys(
            (address, asset) for address, asset, _ in self.sent.values() if address != Spender.address
        )
        funded = sorted((a for a, asset in held if asset == COIN), key=lambda a: (a, TOKEN) not in held)
        for asset in (TOKEN, COIN):
            for address in funded[:count]:
                if (address, asset) in held:
                    self._sweep(address, asset)

        def mine_until_final():
            self._mine()
            return not self._treasury.has_open_transfers()

        self._stack.wait_for(mine_until_final, "the sweeps", PATIENCE_S)

    def _sweep(self, address, asset):
        self.swept.add(address.lower())
        chain_id = int(self._ask("eth_chainId"), 16)
        body = {"chain_id": chain_id, "from": address, "to": self._treasury.accounts[0], "asset": asset}
        estimate = self._post("transfers/estimate", body | {"amount": "all"})
        names = ("amount", "gas", "max_fee_per_gas", "max_priority_fee_per_gas")
        self._post(
            "transfers", body | {name: estimate[name] for name in names} | {"external_id": asset + address}
        )
        self._counts["sweeps"] += 1

    def _post(self, path, body):
        def post_unless_unavailable():
            try:
                return self._stack.api.post(f"{self._path}/{path}", body)
            except ApiError as error:
                # With a lagging nonce, a mined transfer's fee counts as both paid and reserved.
                if error.status != 503 and "queued transfers reserve" not in str(error):
                    raise

        return self._stack.wait_for(post_unless_unavailable, "the provider", PATIENCE_S)

    def finalise(self):
        self._mine(CONFIRMATIONS)
        self._wait_for_scan("final_block_number", CONFIRMATIONS - 1)
        query = "SELECT count(*) FROM deposits_deposit WHERE state = 'Confirmed'"
        ((self._counts["confirmed while the provider lied"],),) = self._stack.sql(query)

    def recover(self):
        """Let the scan finish by itself, without a rescan or an administrator."""
        self.wait_for_round()
        for table, column in _RETRIES.items():
            self._stack.sql(f"UPDATE deposits_{table} SET {column} = now() WHERE {column} IS NOT NULL")  # noqa: S608

        def mine_until_confirmed():
            # If a balance could not be read at a deposit's block, a later reading must become final.
            self._mine()
            self._wait_for_scan("block_number", 0)
            return not self._stack.sql(_OPEN_WORK)

        try:
            self._stack.wait_for(mine_until_confirmed, "the last confirmations", PATIENCE_S)
        except AssertionError as error:
            error.add_note(f"Still open: {self._stack.sql(_OPEN_WORK)}")
            raise
        self._counts["false deposits held"] = len(self._treasury.list_all("deposits", held="true"))

    def _wait_for_scan(self, field, depth):
        wanted, path = self._read_head() - depth, f"{self._path}/balances/total"
        self._stack.wait_for(lambda: self._stack.api.get(path)["data"][0][field] >= wanted, field, PATIENCE_S)

    def check_deposits(self, receiver):
        assert all(each["hold_reason"] for each in self._treasury.list_all("deposits", state="Mined"))
        confirmed = [
            each for each in self._treasury.list_all("deposits", state="Confirmed") if each["external_id"]
        ]
        found = [
            (each["transaction_hash"], (each["to"], each["asset"], base_units(each["amount"], each["asset"])))
            for each in confirmed
        ]
        assert sorted(found) == sorted(self.sent.items())
        assert (
            len(self._treasury.list_all("deposits", internal="true", state="Confirmed"))
            == self._counts["sweeps"]
        )

        def list_delivered():
            # A kill may repeat the delivery of one event, which then has the same id.
            events = {each.webhook_id: json.loads(each.body)["data"] for each in list(receiver.received)}
            return sorted(each["deposit_id"] for each in events.values() if each["external_id"])

        self._stack.wait_for(lambda: len(list_delivered()) >= len(confirmed), "the webhooks", PATIENCE_S)
        assert list_delivered() == sorted(each["deposit_id"] for each in confirmed)

    def check_balances(self):
        """Assert that deposits less payments and fees equal the chain's balances, and the recorded ones."""
        expected = Counter({(Spender.address, COIN): -self._spender.sum_spent()})
        for each in self._treasury.list_all("deposits", state="Confirmed"):
            expected[each["to"], each["asset"]] += base_units(each["amount"], each["asset"])
        for each in self._treasury.list_transfers():
            assert each["state"] == "Confirmed", each
            expected[each["from"], each["asset"]] -= base_units(each["amount"], each["asset"])
            expected[each["from"], COIN] -= base_units(each["fee_paid"], COIN)
        due = "SELECT 1 FROM deposits_addressbalance WHERE is_due"
        self._stack.wait_for(lambda: not self._stack.sql(due), "the comparison of balances", PATIENCE_S)
        rows = [each for each in self._treasury.list_all("balances/addresses") if each["external_id"]]
        unexplained = Counter(
            {(r["address"], r["asset"]): base_units(r["unexplained"], r["asset"]) for r in rows}
        )
        # A false deposit counts in the ledger until an administrator voids it.
        for each in self._treasury.list_all("deposits", state="Mined"):
            unexplained[each["to"], each["asset"]] += int(each["amount_base_units"]) * bool(
                each["external_id"]
            )
        assert set(unexplained.values()) == {0}
        recorded = Counter({(r["address"], r["asset"]): base_units(r["balance"], r["asset"]) for r in rows})
        for key in ((address, asset) for address in self._addresses for asset in (COIN, TOKEN)):
            assert self._treasury.balance(*key) == expected[key] == recorded[key], key

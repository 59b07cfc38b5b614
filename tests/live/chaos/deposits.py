"""The chaos campaign for deposits: real processes and anvil, a faulty provider, reorgs and SIGKILL.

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
from tests.live.chaos.fault_proxy import FaultProxy
from tests.live.chaos.miner import CONFIRMATIONS, MAX_REORG, Miner
from tests.live.chaos.payments import PATIENCE_S
from tests.live.chaos.treasury import COIN, TOKEN, Treasury, base_units
from tests.live.differential.anvil import anvil, deploy_source
from tests.live.stack import running_stack
from tests.quorate.webhooks.receiver import Receiver

_DEPOSITS_PER_BLOCK = 6
_KINDS = ("coin", "token", "internal call")
_REQUIRED = (
    "HTTP 429",
    "malformed body",
    "lagging node",
    "late logs",
    "kill -9",
    "reorged deposits",
    "sweeps",
)


def run_deposit_campaign(folder: Path, seed: str, addresses: int, deposits: int) -> None:
    print(f"\nSeed {seed}: {deposits} deposits, {addresses} addresses. The logs are in {folder}.")
    counts = Counter()
    with ExitStack() as resources:
        chain = resources.enter_context(anvil(folder / "anvil.log"))
        miner = Miner(chain, seed, counts)
        proxy = FaultProxy(miner, seed, counts)
        nodes = f"1={resources.enter_context(proxy.serving())}"
        receiver = resources.enter_context(closing(Receiver()))
        stack = resources.enter_context(
            running_stack(folder, proxied=False, ETHEREUM_NODES=nodes, API_RATE="0", **SETTINGS)
        )
        campaign = _Campaign(Treasury.create(stack, chain, 1), miner, Random(seed), counts)
        stack.api.post(
            "/webhooks/endpoints", {"url": receiver.url, "subscribed_events": ["quorate.deposit.confirmed"]}
        )
        campaign.allocate(addresses)
        proxy.is_faulty = True
        campaign.deposit(deposits)
        campaign.sweep(max(1, deposits // 50))
        campaign.finish()
        print("\n".join(f"{count:7}  {name}" for name, count in (+counts).items()))
        campaign.check_deposits(receiver)
        proxy.is_faulty = False
        campaign.check_balances()
        check_processes(stack)
    assert all(counts[name] for name in _REQUIRED), counts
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
        self._ask("evm_setAutomine", False)
        self._ask("anvil_mine", hex(CONFIRMATIONS))
        self._addresses = []
        # This maps the hash of each transaction on the chain to its recipient, asset and amount.
        self.sent = {}

    def allocate(self, count):
        for number in range(count):
            made = self._stack.api.post(f"{self._path}/addresses", {"external_id": f"customer-{number}"})
            self._addresses.append(made["address"])
        assert len(set(self._addresses)) == count

    def deposit(self, count):
        """Mine deposits until the chain has `count`. The first blocks meet each kind of reorg, and a kill."""
        plan = ["mine again", "kill", "drop"]
        while len(self.sent) < count:
            with self._miner.lock:
                for _ in range(min(_DEPOSITS_PER_BLOCK, count - len(self.sent))):
                    self._send_deposit()
                self._ask("evm_mine")
            event = plan.pop(0) if plan else self._random.choice(["mine again", "kill", "drop", *[""] * 12])
            if event == "kill":
                self._kill_worker()
            elif event:
                self._wait_for_scan("block_number", 0)
                self._reorganise(drops=event == "drop")

    def _send_deposit(self):
        address, kind = self._random.choice(self._addresses), _KINDS[len(self.sent) % len(_KINDS)]
        amount = self._random.randint(1000, 9999) * (1 if kind == "token" else 10**13)
        fields = {"to": address, "value": hex(amount)}
        if kind == "token":
            data = abi_call("transfer(address,uint256)", int(address, 16), amount)
            fields = {"to": f"0x{self._treasury.tokens[TOKEN].hex()}", "data": f"0x{data.hex()}"}
        elif kind == "internal call":
            data = abi_call("forward(address)", int(address, 16))
            fields |= {"to": f"0x{self._wallet.hex()}", "data": f"0x{data.hex()}"}
        fields |= {"from": self._payer, "gas": hex(200_000), "gasPrice": hex(10**10)}
        self.sent[self._ask("eth_sendTransaction", fields)] = (
            address,
            TOKEN if kind == "token" else COIN,
            amount,
        )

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
            depth, head = self._random.randint(1, MAX_REORG), int(self._ask("eth_blockNumber"), 16)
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
                    del self.sent[transaction_hash]
                else:
                    self._ask("eth_sendRawTransaction", raw)
            self._ask("evm_mine")
        self._counts["reorgs"] += 1

    def sweep(self, count):
        """Empty some addresses into the vault's first, with a token first where an address has both."""
        held = dict.fromkeys((address, asset) for address, asset, _ in self.sent.values())
        funded = sorted((a for a, asset in held if asset == COIN), key=lambda a: (a, TOKEN) not in held)
        for asset in (TOKEN, COIN):
            for address in funded[:count]:
                if (address, asset) in held:
                    self._sweep(address, asset)

        def mine_until_final():
            self._ask("evm_mine")
            return not self._treasury.has_open_transfers()

        self._stack.wait_for(mine_until_final, "the sweeps", PATIENCE_S)

    def _sweep(self, address, asset):
        body = {"chain_id": 1, "from": address, "to": self._treasury.accounts[0], "asset": asset}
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
                if error.status != 503:
                    raise

        return self._stack.wait_for(post_unless_unavailable, "the provider", PATIENCE_S)

    def finish(self):
        self._ask("anvil_mine", hex(CONFIRMATIONS))
        self._wait_for_scan("final_block_number", CONFIRMATIONS - 1)

        def mine_until_confirmed():
            # If a balance could not be read at a deposit's block, a later reading must become final.
            self._ask("evm_mine")
            return not self._stack.sql("SELECT 1 FROM deposits_deposit WHERE state = 'Mined'")

        self._stack.wait_for(mine_until_confirmed, "the last confirmations", PATIENCE_S)
        query = "SELECT count(*) FROM webhooks_outboxevent WHERE type = 'quorate.deposit.reorged'"
        ((self._counts["reorged deposits"],),) = self._stack.sql(query)

    def _wait_for_scan(self, field, depth):
        wanted, path = int(self._ask("eth_blockNumber"), 16) - depth, f"{self._path}/balances/total"
        self._stack.wait_for(lambda: self._stack.api.get(path)["data"][0][field] == wanted, field, PATIENCE_S)

    def check_deposits(self, receiver):
        assert not self._treasury.list_all("deposits", state="Mined")
        confirmed = [
            each for each in self._treasury.list_all("deposits", state="Confirmed") if each["external_id"]
        ]
        found = [
            (each["transaction_hash"], (each["to"], each["asset"], base_units(each["amount"], each["asset"])))
            for each in confirmed
        ]
        assert sorted(found) == sorted(self.sent.items())
        assert len(self._treasury.list_all("deposits", internal="true")) == self._counts["sweeps"]

        def list_delivered():
            # A kill may repeat the delivery of one event, which then has the same id.
            events = {each.webhook_id: json.loads(each.body)["data"] for each in list(receiver.received)}
            return sorted(each["deposit_id"] for each in events.values() if each["external_id"])

        self._stack.wait_for(lambda: len(list_delivered()) >= len(confirmed), "the webhooks", PATIENCE_S)
        assert list_delivered() == sorted(each["deposit_id"] for each in confirmed)

    def check_balances(self):
        """Assert that deposits less payments and fees equal the chain's balances, and the recorded ones."""
        expected = Counter()
        for each in self._treasury.list_all("deposits", state="Confirmed"):
            expected[each["to"], each["asset"]] += base_units(each["amount"], each["asset"])
        for each in self._treasury.list_transfers():
            assert each["state"] == "Confirmed", each
            expected[each["from"], each["asset"]] -= base_units(each["amount"], each["asset"])
            expected[each["from"], COIN] -= base_units(each["fee_paid"], COIN)
        due = "SELECT 1 FROM deposits_addressbalance WHERE is_due"
        self._stack.wait_for(lambda: not self._stack.sql(due), "the comparison of balances", PATIENCE_S)
        rows = [each for each in self._treasury.list_all("balances/addresses") if each["external_id"]]
        assert {each["unexplained"] for each in rows} == {"0"}
        recorded = Counter({(r["address"], r["asset"]): base_units(r["balance"], r["asset"]) for r in rows})
        for key in ((address, asset) for address in self._addresses for asset in (COIN, TOKEN)):
            assert self._treasury.balance(*key) == expected[key] == recorded[key], key

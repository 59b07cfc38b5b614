"""A vault on anvil, whose worker runs only on demand, behind a provider that the test distorts."""

import json
import threading
from collections import Counter

import httpx2
import urllib3

from foundation.events.models import OutboxEvent
from foundation.runtime import db_clock
from quorate.deposits.models import BalanceReading, ChainCursor, Deposit, Outflow, TraceGap, VaultScan
from quorate.evm.scanning import metrics, worker
from quorate.payments.models import WatchedAddress
from tests.chains.evm_builders import abi_call
from tests.quorate.payments.fake_chain import TOKEN, RpcFailure

CONFIRMATIONS = 3
CUSTOMER = "0x8617E340B3D01FA5F11F306F4090FD50E238070D"
UNLISTED_TOKEN = f"0x{'ab' * 20}"
TRACE_METHODS = ("debug_traceBlockByHash", "trace_block")


def fail(message="internal error", code=-32000):
    """Return a distortion that replaces every result with an error."""

    def distort(result, parameters):
        raise RpcFailure(message, code)

    return distort


def found(exchange):
    return exchange.deposits("amount", "state")


def hide_logs(exchange):
    """Return no logs, on a chain so busy that its bloom filters do not reveal that."""
    exchange.distortions["eth_getLogs"] = lambda *_: []
    exchange.distortions["eth_getBlockByNumber"] = lambda block, _: block | {"logsBloom": f"0x{'ff' * 256}"}


class Exchange:
    """`distortions` maps a method to a function of the true result and the parameters."""

    def __init__(self, pipeline, chain):
        self.pipeline, self.api, self.chain = pipeline, pipeline.api, chain
        self.vault = pipeline.coordinator.vault
        self.path = f"/vaults/{self.vault.pk}"
        self.distortions, self.calls = {}, Counter()
        self._lock = threading.Lock()
        self._http = urllib3.PoolManager(maxsize=8)
        self.address = self.allocate("customer-1")
        self.signer = chain.ask("eth_accounts")[1].lower()
        chain.ask("anvil_setBalance", self.signer, "0x0")

    def respond(self, request):
        body = json.loads(request.content)
        with self._lock:
            self.calls[body["method"]] += 1
        answer = self._http.request("POST", self.chain.url, json=body).json()
        if distort := self.distortions.get(body["method"]):
            try:
                answer = {"result": distort(answer.get("result"), body["params"])}
            except RpcFailure as failure:
                answer = {"error": dict(zip(("message", "code"), failure.args, strict=True))}
        return httpx2.Response(200, json=answer)

    def lack(self, *methods):
        self.distortions |= dict.fromkeys(methods, fail("method not found", -32601))

    def allocate(self, external_id):
        return self.api.post(f"{self.path}/addresses", {"external_id": external_id}).json["address"]

    def use_signing_address(self):
        """Make the customer's address an empty one whose key anvil has. Others are only impersonated."""
        rows = WatchedAddress.objects.filter(external_id="customer-1")
        rows.update(address=self.signer)
        self.address = rows.get().checksummed

    def send(self, to=None, value=0, sender=CUSTOMER, **fields):
        """Put a transaction into the mempool. The same arguments and nonce give the same hash."""
        fields |= {"from": sender, "to": to or self.address, "value": hex(value)}
        price = {} if "maxFeePerGas" in fields else {"gasPrice": hex(10**10)}
        if sender.lower() == self.signer:
            fields["nonce"] = self.chain.ask("eth_getTransactionCount", sender, "pending")
            raw = self.chain.ask("eth_signTransaction", {"gas": hex(200_000), **price, **fields})
            return self.chain.ask("eth_sendRawTransaction", raw)
        return self.chain.ask("eth_sendTransaction", {"gas": hex(200_000), **price, **fields})

    def call(self, function, *numbers, to=None, contract=TOKEN, **options):
        """Call a function of Payer.sol, whose first argument is the receiving address."""
        signature = f"{function}(address{',uint256' * len(numbers)})"
        data = abi_call(signature, int(to or self.address, 16), *numbers)
        return self.send(contract, data=f"0x{data.hex()}", **options)

    def mine(self, blocks=1):
        self.chain.ask("anvil_mine", hex(blocks))

    def roll_back(self, depth=1):
        self.chain.ask("anvil_rollback", depth)
        self.calls["rollbacks"] += 1
        self.chain.ask("anvil_setCoinbase", f"0x{0xC0FFEE + self.calls['rollbacks']:040x}")

    def scan(self, blocks=0):
        """Mine the blocks, run the worker until it pauses, and return its error."""
        if blocks:
            self.mine(blocks)
        worker.create_cursors()
        ChainCursor.objects.update(look_at=db_clock.now_for_write())
        while worker.JOB.run_next(1):
            pass
        return ChainCursor.objects.get().error

    def retry(self, times=1):
        """Run the retries now. Otherwise they never run, so that no test depends on how long it takes."""
        for _ in range(times):
            Deposit.objects.exclude(reread_at=None).update(reread_at=db_clock.now_for_write())
            BalanceReading.objects.exclude(search_at=None).update(search_at=db_clock.now_for_write())
            Outflow.objects.exclude(prove_at=None).update(prove_at=db_clock.now_for_write())
            TraceGap.objects.update(retry_at=db_clock.now_for_write())
            assert self.scan() == ""

    def prune_state(self):
        """Let the provider refuse balances at any block but the newest."""

        def refuse_old(result, parameters):
            head = self.chain.ask("eth_getBlockByNumber", "latest", False)
            if parameters[1] not in ("latest", head["number"], {"blockHash": head["hash"]}):
                raise RpcFailure("missing trie node", -32000)
            return result

        self.distortions |= dict.fromkeys(("eth_getBalance", "eth_call"), refuse_old)

    def confirm(self):
        assert self.scan(CONFIRMATIONS) == ""

    def check_all_balances(self):
        VaultScan.objects.update(check_at=db_clock.now_for_write(), check_index=0, checked_at=None)
        while not VaultScan.objects.get().checked_at:
            assert self.scan() == ""

    def deposits(self, *names, query=""):
        """Return these fields of each deposit, sorted."""
        rows = self.api.get(f"{self.path}/deposits", f"limit=50{query}").json["data"]
        return sorted(tuple(row[name] for name in names) for row in rows)

    def total(self):
        return self.api.get(f"{self.path}/balances/total").json["data"][0]

    def totals(self):
        return {each["asset"]: (each["balance"], each["unexplained"]) for each in self.total()["assets"]}

    def events(self, *names):
        rows = OutboxEvent.objects.filter(type__regex="deposit|balance").order_by("sequence")
        return [(row.type.rpartition(".")[2], *(row.data[name] for name in names)) for row in rows]

    def metric(self, name):
        """Return a metric's values by their last label."""
        family = next(each for each in metrics.collect() if each.name == name)
        return {[*each.labels.values()][-1]: each.value for each in family.samples}

    def rescan(self, **body):
        reply = self.api.post(f"{self.path}/deposits/rescan", {"chain_id": 1, "from_block": 0} | body)
        assert reply.status == 201, reply.body
        return self.scan()

"""An EVM chain and a Bitcoin network with one interface, each behind two URLs that a test can break."""

import json
from collections import Counter

import httpx2
from django.conf import settings

from quorate.bitcoin.provider import BitcoinProvider
from quorate.evm import accounts
from quorate.evm.provider import RpcProvider, parse_block
from quorate.networks.providers import failover
from quorate.payments.models import Account
from tests.quorate.bitcoin.conftest import NETWORK, Bitcoin
from tests.quorate.bitcoin.simulated_node import SimulatedNode
from tests.quorate.payments.conftest import RECIPIENT

SECRETS = ("hunter2", "swordfish")
# This is the product's own client, whose time-outs and redirects the tests depend on.
_make_client = failover._client.__wrapped__


def result(value):
    return httpx2.Response(200, json={"result": value})


def error(code, message):
    return httpx2.Response(200, json={"error": {"code": code, "message": message}})


class Gateway:
    """One URL. A function in `faults` may answer a method, or with "*" all methods, in the node's place."""

    def __init__(self, name, network, fee):
        self.url = f"https://user:hunter2@{name}.example/hunter2#X-Api-Key={name}%20swordfish"
        self.network, self.fee, self.faults, self.delay_s = network, fee, {}, 0
        self.calls, self.requests = Counter(), []

    def respond(self, request):
        call = json.loads(request.content)
        method, parameters = call["method"], call["params"]
        self.calls[method] += 1
        self.requests.append(request)
        if (
            self.network.asks_for_block(method, parameters)
            and self.delay_s > request.extensions["timeout"]["read"]
        ):
            raise httpx2.ReadTimeout(self.url)
        fault = self.faults.get(method) or self.faults.get("*")
        if response := fault and fault(*parameters):
            return response
        if method == self.network.estimate_method:
            return result(self.network.encode_fee(self.fee))
        return self.network.ask_node(request)

    def answer(self, method, status):
        self.faults[method] = lambda *_: httpx2.Response(status)

    def die(self):
        def refuse_connection(*_):
            raise httpx2.ConnectError(self.url)

        self.faults["*"] = refuse_connection


class _Network:
    def _connect(self, patch, setting, name):
        self.first, self.second = Gateway("first", self, 2), Gateway("second", self, 40)
        hosts, client = {"first.example": self.first, "second.example": self.second}, _make_client()
        client._mounts = {}
        client._transport = httpx2.MockTransport(lambda request: hosts[request.url.host].respond(request))
        patch.setattr(failover, "_client", lambda: client)
        patch.setitem(settings.QUORATE, setting, {name: [self.first.url, self.second.url]})

    def _ask_real_node(self, request):
        with httpx2.Client(trust_env=False, timeout=60) as client:
            response = client.post(self.node.url, json=json.loads(request.content))
        return httpx2.Response(response.status_code, content=response.content)

    def state(self, transfer):
        transfer.refresh_from_db()
        return transfer.state


class EvmNetwork(_Network):
    """Chain 1, on the simulated chain or on anvil. Fees are tips in gwei."""

    estimate_method, broadcast_method = "eth_maxPriorityFeePerGas", "eth_sendRawTransaction"

    def __init__(self, pipeline, patch, anvil=None):
        self.pipeline, self.node = pipeline, anvil
        self.ask_node = self._ask_real_node if anvil else pipeline.chain.respond
        self._senders = [each.address for each in accounts.list_senders(pipeline.coordinator.vault, 3)]
        for sender in self._senders if anvil else ():
            anvil.fund(sender)
        patch.setitem(settings.QUORATE, "ETHEREUM_CONFIRMATIONS", {1: 1})
        self._connect(patch, "ETHEREUM_NODES", 1)

    def encode_fee(self, fee):
        return hex(fee * 10**9)

    def asks_for_block(self, method, parameters):
        return method == "eth_getBlockByNumber" and parameters[1]

    def download_block(self):
        return RpcProvider(1).read_large(parse_block, "eth_getBlockByNumber", "0x0", True)

    def stall(self, gateway):
        """Keep the URL at today's block, ten minutes ago. It accepts transactions, and passes none on."""
        head = failover.post(gateway.url, "eth_getBlockByNumber", ["latest", False])
        head["timestamp"] = hex(int(head["timestamp"], 16) - 600)
        gateway.faults["eth_getBlockByNumber"] = lambda *_: result(head)
        gateway.faults[self.broadcast_method] = lambda _: error(-32000, "already known")

    def create(self):
        """Return a signed transfer that depends on no other."""
        transfer = self.pipeline.create(amount="0.1", **{"from": self._senders.pop()})
        self.pipeline.sign(transfer)
        return transfer

    def estimate(self):
        body = {"chain_id": 1, "from": self.pipeline.sender, "to": RECIPIENT, "asset": "ETH", "amount": "0.1"}
        return self.pipeline.api.post(f"{self.pipeline.path}/transfers/estimate", body)

    def estimate_fee(self):
        return int(self.estimate().json["max_priority_fee_per_gas"]) // 10**9

    def work(self):
        self.pipeline.track(later=True)

    def mine(self):
        if self.node:
            self.node.ask("anvil_mine", "0x3")
        for _ in range(0 if self.node else 3):
            self.pipeline.chain.mine()
        self.work()

    def error(self):
        return " ".join(Account.objects.values_list("provider_error", flat=True)).strip()


class BitcoinNetwork(_Network):
    """Regtest, on the simulated node or on a real one. Fees are in satoshis for each virtual byte."""

    estimate_method, broadcast_method = "estimatesmartfee", "sendrawtransaction"

    def __init__(self, pipeline, patch, node=None):
        self.node = node or SimulatedNode()
        self.ask_node = self._ask_real_node if node else self.node.respond
        self.bitcoin = Bitcoin(pipeline, self.node, patch)
        self.bitcoin.fund("1", "1", "1")
        self.work, self.mine = self.bitcoin.follow, self.bitcoin.mine
        self._connect(patch, "BITCOIN_NODES", NETWORK)

    def encode_fee(self, fee):
        return {"feerate": fee / 10**5}

    def asks_for_block(self, method, parameters):
        return method == "getblock"

    def download_block(self):
        return BitcoinProvider(NETWORK).block(1, None)

    def stall(self, gateway):
        """Keep the URL at today's block. It accepts transactions, and passes none on."""
        head = self.node.rpc("getblockcount")
        gateway.faults["getblockcount"] = lambda: result(head)
        gateway.faults[self.broadcast_method] = lambda _: result("00" * 32)

    def create(self):
        """Return a signed transfer that depends on no other."""
        transfer = self.bitcoin.create()
        self.bitcoin.pipeline.sign()
        return transfer

    def estimate(self):
        return self.bitcoin.post("transfers/estimate")

    def estimate_fee(self):
        return int(self.estimate().json["fee_rate"])

    def error(self):
        return self.bitcoin.total("error") or ""

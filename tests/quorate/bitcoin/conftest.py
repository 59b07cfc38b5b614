"""A vault with an API client on a Bitcoin node, which may be simulated or real."""

import itertools
from datetime import timedelta
from decimal import Decimal

import httpx2
import pytest
from django.conf import settings
from django.utils import timezone
from embit.networks import NETWORKS
from embit.script import Script, Witness, address_to_scriptpubkey
from embit.transaction import Transaction, TransactionInput, TransactionOutput

from chains.bitcoin.key_finder import P2WPKH
from foundation.events.models import OutboxEvent
from quorate.bitcoin import accounts, addresses, worker
from quorate.bitcoin.models import BitcoinAttempt, BitcoinTransfer, NetworkCursor
from quorate.networks.providers import failover
from tests.quorate.bitcoin.simulated_node import SimulatedNode, read_transactions
from tests.quorate.payments.conftest import pipeline  # noqa: F401

NETWORK, CONFIRMATIONS, BTC = "btc-regtest", 3, 10**8
# With these rules, real nodes sign every transfer.
RULES = """
version = 7
[[rule]]
types = ["Sign"]
vaults = ["*"]
requesters = ["*"]
per_day = { "test BTC" = "10" }
action = "auto"
"""
_ids = itertools.count(1)


def outside_address(number):
    return Script(b"\0\x14" + number.to_bytes(20)).address(NETWORKS["regtest"])


PAYEE = outside_address(1)


def consolidation(max_fee_rate="5", **terms):
    """Return the changes to `Bitcoin.post`'s body that make it a consolidation."""
    return {"to": None, "amount": None, "consolidate": {"max_fee_rate": max_fee_rate, **terms}}


def connect_network(patch, node, confirmations=CONFIRMATIONS, own_addresses=12):
    """Configure the network. Its worker runs only when the test says so."""
    patch.setitem(settings.QUORATE, "BITCOIN_NODES", {NETWORK: node.url})
    patch.setitem(settings.QUORATE, "BITCOIN_CONFIRMATIONS", {NETWORK: confirmations})
    patch.setattr(worker, "_REGTEST_PAUSE", timedelta(hours=1))
    patch.setattr(
        addresses, "OWN_ADDRESSES", dict.fromkeys(addresses.OWN_ADDRESSES, 1) | {P2WPKH: own_addresses}
    )
    # The EVM chain of a test keeps its transport.
    transport = (
        httpx2.MockTransport(node.respond) if isinstance(node, SimulatedNode) else httpx2.HTTPTransport()
    )
    mounts = {f"all://{httpx2.URL(node.url).host}": transport}
    client = httpx2.Client(transport=failover._client()._transport, mounts=mounts, timeout=60)
    patch.setattr(failover, "_client", lambda: client)


def follow_network():
    NetworkCursor.objects.update_or_create(pk=NETWORK, defaults={"look_at": timezone.now()})
    assert not all(worker.JOB.run_next(NETWORK) for _ in range(100)), "The worker never pauses."


class Bitcoin:
    """`sign` lets the holders of `pipeline` sign the vault's newest request."""

    def __init__(self, pipeline, node, patch, sign=None):  # noqa: F811
        self.pipeline, self.node, self._sign = pipeline, node, sign or pipeline.sign
        self.api, self.path, self.vault = pipeline.api, pipeline.path, pipeline.coordinator.vault
        connect_network(patch, node)
        patch.setattr(worker.JOB, "dispatch", lambda network: None)
        addresses.start_allocation(self.vault.pk)
        self.follow()

    @property
    def account(self):
        return accounts.get_account(self.vault, NETWORK)

    def follow(self):
        """Run the worker, as if every pause had ended."""
        BitcoinAttempt.objects.update(send_at=None)
        follow_network()

    def mine(self, count=CONFIRMATIONS):
        self.node.mine(count)
        self.follow()

    def address(self, index=0, branch=0, kind=P2WPKH):
        return addresses.derive_addresses(self.account, [index], branch, kind)[0].address

    def allocate(self, external_id):
        return self.api.post(f"{self.path}/addresses", {"network": NETWORK, "external_id": external_id})

    def fund(self, *amounts):
        """Give the vault final coins with these amounts in BTC, and return their outpoints."""
        txid = self.node.pay(
            {self.address(index): int(Decimal(each) * BTC) for index, each in enumerate(amounts)}
        )
        self.mine()
        return [f"{txid}:{position}" for position in range(len(amounts))]

    def fund_alone(self, satoshis):
        """Give the vault one final coin without mining the mempool, and return its outpoint."""
        txid = self.node.pay({self.address(): satoshis})
        self.node.mine_only(self.node.rpc("getrawtransaction", txid))
        for _ in range(CONFIRMATIONS - 1):
            self.node.mine_only()
        self.follow()
        return f"{txid}:0"

    def deposit(self, count, satoshis):
        """Give the vault many final coins of one amount, ten from each transaction."""
        own = [self.address(index) for index in range(10)]
        for done in range(0, count, 10):
            self.node.pay(dict.fromkeys(own[: count - done], satoshis))
        self.mine()

    def freeze(self, outpoint, action="freeze", **body):
        return self.api.post(
            f"{self.path}/coins/{action}", {"network": NETWORK, "outpoint": outpoint, **body}
        )

    def post(self, route="transfers", **changes):
        body = {
            "network": NETWORK,
            "to": PAYEE,
            "amount": "0.5",
            "external_id": f"payment-{next(_ids)}",
        } | changes
        return self.api.post(
            f"{self.path}/{route}", {name: value for name, value in body.items() if value is not None}
        )

    def create(self, **changes):
        reply = self.post(**changes)
        assert reply.status == 201, reply.body
        return BitcoinTransfer.objects.get(pk=reply.json["transfer_id"])

    def sign(self):
        self._sign()
        self.follow()

    def send(self, **changes):
        transfer = self.create(**changes)
        self.sign()
        return transfer

    def change(self, transfer, action, **body):
        return self.api.post(
            f"/transfers/{transfer.pk}/{action}", {"external_id": transfer.external_id, **body}
        )

    def replace(self, transfer, action, **body):
        """Speed up or cancel a signed transfer, and return the new attempt after its broadcast."""
        reply = self.change(transfer, action, **body)
        assert reply.status == 201, reply.body
        self.sign()
        return transfer.attempts.last()

    def state(self, transfer):
        transfer.refresh_from_db()
        return "held" if transfer.held else transfer.state

    def read(self, route, query=""):
        reply = self.api.get(f"{self.path}/{route}", f"network={NETWORK}{query and '&'}{query}")
        assert reply.status == 200, reply.body
        return reply.json["data"]

    def total(self, *names):
        (total,) = self.read("balances/total")
        return tuple(total[name] for name in names) if len(names) > 1 else total[names[0]]

    def events(self, family):
        rows = OutboxEvent.objects.filter(type__startswith=f"quorate.bitcoin_{family}.").order_by("sequence")
        return [(each.type.rpartition(".")[2], each.data["state"]) for each in rows]

    def paid(self, address=PAYEE):
        """Return the amounts in BTC that the node's chain has paid to an address."""
        outputs = (each for transaction in mined_transactions(self.node) for each in transaction.vout)
        return [
            each.value / BTC for each in outputs if each.script_pubkey == address_to_scriptpubkey(address)
        ]

    def spend_elsewhere(self, coins, payments, witness=()):
        """Mine a transaction of another wallet that has the vault's key, and return its id."""
        inputs = [
            TransactionInput(bytes.fromhex(each[:64]), int(each[65:]), witness=Witness(list(witness)))
            for each in coins
        ]
        outputs = [
            TransactionOutput(round(amount * BTC), address_to_scriptpubkey(to)) for to, amount in payments
        ]
        transaction = Transaction(vin=inputs, vout=outputs)
        self.node.mine_only(transaction.serialize().hex())
        self.follow()
        return transaction.txid().hex()


def mined_transactions(node):
    for height in range(1, node.rpc("getblockcount") + 1):
        yield from read_transactions(
            bytes.fromhex(node.rpc("getblock", node.rpc("getblockhash", height), 0))
        ).values()


@pytest.fixture
def bitcoin(pipeline, monkeypatch):  # noqa: F811
    return Bitcoin(pipeline, SimulatedNode(), monkeypatch)

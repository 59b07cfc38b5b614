"""The campaign on Bitcoin Knots. Coins move between addresses, so the books have only one balance."""

import time
from collections import Counter
from decimal import Decimal

from embit.networks import NETWORKS
from embit.transaction import Transaction

from chains.bitcoin.transfers import FIRST_CUSTOMER_INDEX
from tests.live.bitcoind.watch_only import read_wallet_balance
from tests.live.restore.backend import Backend
from tests.live.restore.books import NativeBooks
from tests.live.restore.chain import CONFIRMATIONS, Movement
from tests.live.restore.scenario import Scenario
from tests.quorate.bitcoin.conftest import BTC, NETWORK, PAYEE, connect_network
from tests.quorate.bitcoin.simulated_node import outpoints, read_transactions
from tests.quorate.cobo.backend import succeeded

VAULT = "vault"
_MEMPOOL_EXPIRY_S = 14 * 86_400


class BitcoinChain:
    """Only the vault and the payee use P2WPKH here. `customers` tells their outputs from change."""

    coin, assets, cobo_name, query = "BTC", ("BTC",), "REGTEST_BTC", f"network={NETWORK}"
    payee, outsider, limits = PAYEE, "outsider", '"test BTC" = "1000"'

    def __init__(self, node):
        self.node, self.book, self.customers = node, {"payees": [], "tokens": []}, {}
        self._start = self.height

    def connect(self, patch, scan_mode):
        connect_network(patch, self.node, CONFIRMATIONS, own_addresses=40)

    @property
    def height(self):
        return self.node.rpc("getblockcount")

    def deposit(self, to, asset, amount):
        self.node.pay({to: int(amount * BTC)})

    def mine(self):
        self.node.mine()

    def empty_mempool(self):
        """Let the vault's transactions expire, which the node checks when it accepts another one."""
        node = self.node
        waiting = [node.rpc("getrawtransaction", each) for each in node.rpc("getrawmempool")]
        node.mine_only(*(each for each in waiting if not _is_vaults(Transaction.from_string(each))))
        node.rpc("setmocktime", int(time.time()) + 2 * _MEMPOOL_EXPIRY_S)
        assert [node.pay({PAYEE: 1000})] == node.rpc("getrawmempool")
        node.rpc("setmocktime", 0)

    def offer(self, signed):
        """Mine a transaction whose coins are unspent, as a miner can whatever has replaced it."""
        if all(
            self.node.rpc("gettxout", *each, False) for each in outpoints(Transaction.from_string(signed))
        ):
            self.node.mine_only(signed)

    def balance(self, address, asset, height):
        coins = {}
        for txid, transaction in self._transactions(height) if address == VAULT else ():
            coins = {coin: amount for coin, amount in coins.items() if coin not in outpoints(transaction)}
            coins |= {
                (txid, position): amount for position, to, amount in _list_outputs(transaction) if to != PAYEE
            }
        return sum(coins.values())

    def block_times(self):
        hashes = (self.node.rpc("getblockhash", max(each, self._start)) for each in range(self.height + 1))
        return [1000 * self.node.rpc("getblockheader", each)["time"] for each in hashes]

    def movements(self):
        for _, transaction in self._transactions(self.height):
            for _, to, amount in _list_outputs(transaction):
                if to in (PAYEE, *self.customers):
                    yield Movement(VAULT if _is_vaults(transaction) else self.outsider, to, self.coin, amount)

    def _transactions(self, last):
        for height in range(self._start, last + 1):
            raw = self.node.rpc("getblock", self.node.rpc("getblockhash", height), 0)
            yield from read_transactions(bytes.fromhex(raw)).items()


def _is_vaults(transaction):
    return len(transaction.vin[0].witness.items) == 2


def _list_outputs(transaction):
    for position, each in enumerate(transaction.vout):
        if each.script_pubkey.script_type() == "p2wpkh":
            yield position, each.script_pubkey.address(NETWORKS["regtest"]), Decimal(each.value) / BTC


class BitcoinBooks(NativeBooks):
    def take(self, event):
        super().take(
            event | {"type": event["type"].replace("bitcoin_", ""), "data": event["data"] | {"from": VAULT}}
        )

    def balances(self):
        return Counter({(VAULT, self._coin): super().balances().total()})


class BitcoinBackend(Backend):
    def __init__(self, installation, chain, log):
        super().__init__(installation, chain, log)
        self.own = self.hot = [VAULT]
        self.native_books, self.customers = BitcoinBooks(chain.coin), chain.customers

    def _create(self, kind, own_id, body):
        terms = {"to": body["to"], "amount": body["amount"], "target_group_id": self._installation.group_id}
        return self._post(self.native, f"{self.path}/{kind}", network=NETWORK, external_id=own_id, **terms)

    def _cobo_terms(self, payment):
        source = {"source_type": "Org-Controlled", "wallet_id": self.wallet_id}
        return super()._cobo_terms(payment) | {"source": source, "token_id": self._chain.cobo_name}


class BitcoinScenario(Scenario):
    backend_class = BitcoinBackend

    def run(self):
        faults, backend = super().run(), self._backend
        (total,) = succeeded(backend.native.get(f"{backend.path}/balances", self._chain.query))["data"]
        if Decimal(total["available"]) != (
            true := read_wallet_balance(self._chain.node, self._installation.vault)
        ):
            faults.append(f"A watch-only wallet has {true} BTC, but the vault's balance is {total}.")
        return faults

    def _open_exchange(self):
        for _ in range(3):
            self._backend.add_customer()
        for _ in range(6):
            self._chain.node.pay(dict.fromkeys(self._backend.customers, BTC // 2))
        self._mine(CONFIRMATIONS)

    def _repair_addresses(self):
        self._log("The operator repairs the addresses.")
        installation, last = self._installation, max(self._backend.customers.values())
        installation.manage(
            "bitcoin",
            "start-allocation",
            "--network",
            NETWORK,
            "--vault",
            installation.vault.pk,
            "--index",
            last + 1,
        )
        installation.run_workers()
        self._adopt_addresses(FIRST_CUSTOMER_INDEX, last, "--deposits-since", self._opened_at.isoformat())

    def _new_amount(self):
        return super()._new_amount() / 5

    # Bitcoin has neither sweeps nor gas.
    _sweep, _send_gas = Scenario._add_customer, Scenario._speed_up

"""Bitcoin Knots and btcd in regtest mode. They listen only on loopback, and never look for peers.

The blocks and the outside payments are built here with the library embit, so both nodes need no wallet.
"""

import json
import time
from collections import deque
from contextlib import contextmanager
from decimal import Decimal
from graphlib import TopologicalSorter
from itertools import count

import urllib3
from embit import compact
from embit.hashes import double_sha256
from embit.script import Script, Witness, address_to_scriptpubkey, p2wsh
from embit.transaction import Transaction, TransactionInput, TransactionOutput

from bin._bitcoind import provide_commands
from quickstart.bitcoin_node import SETTINGS
from tests.services.go_programs import install_go_program
from tests.services.server import Server, free_port, private_folder, running

BTCD_VERSION = "v0.26.2"
_USER, _PASSWORD = "quorate", "regtest"
_OP_TRUE = b"\x51"
_FAUCET = p2wsh(Script(_OP_TRUE))
_REWARD, _HALVING, _MATURITY, _FAUCET_COINS = 50 * 10**8, 150, 100, 20
_BITS, _TARGET = 0x207FFFFF, 0x7FFFFF << 232


class RpcError(Exception):
    """The node has answered with an error."""


def url_of(port):
    return f"http://{_USER}:{_PASSWORD}@127.0.0.1:{port}"


class RegtestNode(Server):
    def __init__(self, port=0):
        super().__init__(port or free_port(), private_folder(None))
        self.url = url_of(self.port)
        self._coins, self._serial = deque(), count()

    def ping(self):
        try:
            assert self.rpc("getconnectioncount") == 0
        except (RpcError, urllib3.exceptions.HTTPError) as error:
            raise OSError(str(error)) from error

    def rpc(self, method, *params, wallet=""):
        """Return the result of a method, with amounts as decimals."""
        response = urllib3.request(
            "POST",
            f"http://127.0.0.1:{self.port}/{wallet and f'wallet/{wallet}'}",
            json={"jsonrpc": "1.0", "id": 1, "method": method, "params": params},
            headers=urllib3.make_headers(basic_auth=f"{_USER}:{_PASSWORD}") | {"Connection": "close"},
            timeout=900,
            retries=False,
        )
        answer = json.loads(response.data, parse_float=Decimal)
        if answer["error"]:
            raise RpcError(f"{method}: {answer['error']}")
        return answer["result"]

    def mine(self, count=1):
        """Mine blocks, of which the first has the whole mempool."""
        waiting = {txid: self.rpc("getrawtransaction", txid) for txid in self.rpc("getrawmempool")}
        parents = {
            txid: [each.txid.hex() for each in Transaction.from_string(raw).vin]
            for txid, raw in waiting.items()
        }
        self.mine_only(
            *(waiting[txid] for txid in TopologicalSorter(parents).static_order() if txid in waiting)
        )
        for _ in range(count - 1):
            self.mine_only()

    def mine_only(self, *raw, reward_to=""):
        """Mine a block with exactly these transactions in hex, and return its coinbase transaction."""
        tip = self.rpc("getblockheader", self.rpc("getbestblockhash"))
        transactions = [Transaction.from_string(each) for each in raw]
        script = address_to_scriptpubkey(reward_to) if reward_to else _FAUCET
        transactions.insert(0, self._build_coinbase(tip["height"] + 1, script, transactions))
        root = _merkle_root([each.txid()[::-1] for each in transactions])
        start = _u32(1 << 29) + bytes.fromhex(tip["hash"])[::-1] + root
        start += _u32(max(int(time.time()), tip["time"] + 1)) + _u32(_BITS)
        headers = (start + _u32(nonce) for nonce in count())
        header = next(each for each in headers if int.from_bytes(double_sha256(each), "little") <= _TARGET)
        body = compact.to_bytes(len(transactions)) + b"".join(each.serialize() for each in transactions)
        assert self.rpc("submitblock", (header + body).hex()) is None
        return transactions[0]

    def _build_coinbase(self, height, script, transactions):
        # BIP 34 demands the height. The serial number keeps a block from repeating an invalidated one.
        number = height.to_bytes(height.bit_length() // 8 + 1, "little")
        push = bytes([0x50 + height]) if height <= 16 else bytes([len(number)]) + number
        data = Script(push + b"\4" + _u32(next(self._serial)))
        source = TransactionInput(bytes(32), 0xFFFFFFFF, data, witness=Witness([bytes(32)]))
        witnesses = _merkle_root([bytes(32), *(double_sha256(each.serialize()) for each in transactions)])
        commitment = Script(bytes.fromhex("6a24aa21a9ed") + double_sha256(witnesses + bytes(32)))  # BIP 141
        reward = TransactionOutput(_REWARD >> height // _HALVING, script)
        return Transaction(vin=[source], vout=[reward, TransactionOutput(0, commitment)])

    def fill_faucet(self):
        self._coins.extend((self.mine_only().txid(), 0, _REWARD) for _ in range(_FAUCET_COINS))
        self.mine(_MATURITY)

    def pay(self, amounts):
        """Send satoshis to addresses in one transaction, in this order, and return its id."""
        txid, position, value = self._coins.popleft()
        outputs = [TransactionOutput(amount, address_to_scriptpubkey(to)) for to, amount in amounts.items()]
        rest = value - sum(amounts.values()) - 1000 - 100 * len(outputs)
        source = TransactionInput(txid, position, sequence=0xFFFFFFFD, witness=Witness([_OP_TRUE]))
        transaction = Transaction(vin=[source], vout=[*outputs, TransactionOutput(rest, _FAUCET)])
        self._coins.append((transaction.txid(), len(outputs), rest))
        return self.rpc("sendrawtransaction", transaction.serialize().hex())

    def reorg(self, depth):
        """Invalidate the last blocks. The caller mines their replacements."""
        self.rpc("invalidateblock", self.rpc("getblockhash", self.rpc("getblockcount") - depth + 1))


class Knots(RegtestNode):
    name = "bitcoind"

    def prepare(self):
        login = f"rpcuser={_USER}\nrpcpassword={_PASSWORD}\n"
        (self.folder / "bitcoin.conf").write_text(SETTINGS.format(port=self.port) + login)

    def command(self):
        return [*provide_commands()["bitcoind"], f"-datadir={self.folder}"]


class Btcd(RegtestNode):
    name = "btcd"

    def command(self):
        return [
            *("env", f"HOME={self.folder}", str(install_btcd()), "--regtest", "--nolisten", "--nodnsseed"),
            *("--nocfilters", "--utxocachemaxsize=8", "--notls"),
            *(f"--rpclisten=127.0.0.1:{self.port}", f"--rpcuser={_USER}", f"--rpcpass={_PASSWORD}"),
        ]


def install_btcd():
    return install_go_program("github.com/btcsuite/btcd", BTCD_VERSION)


@contextmanager
def start_node(kind, port=0):
    """Run `Knots` or `Btcd` with a chain from which `pay` can spend."""
    with running(lambda: kind(port)) as node:
        node.fill_faucet()
        yield node


def _u32(number):
    return number.to_bytes(4, "little")


def _merkle_root(hashes):
    while len(hashes) > 1:
        hashes = [double_sha256(hashes[at] + hashes[at : at + 2][-1]) for at in range(0, len(hashes), 2)]
    return hashes[0]

"""A Bitcoin node in memory, with the interface of the real ones. It verifies no scripts."""

import json
from collections import deque
from io import BytesIO
from itertools import count
from typing import NamedTuple

import httpx2
from django.db import connection
from embit import compact
from embit.hashes import double_sha256
from embit.transaction import Transaction

from tests.bitcoin_nodes import RegtestNode, RpcError

GENESIS = "0f9188f13cb7b2c71f2a335e3a4fc328bf5beb436012afca590b1a11466e2206"


class Block(NamedTuple):
    hash: str
    raw: bytes
    transactions: dict[str, Transaction]


def outpoints(transaction):
    return {(each.txid.hex(), each.vout) for each in transaction.vin}


def virtual_size(transaction):
    witnesses = 2 + sum(len(each.witness.serialize()) for each in transaction.vin)
    return len(transaction.serialize()) - witnesses * 3 // 4


class SimulatedNode(RegtestNode):
    """`overrides` maps a method to a function that answers the coordinator in the node's place."""

    url = "http://quorate:secret@bitcoin.example"

    def __init__(self):
        self._coins, self._serial, self._stale = deque(), count(), []
        self.blocks, self.mempool, self.overrides, self._seen = [Block(GENESIS, bytes(80), {})], {}, {}, {}
        for _ in range(8):
            reward = self.mine_only()
            self._coins.append((reward.txid(), 0, reward.vout[0].value))

    def respond(self, request):
        call = json.loads(request.content)
        assert request.headers["Authorization"].startswith("Basic ")
        assert all(each._from_testcase for each in connection.atomic_blocks), "The caller may hold locks."
        try:
            result = self.overrides.get(call["method"], getattr(self, f"_{call['method']}"))(*call["params"])
        except RpcError as error:
            return httpx2.Response(
                500, json={"result": None, "error": dict(zip(("code", "message"), error.args, strict=True))}
            )
        if isinstance(result, httpx2.Response):
            return result
        return httpx2.Response(200, json={"result": result, "error": None})

    def rpc(self, method, *params):
        return getattr(self, f"_{method}")(*params)

    def _height(self, block_hash):
        return [each.hash for each in self.blocks].index(block_hash)

    def _getblockcount(self):
        return len(self.blocks) - 1

    def _getblockhash(self, height):
        if height >= len(self.blocks):
            raise RpcError(-8, "Block height out of range")
        return self.blocks[height].hash

    def _getbestblockhash(self):
        return self.blocks[-1].hash

    def _getblockheader(self, block_hash, verbose=True):
        if not verbose:
            return next(each for each in self.blocks + self._stale if each.hash == block_hash).raw[:80].hex()
        height = self._height(block_hash)
        return {
            "hash": block_hash,
            "height": height,
            "time": int.from_bytes(self.blocks[height].raw[68:72], "little"),
        }

    def _getblock(self, block_hash, verbosity):
        assert verbosity == 0
        return self.blocks[self._height(block_hash)].raw.hex()

    def _estimatesmartfee(self, blocks):
        return {"feerate": 0.00002, "blocks": blocks}

    def _getrawmempool(self):
        return list(self.mempool)

    def _getmempoolinfo(self):
        return {"mempoolminfee": 0.00001, "incrementalrelayfee": 0.00001}

    def _getmempoolentry(self, txid):
        if txid not in self.mempool:
            raise RpcError(-5, "Transaction not in mempool")
        return {"fees": {"descendant": self._fee(self.mempool[txid]) / 10**8}}

    def _gettxspendingprevout(self, coins):
        spenders = {
            coin: {"spendingtxid": txid} for txid, each in self.mempool.items() for coin in outpoints(each)
        }
        return [each | spenders.get((each["txid"], each["vout"]), {}) for each in coins]

    def _getrawtransaction(self, txid):
        return self._seen[txid].serialize().hex()

    def _submitblock(self, text):
        raw = bytes.fromhex(text)
        transactions = read_transactions(raw)
        assert not any(outpoints(each) & self._spent() for each in list(transactions.values())[1:])
        self._seen |= transactions
        self.blocks.append(Block(double_sha256(raw[:80])[::-1].hex(), raw, transactions))
        self.mempool = {
            txid: each for txid, each in self.mempool.items() if not outpoints(each) & self._spent()
        }

    def _invalidateblock(self, block_hash):
        self._stale += self.blocks[self._height(block_hash) :]
        del self.blocks[self._height(block_hash) :]

    def _spent(self):
        return {
            coin for block in self.blocks for each in block.transactions.values() for coin in outpoints(each)
        }

    def _fee(self, transaction):
        inputs = sum(self._seen[txid].vout[position].value for txid, position in outpoints(transaction))
        return inputs - sum(each.value for each in transaction.vout)

    def _sendrawtransaction(self, text):
        new = Transaction.from_string(text)
        txid, fee, size = new.txid().hex(), self._fee(new), virtual_size(new)
        if outpoints(new) & self._spent():
            raise RpcError(-25, "bad-txns-inputs-missingorspent")
        rivals = {
            key: each
            for key, each in self.mempool.items()
            if key != txid and outpoints(each) & outpoints(new)
        }
        # These are the rules of BIP 125 about fees.
        if fee < sum(map(self._fee, rivals.values())) + size or any(
            fee / size <= self._fee(each) / virtual_size(each) for each in rivals.values()
        ):
            raise RpcError(-26, "insufficient fee")
        self.mempool = {key: each for key, each in self.mempool.items() if key not in rivals} | {txid: new}
        self._seen[txid] = new
        return txid


def read_transactions(block):
    stream = BytesIO(block[80:])
    transactions = (Transaction.read_from(stream) for _ in range(compact.read_from(stream)))
    return {each.txid().hex(): each for each in transactions}

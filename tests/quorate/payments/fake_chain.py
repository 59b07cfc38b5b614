"""An in-memory EVM chain behind JSON-RPC, with a mempool, reorgs and injectable provider faults.

tests/live/chains runs the same behaviours against anvil. This chain lets a test decide when a block is mined.
"""

import json
import secrets
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import httpx2
from coincurve import PublicKey

from chains.addresses import evm_account
from chains.decoders import rlp
from chains.decoders.ethereum import EvmTransaction
from mpc.message_hash import hash_message
from wire.signing.transfer_request import EvmCall, decode_token_transfer

GWEI, ETHER = 10**9, 10**18
TOKEN = "0xA0b86991c6218b36c1d19D4a2e9Eb0cE3606eB48"
# Calls with this data revert, with the reason "paused".
REVERTING = bytes.fromhex("dead")
_TRANSFER_EVENT = "0xddf252ad1be2c89b69c2b068fc378daa952ba7f163c4a11628f55a4df523b3ef"
_PAUSED = "0x08c379a0" + f"{32:064x}{6:064x}" + b"paused".hex().ljust(64, "0")


class RpcFailure(Exception):
    """A JSON-RPC error: its message, and optionally its code and data."""


def transfer_log(token: str, sender: str, recipient: str, amount: int) -> dict[str, Any]:
    topics = [_TRANSFER_EVENT, *(f"0x{address[2:].lower():0>64}" for address in (sender, recipient))]
    return {"address": token, "topics": topics, "data": f"0x{amount:064x}"}


@dataclass(frozen=True)
class SentTransaction:
    hash: str
    sender: str
    fields: EvmTransaction
    signature: bytes = bytes(64)

    @classmethod
    def parse(cls, raw: bytes) -> SentTransaction:
        prefix = raw[:1] if raw[0] < 0x80 else b""
        *items, v, r, s = rlp.decode(raw[len(prefix) :])
        parity = int.from_bytes(v)
        if not prefix:
            items += [rlp.encode_integer((parity - 35) // 2), b"", b""]
            parity = (parity - 35) % 2
        unsigned = prefix + rlp.encode(items)
        signature = r.rjust(32, b"\0") + s.rjust(32, b"\0") + bytes([parity])
        key = PublicKey.from_signature_and_message(
            signature, hash_message("keccak256", unsigned), hasher=None
        )
        sender = f"0x{evm_account(key.format()).hex()}"
        return cls(
            f"0x{hash_message('keccak256', raw).hex()}", sender, EvmTransaction.parse(unsigned), signature
        )


@dataclass
class FakeBlock:
    transactions: list[SentTransaction] = field(default_factory=list)
    reverted: bool = False
    time: int = field(default_factory=lambda: int(time.time()))
    hash: str = field(default_factory=lambda: f"0x{secrets.token_hex(32)}")


@dataclass
class FakeChain:
    """The chain and its provider. Every address starts with 100 ETH and 1,000 units of `TOKEN`.

    `intercept` may return an HTTP response or raise an error in place of the provider. `intercept_second`
    does so for the host second.example.
    """

    chain_id: int = 1
    base_fee: int | None = GWEI
    tip: int = GWEI
    finalized: int | None = 0
    blocks: list[FakeBlock] = field(default_factory=lambda: [FakeBlock()])
    mempool: dict[tuple[str, int], SentTransaction] = field(default_factory=dict)
    contracts: set[str] = field(default_factory=set)
    # If this is false, `TOKEN` returns false from `transfer` and emits no event, without reverting.
    token_accepts: bool = True
    # `TOKEN` keeps this many base units of each payment.
    token_fee: int = 0
    # This lists the methods for traces that the provider has.
    tracers: tuple[str, ...] = ()
    calls: Counter[str] = field(default_factory=Counter)
    estimates: list[dict[str, Any]] = field(default_factory=list)
    intercept: Callable[[str, list[Any]], httpx2.Response | None] = lambda method, parameters: None
    intercept_second: Callable[[str, list[Any]], httpx2.Response | None] = lambda method, parameters: None

    def mine(self, *, reverted: bool = False) -> None:
        """Mine a block with every transaction in the mempool whose turn it is."""
        block = FakeBlock(reverted=reverted)
        self.blocks.append(block)
        for key in sorted(self.mempool):
            if key[1] == self.count(key[0]):
                block.transactions.append(self.mempool.pop(key))

    def finalize(self) -> None:
        self.finalized = len(self.blocks) - 1

    def reorg(self, depth: int = 1) -> None:
        """Replace the newest blocks with empty ones. Their transactions are dropped."""
        self.blocks[-depth:] = [FakeBlock() for _ in range(depth)]

    def send_foreign(self, sender: str, nonce: int, call: EvmCall) -> SentTransaction:
        """Put a transaction into the mempool that the coordinator knows nothing of."""
        sent = SentTransaction(
            f"0x{secrets.token_hex(32)}",
            sender.lower(),
            EvmTransaction(2, nonce, 9 * GWEI, 21_000, *call, tip=GWEI),
        )
        self.mempool[sent.sender, nonce] = sent
        return sent

    def mined(self, block: str = "latest") -> list[SentTransaction]:
        return [each for mined in self.blocks[: self._number(block) + 1] for each in mined.transactions]

    def count(self, address: str, block: str = "latest") -> int:
        return sum(each.sender == address.lower() for each in self.mined(block))

    def paid_to(self, address: str) -> int:
        return sum(each.fields.value for each in self.mined() if each.fields.to.hex() == address[2:].lower())

    def respond(self, request: httpx2.Request) -> httpx2.Response:
        body = json.loads(request.content)
        method, parameters = body["method"], body["params"]
        self.calls[method] += 1
        try:
            intercept = self.intercept_second if request.url.host == "second.example" else self.intercept
            if response := intercept(method, parameters):
                return response
            if not hasattr(self, method) or ("race" in method and method not in self.tracers):
                raise RpcFailure("method not found", -32601)
            content = {"result": getattr(self, method)(*parameters)}
        except RpcFailure as failure:
            content = {
                "error": {"code": -32000} | dict(zip(("message", "code", "data"), failure.args, strict=False))
            }
        return httpx2.Response(200, json={"jsonrpc": "2.0", "id": body["id"], **content})

    def _number(self, block: str) -> int:
        return len(self.blocks) - 1 if block in ("latest", "pending") else int(block, 16)

    def _price(self, fields: EvmTransaction) -> int:
        return (
            min(fields.gas_price, (self.base_fee or 0) + fields.tip) if fields.type == 2 else fields.gas_price
        )

    def _logs(self, sent: SentTransaction) -> list[dict[str, Any]]:
        payment = decode_token_transfer(EvmCall(sent.fields.to, sent.fields.value, sent.fields.data))
        if not (payment and self.token_accepts and sent.fields.to.hex() == TOKEN[2:].lower()):
            return []
        recipient = f"0x{sent.fields.data[16:36].hex()}"
        fee = [transfer_log(TOKEN, sent.sender, TOKEN, self.token_fee)] if self.token_fee else []
        return [*fee, transfer_log(TOKEN, sent.sender, recipient, payment[1] - self.token_fee)]

    def debug_traceTransaction(self, hash, options):
        fields = next(each.fields for each in self.mined() if each.hash == hash)
        call = {"to": f"0x{fields.to.hex()}", "input": f"0x{fields.data.hex()}"}
        return call | {"output": f"0x{self.token_accepts:064x}"}

    def trace_replayTransaction(self, hash, kinds):
        frame = self.debug_traceTransaction(hash, {})
        output = frame.pop("output")
        return {"output": output, "trace": [{"action": frame, "result": {"output": output}}]}

    def eth_chainId(self):
        return hex(self.chain_id)

    def eth_getBlockByNumber(self, block, full):
        if block == "finalized" and self.finalized is None:
            raise RpcFailure("invalid block tag", -32602)
        number = self.finalized if block == "finalized" else self._number(block)
        if number >= len(self.blocks):
            return None
        transactions = [
            {
                "hash": each.hash,
                "from": each.sender,
                "nonce": hex(each.fields.nonce),
                "to": f"0x{each.fields.to.hex()}" if each.fields.to else None,
                "value": hex(each.fields.value),
                "input": f"0x{each.fields.data.hex()}",
                "r": hex(int.from_bytes(each.signature[:32])),
                "s": hex(int.from_bytes(each.signature[32:64])),
            }
            for each in self.blocks[number].transactions
        ]
        header = {
            "number": hex(number),
            "hash": self.blocks[number].hash,
            "timestamp": hex(self.blocks[number].time),
        }
        fee = {} if self.base_fee is None else {"baseFeePerGas": hex(self.base_fee)}
        return header | fee | {"gasLimit": hex(30_000_000), "transactions": transactions if full else []}

    def eth_getTransactionCount(self, address, block):
        count = self.count(address, block)
        while block == "pending" and (address.lower(), count) in self.mempool:
            count += 1
        return hex(count)

    def eth_getBalance(self, address, block):
        own = [each.fields for each in self.mined(block) if each.sender == address.lower()]
        return hex(100 * ETHER - sum(each.value + 21_000 * self._price(each) for each in own))

    def eth_call(self, call, block):
        if "to" not in call:  # This is the coordinator's test for Osaka, which this chain does not run.
            return f"0x{0:064x}"
        if call["to"].lower() != TOKEN.lower():
            return "0x"
        if call["data"] == "0x313ce567":  # decimals()
            return f"0x{6:064x}"
        if "from" in call:
            return f"0x{self.token_accepts:064x}"
        own = [each.fields for each in self.mined(block) if each.sender[2:] == call["data"][-40:]]
        paid = (decode_token_transfer(EvmCall(each.to, each.value, each.data)) for each in own)
        return f"0x{1000 * 10**6 - sum(each[1] for each in paid if each):064x}"

    def eth_getCode(self, address, block):
        return "0x60" if address.lower() in self.contracts else "0x"

    def eth_gasPrice(self):
        return hex((self.base_fee or 0) + self.tip)

    def eth_maxPriorityFeePerGas(self):
        return hex(self.tip)

    def eth_feeHistory(self, count, block, percentiles):
        return {"baseFeePerGas": [hex(self.base_fee)] * 2, "reward": [[hex(2 * self.tip)]]}

    def eth_estimateGas(self, call):
        self.estimates.append(call)
        if call["data"] == f"0x{REVERTING.hex()}":
            raise RpcFailure("execution reverted", 3, _PAUSED)
        return hex(21_000 if call["data"] == "0x" else 65_000)

    def eth_sendRawTransaction(self, raw):
        sent = SentTransaction.parse(bytes.fromhex(raw[2:]))
        key = sent.sender, sent.fields.nonce
        if sent.fields.nonce < self.count(sent.sender):
            raise RpcFailure("nonce too low")
        if rival := self.mempool.get(key):
            if rival == sent:
                raise RpcFailure("already known")
            if 10 * sent.fields.gas_price < 11 * rival.fields.gas_price:
                raise RpcFailure("replacement transaction underpriced")
        self.mempool[key] = sent
        return sent.hash

    def eth_getTransactionReceipt(self, hash):
        for number, block in enumerate(self.blocks):
            for each in block.transactions:
                if each.hash == hash:
                    return {
                        "logs": [] if block.reverted else self._logs(each),
                        "transactionHash": hash,
                        "blockNumber": hex(number),
                        "blockHash": block.hash,
                        "status": hex(not block.reverted),
                        "gasUsed": hex(21_000),
                        "effectiveGasPrice": hex(self._price(each.fields)),
                    }
        return None

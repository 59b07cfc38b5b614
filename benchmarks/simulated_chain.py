"""An RPC provider of a made-up chain that grows with the clock, and counts the calls that it answers."""

import json
import threading
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, NamedTuple

from quorate.evm.scanning.reading.balance_program import build_call
from tests.quorate.payments.fake_chain import transfer_log

TOKENS = [f"0x{digit * 40}" for digit in "123"]
DEPOSIT_INTERVAL_S, FINALITY_S = 86.4, 40
# The deposits take these forms in turn: the coin from a contract, a token, the coin, and another token.
KINDS = ("call", TOKENS[0], "value", TOKENS[1])
_LATENCY_S, _STATE_BLOCKS, _MAX_LOGS = 0.1, 128, 10_000
_FIRST_BLOCK, _AMOUNT, _WALLET = 1000, 10**18, f"0x{'9' * 40}"


class Pace(NamedTuple):
    """A network's block time, and the transactions in each block."""

    name: str
    chain_id: int
    block_s: float
    transactions: int


class SimulatedChain:
    """Each transaction moves a listed token between strangers, unless it is a deposit."""

    def __init__(self, pace: Pace) -> None:
        self.pace, self.calls, self._lock = pace, Counter[str](), threading.Lock()
        self._began = self._ends = time.time()
        # This maps a block to the recipient and the kind of its first transaction.
        self.deposits: dict[int, tuple[str, str]] = {}

    def start(self, addresses: Sequence[str], seconds: float) -> None:
        """Grow for this long, and pay each of the addresses in turn."""
        self._began, self._ends = time.time(), time.time() + seconds
        for count, address in enumerate(addresses):
            number = _FIRST_BLOCK + 1 + int(count * DEPOSIT_INTERVAL_S / self.pace.block_s)
            self.deposits[number] = address, KINDS[count % len(KINDS)]

    @property
    def head(self) -> int:
        return _FIRST_BLOCK + int((min(time.time(), self._ends) - self._began) / self.pace.block_s)

    def time_of(self, number: int) -> float:
        return self._began + (number - _FIRST_BLOCK) * self.pace.block_s if number > _FIRST_BLOCK else number

    def take_calls(self) -> Counter[str]:
        with self._lock:
            calls, self.calls = self.calls, Counter()
        return calls

    @contextmanager
    def serving(self) -> Iterator[str]:
        """Serve requests on loopback for the duration of the block, and yield the URL."""
        respond = self._respond

        class Handler(BaseHTTPRequestHandler):
            protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

            def do_POST(self) -> None:
                due = time.monotonic() + _LATENCY_S
                request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                answer = list(map(respond, request)) if isinstance(request, list) else respond(request)
                body = json.dumps(answer).encode()
                time.sleep(max(0, due - time.monotonic()))
                self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%b" % (len(body), body))

        with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
            server.socket.listen(64)
            threading.Thread(target=server.serve_forever, daemon=True).start()
            try:
                yield f"http://127.0.0.1:{server.server_port}"
            finally:
                server.shutdown()

    def _respond(self, request: dict[str, Any]) -> dict[str, Any]:
        with self._lock:
            self.calls[request["method"]] += 1
        try:
            return {"id": request["id"], "result": self._answer(request["method"], *request["params"])}
        except LookupError as error:
            return {"id": request["id"], "error": {"code": -32000, "message": str(error)}}

    def _answer(self, method: str, first: Any = None, second: Any = None) -> Any:
        indexes = range(self.pace.transactions)
        return {
            "eth_chainId": lambda: hex(self.pace.chain_id),
            "eth_getBlockByNumber": lambda: self._block(self._number(first), is_full=second),
            "eth_getBlockReceipts": lambda: [self._receipt(self._number(first), each) for each in indexes],
            "eth_getTransactionReceipt": lambda: self._receipt(self._number(first), int(first[:34], 16) - 1),
            "debug_traceBlockByHash": lambda: [self._trace(self._state(first), each) for each in indexes],
            "eth_getLogs": lambda: self._list_logs(first),
            "eth_getBalance": lambda: hex(self._balances("", second)[first.lower()]),
            "eth_call": lambda: self._call(first, second),
        }[method]()

    def _number(self, block: Any) -> int:
        name = block["blockHash"] if isinstance(block, dict) else block
        tags = {"latest": self.head, "finalized": self.head - int(FINALITY_S / self.pace.block_s)}
        return tags.get(name) or int(name, 16) % 2**128

    def _state(self, block: Any) -> int:
        if (number := self._number(block)) <= self.head - _STATE_BLOCKS:
            raise LookupError("missing trie node")
        return number

    def _block(self, number: int, *, is_full: bool) -> dict[str, Any]:
        describe = self._transaction if is_full else _hash
        return {
            "number": hex(number),
            "hash": _hash(number),
            "parentHash": _hash(number - 1),
            "timestamp": hex(int(self.time_of(number))),
            "transactions": [describe(number, each) for each in range(self.pace.transactions)],
        }

    def _payment(self, number: int, index: int) -> tuple[str, str, str]:
        """Return the sender, the recipient and the kind of a transaction."""
        sender, stranger = (f"0x{side}{number:023x}{index:016x}" for side in "ab")
        recipient, kind = (not index and self.deposits.get(number)) or (stranger, TOKENS[index % len(TOKENS)])
        return sender, recipient, kind

    def _transaction(self, number: int, index: int) -> dict[str, Any]:
        sender, recipient, kind = self._payment(number, index)
        to, value = {"value": (recipient, _AMOUNT), "call": (_WALLET, 0)}.get(kind, (kind, 0))
        return {
            "hash": _hash(number, index),
            "from": sender,
            "to": to,
            "value": hex(value),
            "input": f"0x{'00' * 400}",
        }

    def _receipt(self, number: int, index: int) -> dict[str, Any]:
        sender, recipient, kind = self._payment(number, index)
        place = {
            "blockHash": _hash(number),
            "blockNumber": hex(number),
            "transactionHash": _hash(number, index),
        }
        logs = [place | transfer_log(kind, sender, recipient, _AMOUNT)] if kind in TOKENS else []
        return {**place, "status": "0x1", "gasUsed": "0x1", "effectiveGasPrice": "0x1", "logs": logs}

    def _trace(self, number: int, index: int) -> dict[str, Any]:
        sender, recipient, kind = self._payment(number, index)
        call = {"type": "CALL", "from": _WALLET, "to": recipient, "value": hex(_AMOUNT)}
        return {"result": {"from": sender, "calls": [call] if kind == "call" else []}}

    def _list_logs(self, query: dict[str, Any]) -> list[Any]:
        numbers = range(self._number(query["fromBlock"]), self._number(query["toBlock"]) + 1)
        if len(numbers) * self.pace.transactions > _MAX_LOGS:
            raise LookupError("the query has too many results")
        receipts = (
            self._receipt(number, each) for number in numbers for each in range(self.pace.transactions)
        )
        return [log for each in receipts for log in each["logs"]]

    def _balances(self, token: str, block: Any) -> Counter[str]:
        last, kinds = self._state(block), (token,) if token else ("call", "value")
        return Counter(
            {to: _AMOUNT for n, (to, kind) in self.deposits.items() if n <= last and kind in kinds}
        )

    def _call(self, call: dict[str, str], block: Any) -> str:
        data = call["data"]
        if "to" in call:
            is_decimals = data == "0x313ce567"
            return f"0x{18 if is_decimals else self._balances(call['to'], block)[f'0x{data[-40:]}']:064x}"
        for token in ("", *TOKENS):
            if data.startswith(code := build_call([], token)["data"]):
                balances = self._balances(token, block)
                addresses = (f"0x{data[start : start + 40]}" for start in range(len(code), len(data), 40))
                return "0x00" + "".join(f"{balances[each]:024x}" for each in addresses)
        raise LookupError("the program is unknown")


def _hash(number: int, index: int = -1) -> str:
    """Return the hash of a block or of one of its transactions. It ends in the block's number."""
    return f"0x{index + 1:032x}{number:032x}"

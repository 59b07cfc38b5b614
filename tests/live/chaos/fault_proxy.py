"""An unreliable RPC provider: a proxy in front of anvil that injects faults, and counts them."""

import json
import select
import threading
from collections import Counter
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from random import Random

import urllib3

from mpc.message_hash import hash_message
from tests.live.chaos.miner import Miner
from tests.quorate.payments.fake_chain import transfer_log

# The probability of each fault in a request in which it would make a difference.
RATES = {
    "HTTP 429": 0.005,
    "HTTP 5xx": 0.005,
    "malformed body": 0.01,
    "HTTP 5xx after acceptance": 0.03,
    "time-out after acceptance": 0.01,
    "dropped transaction": 0.03,
    "lagging nonce": 0.2,
    "lagging receipt": 0.05,
    "hidden mempool": 0.7,
    "unlisted error": 0.005,
    "lagging node": 0.02,
    "late logs": 0.4,
    "fee event": 0.5,
    "no trace": 0.3,
}
# The coordinator tries each request twice, so only an outage of several requests reaches its callers.
_OUTAGE_LENGTHS = (1, 1, 1, 2, 2, 4)
_MALFORMED = (
    b"",
    b"<html>Welcome to nginx!</html>",
    b'{"jsonrpc":"2.0","id":1,"resu',
    b'{"jsonrpc":"2.0","id":1}',
    b'{"jsonrpc":"2.0","id":1,"result":"0xzz"}',
    b'{"jsonrpc":"2.0","id":1,"result":[]}',
    b'{"jsonrpc":"2.0","id":1,"error":"upstream"}',
)
_UNLISTED_ERROR = b'{"jsonrpc":"2.0","id":1,"error":{"code":-32046,"message":"Cannot fulfill request"}}'
_LAGGING_ERRORS = ("block not found", "missing trie node", "Unknown block", "requested a future epoch")
# ZKsync's base token emits a Transfer event for the fee of each transaction.
_BASE_TOKEN, _FEE_COLLECTOR = f"0x{0x800A:040x}", f"0x{0x8001:040x}"
_NO_RESPONSE = 0, b""
_MAX_SILENCE_S = 60


class FaultProxy:
    """A proxy on a loopback port. Each fault happens at its first opportunity, and then at its rate."""

    rates = RATES

    def __init__(self, miner: Miner, seed: str, counts: Counter) -> None:
        self._miner, self._random, self._counts = miner, Random(f"{seed}:proxy"), counts
        self._outage = []
        # This maps a recipient to the raw transaction that is kept from the miner, once it has arrived.
        self._stalled = {}
        self.is_faulty = False

    @contextmanager
    def serving(self):
        """Serve requests for the duration of the block, and yield the URL."""
        with ThreadingHTTPServer(("127.0.0.1", 0), _Handler) as server:
            server.proxy = self
            threading.Thread(target=server.serve_forever, daemon=True).start()
            try:
                yield f"http://127.0.0.1:{server.server_address[1]}"
            finally:
                server.shutdown()

    def stall(self, recipient: str) -> None:
        """Accept the first transaction that pays `recipient`, but do not mine it, as if its fee were low."""
        with self._miner.lock:
            self._stalled[recipient[2:]] = None

    def release(self, recipient: str) -> None:
        """Give a stalled transaction to the miner after all."""
        with self._miner.lock:
            self._miner.offer(self._stalled.pop(recipient[2:]))

    def respond(self, request: dict) -> tuple[int, bytes]:
        """Return the status and the body of the response to a JSON-RPC request."""
        with self._miner.lock:
            if not self._outage:
                for fault, statuses in (
                    ("HTTP 429", [429]),
                    ("HTTP 5xx", [500, 502, 503, 504]),
                    ("unlisted error", [200]),
                ):
                    if self._strikes(fault):
                        self._outage += self._random.choices(statuses, k=self._random.choice(_OUTAGE_LENGTHS))
            if self._outage:
                status = self._outage.pop()
                return status, _UNLISTED_ERROR if status == 200 else b"Try again later."
            response = self._forward(request)
            if "result" in response and (failure := self._distort(request, response)):
                return failure
            if self._strikes("malformed body"):
                return 200, self._random.choice(_MALFORMED)
            return 200, json.dumps(response).encode()

    def _strikes(self, fault: str) -> bool:
        strikes = self.is_faulty and (not self._counts[fault] or self._random.random() < self.rates[fault])
        self._counts[fault] += strikes
        return strikes

    def _forward(self, request: dict) -> dict:
        if request["method"] == "eth_sendRawTransaction" and self._is_stalled(raw := request["params"][0]):
            result = f"0x{hash_message('keccak256', bytes.fromhex(raw[2:])).hex()}"
            return {"jsonrpc": "2.0", "id": request["id"], "result": result}
        return urllib3.request("POST", self._miner.chain.url, json=request, timeout=60, retries=False).json()

    def _is_stalled(self, raw: str) -> bool:
        for recipient, first in self._stalled.items():
            if recipient in raw and first in (None, raw):
                self._stalled[recipient] = raw
                return True
        return False

    def _distort(self, request: dict, response: dict) -> tuple[int, bytes] | None:
        """Change a successful response in place, or return the failure that the client gets instead."""
        ask, result = self._miner.chain.ask, response["result"]
        match request["method"], request["params"]:
            case "eth_sendRawTransaction", [raw] if not self._is_stalled(raw):
                if self._strikes("time-out after acceptance"):
                    return _NO_RESPONSE
                if self._strikes("HTTP 5xx after acceptance"):
                    return 502, b"Bad gateway."
                if self._miner.is_anvil and self._strikes("dropped transaction"):
                    ask("anvil_dropTransaction", result)
            case "eth_getTransactionCount", [address, block]:
                mined = ask("eth_getTransactionCount", address, "latest") if block == "pending" else result
                if mined != result and self._strikes("hidden mempool"):
                    response["result"] = mined
                elif int(result, 16) and self._strikes("lagging nonce"):
                    response["result"] = hex(max(0, int(result, 16) - self._random.randint(1, 3)))
            case "eth_getTransactionReceipt", _ if result:
                self._distort_receipt(response)
            case "eth_getBlockReceipts", _ if result and any(each["logs"] for each in result):
                if self._strikes("late logs"):
                    self._random.choice(result)["logs"] = []
                elif self._strikes("lagging receipt"):
                    response["result"] = self._random.choice((None, [], result[:-1]))
            case "eth_getLogs", _ if result and self._strikes("late logs"):
                response["result"] = []
            case "eth_getBlockByNumber", [block, _] if block.startswith("0x") and self._strikes(
                "lagging node"
            ):
                response["result"] = None
            case "eth_call" | "eth_getBalance", [_, block] if "0x" in str(block) and self._strikes(
                "lagging node"
            ):
                return _error(-32000, self._random.choice(_LAGGING_ERRORS))
            case "debug_traceTransaction" | "trace_replayTransaction", _ if self._strikes("no trace"):
                return _error(-32601, "The method is not available.")
        return None

    def _distort_receipt(self, response: dict) -> None:
        receipt = response["result"]
        if self._strikes("lagging receipt"):
            response["result"] = None
            return
        if receipt["logs"] and self._strikes("late logs"):
            receipt["logs"] = []
        if self._strikes("fee event"):
            receipt["logs"].insert(0, transfer_log(_BASE_TOKEN, receipt["from"], _FEE_COLLECTOR, 10**12))


def _error(code: int, message: str) -> tuple[int, bytes]:
    return 200, json.dumps({"jsonrpc": "2.0", "id": 1, "error": {"code": code, "message": message}}).encode()


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    # Headers and body are two writes. With Nagle's algorithm the second would wait for a delayed ACK.
    disable_nagle_algorithm = True

    def handle(self) -> None:
        # The campaign kills clients in the middle of their requests.
        with suppress(ConnectionError):
            super().handle()

    def do_POST(self) -> None:
        length = int(self.headers["Content-Length"])
        if len(content := self.rfile.read(length)) < length:
            raise ConnectionError
        status, body = self.server.proxy.respond(json.loads(content))
        if (status, body) == _NO_RESPONSE:
            # The socket becomes readable when the client gives up and closes it.
            select.select([self.connection], [], [], _MAX_SILENCE_S)
            self.close_connection = True
            return
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_) -> None:
        """Log nothing."""

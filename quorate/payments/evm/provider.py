"""A JSON-RPC client for the EVM providers that the operator configured. API clients cannot choose the URL.

web3.py is not used: the coordinator's package also runs the service signer, where every further dependency
could steal a key share (docs/development/payments.md).
"""

import json
import logging
import math
import re
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, suppress
from copy import copy
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from functools import cache, partial
from typing import Any, TypeVar

import httpx2
from django.db import connection

from foundation.app_settings import app_settings
from foundation.runtime.thread_pool import release_connection
from quorate.payments.errors import NoProvider, ProviderRefusal, ProviderUnavailable, RateLimited
from quorate.payments.pacing import Pacer

logger = logging.getLogger("quorate.payments")

T = TypeVar("T")

_TIMEOUT_S = 4.0
# This limits one response, however slowly its bytes arrive.
_MAX_RESPONSE_S = 10.0
_MAX_RESPONSE_BYTES = 16 * 1024 * 1024
# A response that cannot be requested in parts gets this multiple of both limits. Anybody can make a receipt
# grow by about one byte for each unit of gas, with empty logs.
_LARGE_SCALE = 16
_MAX_MESSAGE = 300
_MIN_TRIES = 2
# A client with a pacer makes a request this often before it gives way to a rate limit.
_PACED_TRIES = 4
# A URL that has been over its limit for this long has used up its quota, and counts as down.
_EXHAUSTED_S = 600.0
# A URL is skipped for a while after this many failures in a row, so that callers do not wait for a dead host.
_FAILURES_BEFORE_PAUSE, _PAUSE_S = 4, 3.0
# After a time-out, a URL is not asked for evidence with the same method for this long. Otherwise each
# transfer without evidence would add its time-outs to every pass, and delay the chain's other transfers.
_TIMED_OUT_PAUSE_S = 20.0
_CHAIN_ID_VALID_S = 600.0
# These codes mean that a URL does not have a method (EIP-1474). It is not asked again for this long.
_NO_METHOD_CODES, _NO_METHOD_S = (-32601, -32004), 600.0
# Only some of the nodes behind a load balancer may lack a method, so a URL must say so this often in a row.
_NO_METHOD_TRIES = 3
# A URL whose newest block is older than this may have stopped following the chain.
_MAX_HEAD_AGE = timedelta(minutes=2)
# Only simulations and broadcasts can give a verdict on a transaction, and never in these words.
_OVERLOAD_TEXT = re.compile(
    r"rate.?limit|too many requests|timed? ?out|try again|header not found|unknown block|unavailable"
    r"|quota|credits|capacity|unauthori[sz]ed|api.?key",
    re.IGNORECASE,
)
_RATE_LIMIT_TEXT = re.compile(
    r"rate.?limit|too many requests|request (rate|limit|count)|per second|quota|credits|capacity",
    re.IGNORECASE,
)
# These codes mean an internal error or overload (EIP-1474, HTTP), unless the text is about the transaction:
# anvil and Hardhat give verdicts with -32603, and Besu gives them with -32005. -32046 is Cloudflare's.
_PROVIDER_CODES = frozenset({-32603, -32005, -32046, 429})
_VERDICT_TEXT = re.compile(r"\b(EVM|VM|gas|funds|balance|nonce|opcode|transaction|known)\b", re.IGNORECASE)
# This call runs no code and moves nothing, so only the provider can make it fail.
_HARMLESS_CALL = {"from": f"0x{bytes(20).hex()}", "to": f"0x{'11' * 20}", "data": "0x"}
# A label of a host name with at least this many characters may be an API key.
_MIN_SECRET_LABEL = 16
_QUANTITY, _HASH = re.compile(r"0x[0-9a-fA-F]{1,64}"), re.compile(r"0x[0-9a-fA-F]{64}")


@dataclass(frozen=True)
class Block:
    """A block header. `base_fee` is None on chains without EIP-1559."""

    number: int
    hash: str
    time: datetime
    base_fee: int | None
    gas_limit: int | None
    parent_hash: str | None = None


@dataclass
class _Endpoint:
    """What this process knows about the health of one URL. Times are monotonic."""

    url: str
    failures: int = 0
    is_behind: bool = False
    paused_until: float = 0.0
    verified_until: float = 0.0
    method_paused_until: dict[str, float] = field(default_factory=dict)
    method_missing_until: dict[str, float] = field(default_factory=dict)
    # This is when the URL's current run of denials of a method began. It is infinite after a result.
    method_denied_since: dict[str, float] = field(default_factory=dict)
    limited_since: float = math.inf

    def note_missing(self, method: str) -> None:
        """Stop asking for a method. If the URL has served it before, that takes a long run of denials."""
        now = time.monotonic()
        since = self.method_denied_since[method] = min(now, self.method_denied_since.get(method, -math.inf))
        if now - since >= _NO_METHOD_S:
            self.method_missing_until[method] = now + _NO_METHOD_S

    @property
    def is_exhausted(self) -> bool:
        """Return whether waiting for this URL's rate limit is futile, also if it has never answered."""
        return not self.verified_until or time.monotonic() - self.limited_since >= _EXHAUSTED_S


class _BadResponse(Exception):
    """One URL gave no usable response. The text never contains the URL, which may have a password in it."""


class _TimedOut(_BadResponse):
    """One URL did not respond in time."""


class _OverLimit(_BadResponse):
    """One URL refused a request because of its rate limit."""


def configured_chains() -> list[int]:
    """Return the ids of the chains that have an RPC provider."""
    return sorted(app_settings.ETHEREUM_NODES)


def has_provider(chain_id: int) -> bool:
    return chain_id in app_settings.ETHEREUM_NODES


def display_host(url: str) -> str:
    """Return a name for the provider that members may see. Any other part of its URL may hold a secret."""
    labels = httpx2.URL(url).host.split(".")
    subdomains = ("…" if len(label) >= _MIN_SECRET_LABEL else label for label in labels[:-2])
    return ".".join((*subdomains, *labels[-2:]))


class RpcProvider:
    """A client that fails over between the URLs of one chain. Raises `NoProvider` if there are none.

    Every method raises `ProviderUnavailable` if no URL gives a usable response. Only `simulate` and `forward`
    raise `ProviderRefusal`: the error of any other request is the provider's trouble, whatever it says.
    Retries are safe, because every request only reads, or sends the same signed bytes.
    Failures pause a URL only for clients with the same `purpose`, so that heavy reading cannot stop payments.
    With a `pacer`, the client spaces its requests, and repeats them more slowly after a rate limit.
    """

    def __init__(self, chain_id: int, purpose: str = "transfers", pacer: Pacer | None = None) -> None:
        if not has_provider(chain_id):
            raise NoProvider(chain_id)
        urls = app_settings.ETHEREUM_NODES[chain_id]
        self.chain_id, self.pacer = chain_id, pacer
        self._endpoints = [
            _endpoint(chain_id, url, purpose) for url in ([urls] if isinstance(urls, str) else urls)
        ]
        self._used_urls: set[str] = set()

    def split(self) -> Iterator["RpcProvider"]:
        """Yield a client for each URL alone, and that for the URL in use last."""
        for endpoint in reversed(self._ranked()):
            single = copy(self)
            single._endpoints = [endpoint]
            yield single

    def used_hosts(self) -> list[str]:
        """Return the display names of the providers that have given this client a result."""
        return sorted({display_host(url) for url in self._used_urls})

    def call(self, method: str, parameters: Sequence[Any] = ()) -> Any:
        """Call a JSON-RPC method that reads, and return its result unparsed."""
        return self.read(lambda result: result, method, *parameters)

    def read(self, parse: Callable[[Any], T], method: str, *parameters: Any) -> T:
        """Call a method that reads, and parse its result. A result that `parse` rejects is no response."""
        return self._ask(self._ranked(), method, lambda url: _read(url, parse, method, parameters))

    def read_large(self, parse: Callable[[Any], T], method: str, *parameters: Any) -> T:
        """Read like `read`, with room for a block or a receipt whose size a stranger has chosen."""
        return self._ask(
            self._ranked(), method, lambda url: _read(url, parse, method, parameters, _LARGE_SCALE)
        )

    def read_optional(self, parse: Callable[[Any], T], method: str, *parameters: Any) -> T | None:
        """Call a method that a provider need not have. Return None if the URLs respond only with errors."""

        def request(url: str) -> T:
            try:
                return _parse_result(parse, _post(url, method, parameters))
            except _OverLimit as error:
                # A client without a pacer cannot wait, and a plan may exclude the method in these words.
                if self.pacer is None and isinstance(error.__cause__, ProviderRefusal):
                    raise error.__cause__ from None
                raise

        try:
            return self._ask(self._ranked(), method, request, is_optional=True)
        except ProviderRefusal:
            return None

    def read_if_offered(self, parse: Callable[[Any], T], method: str, *parameters: Any) -> T | None:
        """Return None if every URL says that it does not have the method. Any other error is an outage."""

        def request(url: str) -> T:
            endpoint = next(each for each in self._endpoints if each.url == url)
            for tries in range(_NO_METHOD_TRIES):
                if tries:
                    self._pace(method)
                try:
                    result = _post(url, method, parameters)
                except ProviderRefusal as error:
                    if error.rpc_code not in _NO_METHOD_CODES:
                        raise _BadResponse(f"JSON-RPC error {error.rpc_code} for {method}") from None
                else:
                    endpoint.method_denied_since[method] = math.inf
                    endpoint.method_missing_until.pop(method, None)
                    return _parse_result(parse, result)
            endpoint.note_missing(method)
            raise _BadResponse(f"it does not have {method}")

        try:
            return self._ask(self._offering(method), method, request, is_optional=True)
        except ProviderUnavailable:
            if self.may_offer(method):
                raise
        return None

    def may_offer(self, method: str) -> bool:
        """Return False if every URL has recently said that it does not have the method."""
        return bool(self._offering(method))

    def _offering(self, method: str) -> list[_Endpoint]:
        now = time.monotonic()
        return [each for each in self._ranked() if each.method_missing_until.get(method, 0.0) <= now]

    def read_each(self, parse: Callable[[Any], T], method: str, *parameters: Any) -> Iterator[T]:
        """Yield the result of each URL that has one, for evidence that only some providers can give."""
        for endpoint in self._ranked():
            with suppress(ProviderUnavailable):
                yield self._read_from(endpoint, parse, method, *parameters)

    def _read_from(self, endpoint: _Endpoint, parse: Callable[[Any], T], method: str, *parameters: Any) -> T:
        """Read from one URL, whose failure is not held against it. Raises `ProviderUnavailable`."""
        if endpoint.method_paused_until.get(method, 0.0) > time.monotonic():
            raise ProviderUnavailable(self.chain_id, "it timed out just now")
        return self._ask(
            [endpoint], method, lambda url: _read(url, parse, method, parameters), is_optional=True
        )

    def simulate(self, parse: Callable[[Any], T], method: str, call: dict[str, Any], *block: str) -> T:
        """Run eth_call or eth_estimateGas. Raises `ProviderRefusal` if the call itself fails.

        An error other than a revert counts only if no URL has a result, and a URL repeats the error after it
        has run a harmless call at the same block.
        """

        def request(url: str) -> T:
            try:
                return _request_verdict(url, parse, method, (call, *block))
            except ProviderRefusal as refusal:
                if refusal.is_revert:
                    raise
            self._pace(method)
            _read(url, str, method, (_HARMLESS_CALL, *block))
            self._pace(method)
            return _request_verdict(url, parse, method, (call, *block))

        return self._ask(self._ranked(), method, request)

    def forward(
        self,
        parse: Callable[[Any], T],
        method: str,
        parameters: Sequence[Any],
        is_conclusive: Callable[[ProviderRefusal], bool] = lambda refusal: refusal.is_revert,
    ) -> T:
        """Send a broadcast or a client's own request. Raises `ProviderRefusal` if no URL has a result.

        After an error that `is_conclusive`, no other URL is asked.
        """
        return self._ask(
            self._ranked(),
            method,
            lambda url: _request_verdict(url, parse, method, parameters),
            is_conclusive,
        )

    def _ranked(self) -> list[_Endpoint]:
        return sorted(self._endpoints, key=lambda each: (each.is_behind, each.failures > 0))

    def _ask(
        self,
        ranked: list[_Endpoint],
        method: str,
        request: Callable[[str], T],
        is_conclusive: Callable[[ProviderRefusal], bool] = lambda refusal: refusal.is_revert,
        *,
        is_optional: bool = False,
    ) -> T:
        """Make the request to one URL after another. A failure that `is_optional` is not held against it."""
        if not connection.in_atomic_block:
            # The connection returns to the pool, so that a slow provider cannot exhaust it.
            release_connection()
        ask = partial(self._ask_in_turn, ranked, method, request, is_conclusive, is_optional=is_optional)
        if self.pacer is not None:
            for _ in range(_PACED_TRIES - 1):
                started = time.monotonic()
                try:
                    return ask()
                except RateLimited:
                    self.pacer.slow_down(started)
        return ask()

    def _ask_in_turn(
        self,
        ranked: list[_Endpoint],
        method: str,
        request: Callable[[str], T],
        is_conclusive: Callable[[ProviderRefusal], bool],
        *,
        is_optional: bool,
    ) -> T:
        problem, limited = "it failed repeatedly just now", set[str]()
        refusals: dict[str, ProviderRefusal] = {}
        for endpoint in ranked if is_optional else (ranked * _MIN_TRIES)[: max(_MIN_TRIES, len(ranked))]:
            if endpoint.paused_until > time.monotonic() or endpoint.url in {*refusals, *limited}:
                continue
            try:
                self._verify_chain_id(endpoint)
                self._pace(method)
                value = request(endpoint.url)
            except ProviderRefusal as refusal:
                if is_conclusive(refusal):
                    raise
                refusals[endpoint.url] = refusal
            except _BadResponse as error:
                problem = str(error)
                if self.pacer is not None and isinstance(error, _OverLimit):
                    limited.add(endpoint.url)
                    endpoint.limited_since = min(endpoint.limited_since, time.monotonic())
                    endpoint.failures = max(1, endpoint.failures)
                elif not is_optional:
                    self._record_failure(endpoint, method, problem)
                elif isinstance(error, _TimedOut):
                    endpoint.method_paused_until[method] = time.monotonic() + _TIMED_OUT_PAUSE_S
            else:
                endpoint.failures, endpoint.limited_since = 0, math.inf
                self._used_urls.add(endpoint.url)
                if self.pacer is not None:
                    self.pacer.speed_up()
                return value
        # One exhausted quota must not stop what another URL can serve, even with another method.
        is_brief = any(each.url in limited and not each.is_exhausted for each in ranked)
        if is_brief or all(each.url in limited for each in self._endpoints):
            raise RateLimited(self.chain_id, "its rate limit is reached")
        raise next(iter(refusals.values()), ProviderUnavailable(self.chain_id, problem))

    def _pace(self, method: str) -> None:
        if self.pacer is not None:
            self.pacer.wait(method)

    def _verify_chain_id(self, endpoint: _Endpoint) -> None:
        """Raise `_BadResponse` if the URL serves another chain, whose nonces and receipts would mislead."""
        if endpoint.verified_until > time.monotonic():
            return
        self._pace("eth_chainId")
        actual = _read(endpoint.url, parse_quantity, "eth_chainId", ())
        if actual != self.chain_id:
            raise _BadResponse(f"it serves chain {actual}")
        endpoint.verified_until = time.monotonic() + _CHAIN_ID_VALID_S

    def _record_failure(self, endpoint: _Endpoint, method: str, problem: str) -> None:
        position = self._endpoints.index(endpoint) + 1
        logger.warning("RPC provider %d of chain %d failed %s: %s", position, self.chain_id, method, problem)
        # A token can make the scan's calls time out, which must not pause the URL for the other assets.
        is_token_call = self.pacer is not None and method == "eth_call"
        endpoint.failures = max(1, endpoint.failures) if is_token_call else endpoint.failures + 1
        if endpoint.failures >= _FAILURES_BEFORE_PAUSE:
            endpoint.paused_until = time.monotonic() + _PAUSE_S

    def quantity(self, method: str, *parameters: Any) -> int:
        """Call a JSON-RPC method whose result is a hex quantity."""
        return self.read(parse_quantity, method, *parameters)

    def latest_block(self) -> Block:
        """Return the newest block. If it is old, compare all URLs, and prefer those that are ahead."""
        method, parameters = "eth_getBlockByNumber", ("latest", False)
        head = self.read(parse_block, method, *parameters)
        if len(self._endpoints) == 1 or datetime.now(UTC) - head.time < _MAX_HEAD_AGE:
            return head
        heads = []
        for endpoint in self._endpoints:
            with suppress(ProviderUnavailable):
                block = self._ask([endpoint], method, lambda url: _read(url, parse_block, method, parameters))
                heads.append((endpoint, block))
        head = max((head, *(block for _, block in heads)), key=lambda block: block.number)
        for endpoint, block in heads:
            endpoint.is_behind = block.number < head.number
        return head

    def finalized_block(self, head: Block) -> Block | None:
        """Return the newest final block, or None if every URL answers for `latest` and has no such block.

        A URL whose final block is older than TRANSFER_FINAL_S may be stuck, so the next URL is asked too.
        """
        method, ranked = "eth_getBlockByNumber", self._ranked()
        oldest = head.time - timedelta(seconds=app_settings.TRANSFER_FINAL_S)
        found: list[tuple[Block, _Endpoint]] = []
        for endpoint in ranked:
            with suppress(ProviderUnavailable):
                block = self._read_from(endpoint, parse_block, method, "finalized", False)
                found.append((block, endpoint))
                if block.time > oldest:
                    break
        if found:
            block, endpoint = max(found, key=lambda each: each[0].number)
            return (
                block
                if endpoint is ranked[0]
                else self._shared_block(endpoint, min(block.number, head.number))
            )
        # A time-out is no refusal. It has paused the method, so that URL does not answer here either.
        if len(list(self.read_each(parse_block, method, "latest", False))) < len(self._endpoints):
            raise ProviderUnavailable(self.chain_id, "a URL does not answer, and no other has a final block")
        return None

    def _shared_block(self, other: _Endpoint, number: int) -> Block:
        """Return a block that both `other` and the URL in use have. Raises `ProviderUnavailable`.

        The URL in use may follow a fork, whose blocks another URL's finality must not make final.
        """
        block = self._read_from(other, parse_block, "eth_getBlockByNumber", hex(number), False)
        in_use = self.block(number)
        if in_use is None or in_use.hash != block.hash:
            raise ProviderUnavailable(self.chain_id, f"its URLs disagree about block {number}")
        return block

    def block(self, block: int | str) -> Block | None:
        """Return the canonical block with this number or tag, or None if the provider does not have it."""
        return self.read(_optional(parse_block), "eth_getBlockByNumber", _block_parameter(block), False)

    def transaction_count(self, address: str, block: int | str) -> int:
        """Return the number of transactions that an account had sent at a block, which is its next nonce."""
        return self.quantity("eth_getTransactionCount", address, _block_parameter(block))


def parse_quantity(value: Any) -> int:
    """Parse a hex quantity in a provider's response. Raises ValueError or TypeError."""
    if not _QUANTITY.fullmatch(value):
        raise ValueError
    return int(value, 16)


def parse_hash(value: Any) -> str:
    """Return a hash from a provider's response in lower case. Raises ValueError or TypeError."""
    if not _HASH.fullmatch(value):
        raise ValueError
    return str(value).lower()


def _block_parameter(block: int | str) -> str:
    return block if isinstance(block, str) else hex(block)


def _optional(parse: Callable[[Any], T]) -> Callable[[Any], T | None]:
    return lambda value: None if value is None else parse(value)


def parse_block(block: Any) -> Block:
    return Block(
        parse_quantity(block["number"]),
        parse_hash(block["hash"]),
        datetime.fromtimestamp(parse_quantity(block["timestamp"]), UTC),
        _optional(parse_quantity)(block.get("baseFeePerGas")),
        _optional(parse_quantity)(block.get("gasLimit")),
        _optional(parse_hash)(block.get("parentHash")),
    )


def _parse_result(parse: Callable[[Any], T], result: Any) -> T:
    try:
        return parse(result)
    except (ArithmeticError, AttributeError, LookupError, OSError, TypeError, ValueError):
        raise _BadResponse("its result was malformed") from None


def _read(url: str, parse: Callable[[Any], T], method: str, parameters: Sequence[Any], scale: int = 1) -> T:
    """Send a request that cannot give a verdict, and parse its result. Raises `_BadResponse`."""
    try:
        return _parse_result(parse, _post(url, method, parameters, scale))
    except ProviderRefusal as error:
        # The provider's own text is left out, because it may repeat the API key.
        raise _BadResponse(f"JSON-RPC error {error.rpc_code}") from None


def _request_verdict(url: str, parse: Callable[[Any], T], method: str, parameters: Sequence[Any]) -> T:
    """Send a request that can give a verdict. Raises `_BadResponse` or `ProviderRefusal`."""
    try:
        return _parse_result(parse, _post(url, method, parameters))
    except ProviderRefusal as error:
        is_internal = error.rpc_code in _PROVIDER_CODES and not _VERDICT_TEXT.search(error.message)
        # A contract chooses its revert reason, which may contain any of the words for overload.
        if not error.is_revert and (is_internal or _OVERLOAD_TEXT.search(error.message)):
            raise _BadResponse(f"JSON-RPC error {error.rpc_code}") from None
        raise


def _post(url: str, method: str, parameters: Sequence[Any], scale: int = 1) -> Any:
    """Send one request, and return its result. Raises `_BadResponse` or `ProviderRefusal`."""
    status, content = _exchange(
        url, {"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters}, scale
    )
    if status == httpx2.codes.TOO_MANY_REQUESTS:
        raise _OverLimit(f"HTTP status {status}")
    # Some providers send JSON-RPC errors with status 400. Any other status comes from a gateway.
    if status not in (httpx2.codes.OK, httpx2.codes.BAD_REQUEST):
        raise _BadResponse(f"HTTP status {status}")
    try:
        body = json.loads(content)
    except (ValueError, RecursionError):
        raise _BadResponse("its response was not JSON") from None
    match body:
        case {"error": {"code": int(code), "message": str(text)} as error}:
            message = "".join(each if each.isprintable() else " " for each in text[:_MAX_MESSAGE])
            refusal = ProviderRefusal(code, message, error.get("data"))
            is_limit = _RATE_LIMIT_TEXT.search(message) or (code == 429 and not _VERDICT_TEXT.search(message))
            if is_limit and not refusal.is_revert and code not in _NO_METHOD_CODES:
                raise _OverLimit(f"JSON-RPC error {code}") from refusal
            raise refusal
        case {"result": result} if status == httpx2.codes.OK and body.get("error") is None:
            return result
    raise _BadResponse("its response had no result")


def _exchange(url: str, body: dict[str, Any], scale: int) -> tuple[int, bytes]:
    """Return the status and the body of the response to an HTTP request. Raises `_BadResponse`."""
    deadline, content = time.monotonic() + scale * _MAX_RESPONSE_S, bytearray()
    try:
        request = _client().build_request("POST", url, json=body)
        with closing(_client().send(request, stream=True)) as response:
            for chunk in response.iter_bytes():
                content += chunk
                if len(content) > scale * _MAX_RESPONSE_BYTES:
                    raise ProviderRefusal(
                        -32602, "The RPC provider's response is too large. Request less data."
                    )
                if time.monotonic() > deadline:
                    raise _TimedOut("its response was too slow")
    except httpx2.TimeoutException as error:
        raise _TimedOut(type(error).__name__) from None
    except (httpx2.HTTPError, httpx2.InvalidURL) as error:
        raise _BadResponse(type(error).__name__) from None
    return response.status_code, bytes(content)


@cache
def _endpoint(chain_id: int, url: str, purpose: str) -> _Endpoint:
    return _Endpoint(url)


@cache
def _client() -> httpx2.Client:
    """Return the shared HTTP client. It follows no redirects, so it reaches only the configured URLs."""
    return httpx2.Client(timeout=_TIMEOUT_S, follow_redirects=False)

"""JSON-RPC requests to the providers of any network, with failover between the operator's URLs."""

import json
import logging
import re
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from copy import copy
from decimal import Decimal
from functools import cache, partial
from typing import Any, Self
from urllib.parse import unquote

import httpx2
from django.db import connection

from foundation.runtime.connection_errors import describe_connection_error
from foundation.runtime.outgoing_http import create_client
from foundation.runtime.thread_pool import release_connection
from quorate.networks.providers.endpoints import Endpoint
from quorate.networks.providers.pacing import Pacer
from quorate.payments.errors import ProviderRefusal, ProviderUnavailable, RateLimited

logger = logging.getLogger("quorate.payments")
# A client with this purpose sends signed transactions. An error may be about one transaction alone, so only
# a URL that does not respond at all loses its turn.
BROADCASTS = "broadcasts"
# With these codes, a provider says that it does not have a method (JSON-RPC 2.0, EIP-1474).
NO_METHOD_CODES = (-32601, -32004)
# These limit a silence. A provider may load or buffer a whole block before it sends the first byte.
_TIMEOUT_S, _LARGE_TIMEOUT_S = 4.0, 30.0
# This limits one response, however slowly its bytes arrive.
_MAX_RESPONSE_S = 10.0
_MAX_RESPONSE_BYTES = 16 * 1024 * 1024
_MIN_TRIES, _MAX_MESSAGE, _MAX_PROBLEMS = 2, 300, 2
# A client with a pacer makes a request this often before it gives way to a rate limit.
_PACED_TRIES = 4
# A URL that has been over its limit for this long has used up its quota, and counts as down.
_EXHAUSTED_S = 600.0
# A URL is skipped for a while after this many failures in a row, so that callers do not wait for a dead host.
_FAILURES_BEFORE_PAUSE, _PAUSE_S = 4, 3.0
# After a failure, a URL is asked last for this long. Then the operator's order applies again.
_DEMOTED_S = 60.0
# A client that is in use for longer loads the other processes' notes again.
_REFRESH_S = 1.0
# After a time-out, a URL is not asked for evidence with the same method for this long. Otherwise each
# transfer without evidence would add its time-outs to every pass, and delay the chain's other transfers.
_TIMED_OUT_PAUSE_S = 20.0
_CHAIN_ID_VALID_S = 600.0
# A label of a host name with at least this many characters may be an API key.
_MIN_SECRET_LABEL = 16
_RATE_LIMIT_TEXT = re.compile(
    r"rate.?limit|too many requests|request (rate|limit|count)|per second|quota|credits|capacity",
    re.IGNORECASE,
)
_WRONG_KEY_TEXT = re.compile(r"unauthori[sz]ed|(invalid|missing|wrong|unknown) api.?key", re.IGNORECASE)
VERDICT_TEXT = re.compile(r"\b(EVM|VM|gas|funds|balance|nonce|opcode|transaction|known)\b", re.IGNORECASE)
_OTHER_CAUSES: dict[type, str] = {
    httpx2.RemoteProtocolError: "it closed the connection, or its response is not valid HTTP",
    httpx2.ProxyError: "the proxy refused the connection",
}


class BadResponse(Exception):
    """One URL gave no usable response. The text never contains the URL, which may have a password in it."""


class Outage(BadResponse):
    """One URL is down or overloaded, which says nothing about its data."""


class _NoResponse(Outage):
    """One URL could not be reached."""


class _TimedOut(_NoResponse):
    """One URL did not respond in time."""


class OverLimit(Outage):
    """One URL refused a request because of its rate limit."""


class Behind(BadResponse):
    """One URL has not reached the chain's head. It is not down, so this does not count as a failure."""


class Misconfigured(BadResponse):
    """One URL gave an answer that will not change until the operator acts."""


class NotAllowed(Misconfigured):
    """One URL forbids or lacks a method, as with Bitcoin Core's `rpcwhitelist`."""


def display_host(url: str) -> str:
    """Return a name for the provider that members may see. Any other part of its URL may hold a secret."""
    labels = httpx2.URL(url).host.split(".")
    subdomains = ("…" if len(label) >= _MIN_SECRET_LABEL else label for label in labels[:-2])
    return ".".join((*subdomains, *labels[-2:]))


class FailoverClient(ABC):
    """A client that makes each request to one URL of a chain after another.

    Failures pause a URL only for clients with the same `purpose`, so that heavy reading cannot stop payments.
    With a `pacer`, the client spaces its requests, and repeats them more slowly after a rate limit.
    """

    def __init__(
        self, chain: int | str, urls: str | Sequence[str], purpose: str, pacer: Pacer | None = None
    ) -> None:
        self._chain, self._purpose, self.pacer = chain, purpose, pacer
        self._urls = [urls] if isinstance(urls, str) else list(urls)
        self._endpoints = [_endpoint(chain, url) for url in self._urls]
        self._used_urls: set[str] = set()
        self._refresh_at = 0.0
        # These are the names of the notes that count only for this purpose.
        self._failed, self._limited = f"{purpose} failed", f"{purpose} limited"

    @abstractmethod
    def _verify_chain(self, url: str) -> None:
        """Raise `BadResponse` if the URL serves another chain, whose blocks would mislead."""

    @abstractmethod
    def _require_head(self, endpoint: Endpoint, method: str) -> None:
        """Raise `Behind` if the result is a fee estimate, and the URL is not at the chain's head."""

    def _may_pause(self, method: str) -> bool:
        """Return whether repeated failures of this method pause the URL."""
        return True

    def split(self) -> Iterator[Self]:
        """Yield a client for each URL alone, and that for the URL in use last."""
        for endpoint in reversed(self._ranked()):
            single = copy(self)
            single._endpoints = [endpoint]
            yield single

    def used_hosts(self) -> list[str]:
        """Return the display names of the providers that have given this client a result."""
        return sorted({display_host(url) for url in self._used_urls})

    def _ranked(self, *, by_head: bool = True) -> list[Endpoint]:
        """Return the URLs in the operator's order, but those that are behind or have just failed last."""
        if self._refresh_at <= time.monotonic():
            self._refresh_at = time.monotonic() + _REFRESH_S
            for endpoint in self._endpoints:
                endpoint.refresh()
        return sorted(self._endpoints, key=lambda each: (by_head and each.is_behind, self._is_demoted(each)))

    def _is_demoted(self, endpoint: Endpoint) -> bool:
        return endpoint.age(self._failed) < _DEMOTED_S

    def _has_timed_out(self, endpoint: Endpoint, method: str) -> bool:
        return endpoint.age(f"{self._purpose} timed out {method}") < _TIMED_OUT_PAUSE_S

    def _ask[T](
        self,
        ranked: list[Endpoint],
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

    def _ask_in_turn[T](
        self,
        ranked: list[Endpoint],
        method: str,
        request: Callable[[str], T],
        is_conclusive: Callable[[ProviderRefusal], bool],
        *,
        is_optional: bool,
    ) -> T:
        problems: dict[Endpoint, BadResponse] = {}
        refusals: dict[Endpoint, ProviderRefusal] = {}
        limited = set[Endpoint]()
        for endpoint in ranked if is_optional else (ranked * _MIN_TRIES)[: max(_MIN_TRIES, len(ranked))]:
            if endpoint in {*refusals, *limited} or isinstance(problems.get(endpoint), Behind):
                continue
            if refusals and endpoint.is_behind and self._purpose == BROADCASTS:
                continue  # A node without peers would accept the transaction, and so hide the refusal.
            if pause := self._explain_pause(endpoint):
                problems.setdefault(endpoint, pause)
                continue
            try:
                if endpoint.verified_until <= time.monotonic():
                    self._verify_chain(endpoint.url)
                    endpoint.verified_until = time.monotonic() + _CHAIN_ID_VALID_S
                self._pace(method)
                value = request(endpoint.url)
                self._require_head(endpoint, method)
            except ProviderRefusal as refusal:
                if is_conclusive(refusal):
                    raise
                refusals[endpoint] = refusal
            except BadResponse as error:
                problems[endpoint] = error
                if self.pacer is not None and isinstance(error, OverLimit):
                    limited.add(endpoint)
                    endpoint.note_once(self._limited)
                    self._note_failure(endpoint, error, counts=False)
                elif not (is_optional or isinstance(error, Behind)):
                    self._record_failure(endpoint, method, error)
                elif isinstance(error, _TimedOut):
                    endpoint.note(f"{self._purpose} timed out {method}")
            else:
                endpoint.forget(self._failed, self._limited)
                self._used_urls.add(endpoint.url)
                if self.pacer is not None:
                    self.pacer.speed_up()
                return value
        # One exhausted quota must not stop what another URL can serve, even with another method. Waiting is
        # also futile for a URL that has never answered.
        is_brief = any(each.verified_until and each.age(self._limited) < _EXHAUSTED_S for each in limited)
        if is_brief or limited.issuperset(self._endpoints):
            raise RateLimited(self._chain, "its rate limit is reached")
        raise next(iter(refusals.values()), self._explain_outage(list(problems.values())))

    def _pace(self, method: str) -> None:
        if self.pacer is not None:
            self.pacer.wait(method)

    def _record_failure(self, endpoint: Endpoint, method: str, error: BadResponse) -> None:
        position = self._urls.index(endpoint.url) + 1
        logger.warning("RPC provider %d of chain %s failed %s: %s", position, self._chain, method, error)
        if self._purpose != BROADCASTS or isinstance(error, _NoResponse):
            # A forbidden method must not pause the methods that are allowed.
            counts = self._may_pause(method) and not isinstance(error, NotAllowed)
            self._note_failure(endpoint, error, counts=counts)

    def _note_failure(self, endpoint: Endpoint, error: BadResponse, *, counts: bool) -> None:
        failures = endpoint.get(self._failed, [0])[0] + 1 if counts else 1
        endpoint.note(self._failed, [failures, str(error), isinstance(error, Misconfigured)])

    def _explain_pause(self, endpoint: Endpoint) -> BadResponse | None:
        """Return the reason why the URL is skipped for now, or None if it is not."""
        failures, problem, is_permanent = endpoint.get(self._failed, (0, "", False))
        if failures < _FAILURES_BEFORE_PAUSE or endpoint.age(self._failed) >= _PAUSE_S:
            return None
        return Misconfigured(problem) if is_permanent else Outage("it failed repeatedly just now")

    def _explain_outage(self, problems: list[BadResponse]) -> ProviderUnavailable:
        """Name the permanent answers first, because another URL's outage must not hide them."""
        permanent = [each for each in problems if isinstance(each, Misconfigured)]
        texts = list(dict.fromkeys(map(str, permanent + problems)))[:_MAX_PROBLEMS]
        problem = "; ".join(texts) or "no URL has the method"
        error = ProviderUnavailable(self._chain, problem, is_permanent=0 < len(permanent) == len(problems))
        error.is_outage = all(isinstance(each, Outage) for each in problems)
        return error


def parse_result[T](parse: Callable[[Any], T], result: Any) -> T:
    try:
        return parse(result)
    except ArithmeticError, AttributeError, LookupError, OSError, TypeError, ValueError:
        raise BadResponse("its result was malformed") from None


def explain_error(error: ProviderRefusal, method: str) -> BadResponse:
    """Name a JSON-RPC error that is no verdict. Its own text is left out, because it may repeat the key."""
    code = f"JSON-RPC error {error.rpc_code}"
    if error.rpc_code in NO_METHOD_CODES:
        return NotAllowed(f"it does not have or allow {method}: {code}")
    if _WRONG_KEY_TEXT.search(error.message):
        return Misconfigured(f"it refuses the password or key: {code}")
    return BadResponse(f"{code} for {method}")


def post(
    url: str, method: str, parameters: Sequence[Any], scale: int = 1, *, is_bitcoin: bool = False
) -> Any:
    """Send one request, and return its result. Raises `BadResponse` or `ProviderRefusal`.

    `scale` multiplies the limits of time and size. Bitcoin Core writes amounts as decimal numbers, and before
    version 28 it gives an error the status 404 or 500.
    """
    status, content = _exchange(
        url, {"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters}, scale
    )
    # Some providers send JSON-RPC errors with status 400. Any other status comes from a gateway.
    has_body = status in ((200, 400, 404, 500) if is_bitcoin else (200, 400))
    try:
        body: Any = json.loads(content, parse_float=Decimal if is_bitcoin else None) if has_body else None
    except ArithmeticError, ValueError, RecursionError:
        body = None
    match body:
        case {"error": {"code": int(code), "message": str(text)} as error} if abs(code) < 2**63:
            message = "".join(each if each.isprintable() else " " for each in text[:_MAX_MESSAGE])
            refusal = ProviderRefusal(code, message, error.get("data"))
            is_limit = _RATE_LIMIT_TEXT.search(message) or (code == 429 and not VERDICT_TEXT.search(message))
            if is_limit and not refusal.is_revert and code not in NO_METHOD_CODES:
                raise OverLimit(f"JSON-RPC error {code}") from refusal
            raise refusal
        case {"result": result} if status == httpx2.codes.OK and body.get("error") is None:
            return result
    raise _explain_status(status, method)


def _explain_status(status: int, method: str) -> BadResponse:
    problem = f"HTTP status {status}"
    match status:
        case 200:
            return BadResponse("its response had no JSON-RPC result")
        case 301 | 302 | 303 | 307 | 308:
            return Misconfigured(f"it redirects to another URL: {problem}")
        case 401:
            return Misconfigured(f"it refuses the password or key: {problem}")
        case 403 | 405:
            return NotAllowed(f"it does not allow {method}: {problem}")
        case 429:
            return OverLimit(problem)
    return (
        Outage(problem) if status == httpx2.codes.REQUEST_TIMEOUT or status >= 500 else BadResponse(problem)
    )


def _exchange(url: str, body: dict[str, Any], scale: int) -> tuple[int, bytes]:
    """Return the status and the body of the response. The URL's fragment holds headers, as NAME=VALUE&..."""
    deadline, content = time.monotonic() + scale * _MAX_RESPONSE_S, bytearray()
    address, _, fragment = url.partition("#")
    headers = [(name, unquote(value).strip()) for name, value in re.findall("([^&=]+)=([^&]+)", fragment)]
    timeout = _client().timeout if scale == 1 else httpx2.Timeout(_TIMEOUT_S, read=_LARGE_TIMEOUT_S)
    try:
        request = _client().build_request("POST", address, json=body, headers=headers, timeout=timeout)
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
        step = "connection" if isinstance(error, httpx2.ConnectTimeout) else "request"
        raise _TimedOut(f"the {step} timed out") from None
    except (httpx2.HTTPError, httpx2.InvalidURL) as error:
        raise _NoResponse(
            describe_connection_error(error) or _OTHER_CAUSES.get(type(error), type(error).__name__)
        ) from None
    return response.status_code, bytes(content)


@cache
def _endpoint(chain: int | str, url: str) -> Endpoint:
    return Endpoint(chain, url)


@cache
def _client() -> httpx2.Client:
    """Return the shared HTTP client. It follows no redirects, so keys reach only the configured URLs."""
    return create_client(_TIMEOUT_S)

"""HTTP requests to the RPC providers that the operator configured, with failover between their URLs."""

import logging
import math
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from copy import copy
from dataclasses import dataclass, field
from functools import cache, partial
from typing import Any, Self, TypeVar

import httpx2
from django.db import connection

from foundation.runtime.thread_pool import release_connection
from quorate.payments.errors import ProviderRefusal, ProviderUnavailable, RateLimited
from quorate.payments.pacing import Pacer

T = TypeVar("T")
logger = logging.getLogger("quorate.payments")
_TIMEOUT_S = 4.0
# This limits one response, however slowly its bytes arrive.
_MAX_RESPONSE_S = 10.0
_MAX_RESPONSE_BYTES = 16 * 1024 * 1024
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
# A label of a host name with at least this many characters may be an API key.
_MIN_SECRET_LABEL = 16
# A URL that does not have a method is not asked for it again for this long.
_NO_METHOD_S = 600.0


@dataclass
class Endpoint:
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


class BadResponse(Exception):
    """One URL gave no usable response. The text never contains the URL, which may have a password in it."""


class _TimedOut(BadResponse):
    """One URL did not respond in time."""


class OverLimit(BadResponse):
    """One URL refused a request because of its rate limit."""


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
        self._chain, self.pacer = chain, pacer
        self._endpoints = [
            _endpoint(chain, url, purpose) for url in ([urls] if isinstance(urls, str) else urls)
        ]
        self._used_urls: set[str] = set()

    @abstractmethod
    def _verify_chain(self, url: str) -> None:
        """Raise `BadResponse` if the URL serves another chain, whose blocks would mislead."""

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

    def _ranked(self) -> list[Endpoint]:
        return sorted(self._endpoints, key=lambda each: (each.is_behind, each.failures > 0))

    def _ask(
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

    def _ask_in_turn(
        self,
        ranked: list[Endpoint],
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
                if endpoint.verified_until <= time.monotonic():
                    self._verify_chain(endpoint.url)
                    endpoint.verified_until = time.monotonic() + _CHAIN_ID_VALID_S
                self._pace(method)
                value = request(endpoint.url)
            except ProviderRefusal as refusal:
                if is_conclusive(refusal):
                    raise
                refusals[endpoint.url] = refusal
            except BadResponse as error:
                problem = str(error)
                if self.pacer is not None and isinstance(error, OverLimit):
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
            raise RateLimited(self._chain, "its rate limit is reached")
        raise next(iter(refusals.values()), ProviderUnavailable(self._chain, problem))

    def _pace(self, method: str) -> None:
        if self.pacer is not None:
            self.pacer.wait(method)

    def _record_failure(self, endpoint: Endpoint, method: str, problem: str) -> None:
        position = self._endpoints.index(endpoint) + 1
        logger.warning("RPC provider %d of chain %s failed %s: %s", position, self._chain, method, problem)
        endpoint.failures = endpoint.failures + 1 if self._may_pause(method) else max(1, endpoint.failures)
        if endpoint.failures >= _FAILURES_BEFORE_PAUSE:
            endpoint.paused_until = time.monotonic() + _PAUSE_S


def parse_result(parse: Callable[[Any], T], result: Any) -> T:
    try:
        return parse(result)
    except (ArithmeticError, AttributeError, LookupError, OSError, TypeError, ValueError):
        raise BadResponse("its result was malformed") from None


def exchange(url: str, body: dict[str, Any], scale: int) -> tuple[int, bytes]:
    """Return the status and the body of the response to an HTTP request. Raises `BadResponse`."""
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
        raise BadResponse(type(error).__name__) from None
    return response.status_code, bytes(content)


@cache
def _endpoint(chain: int | str, url: str, purpose: str) -> Endpoint:
    return Endpoint(url)


@cache
def _client() -> httpx2.Client:
    """Return the shared HTTP client. It follows no redirects, so it reaches only the configured URLs."""
    return httpx2.Client(timeout=_TIMEOUT_S, follow_redirects=False)

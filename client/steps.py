"""The retry, pagination and polling logic that the synchronous and the asyncio client share.

Each operation is a generator without I/O that yields `HttpStep` and `Pause` steps. The two clients differ
only in how they send HTTP requests and how they sleep.
"""

import re
import threading
import time
import uuid
from collections.abc import Callable, Generator, Mapping
from dataclasses import dataclass, replace
from hashlib import sha256
from typing import Any

import httpx2

from .derivation import Xpub, check_address, check_descriptors
from .errors import ENDS, ApiError, NotVerified, QuorateError, StillWaiting, Unreachable
from .responses import Address, Descriptors, Explanation, Origin, RequestData, ResponseBody

HOUR_S = 3600.0
_TRIES = 5
_FIRST_PAUSE_S = 0.5
_TOO_MANY_REQUESTS, _SERVER_ERROR, _BAD_REQUEST = 429, 500, 400
# The longest time for which the coordinator is asked to hold a long poll. It is below the usual proxy
# time-outs.
_MAX_LONG_POLL_S = 20
# The first and the longest interval between polls, which matter if the coordinator responds immediately.
_FIRST_POLL_S, _MAX_POLL_S = 0.1, 5.0
_PAGE_SIZE = 50
# For how long a vault's signing group is used without asking again, and for how many external ids it is kept.
_GROUP_MAX_AGE_S, _MAX_REMEMBERED_IDS = 10.0, 10_000


@dataclass(frozen=True)
class HttpStep:
    """A step that sends an HTTP request. The generator receives the response or the transport error.

    `wait_s` is the duration of the long poll (see `request_json`).
    """

    method: str
    path: str
    query: Mapping[str, Any]
    body: Any
    headers: Mapping[str, str]
    wait_s: int = 0


@dataclass(frozen=True)
class Pause:
    """A step that sleeps."""

    seconds: float


type Steps[T] = Generator[HttpStep | Pause, httpx2.Response | httpx2.TransportError | None, T]


def request_json(
    method: str,
    path: str,
    *,
    query: Mapping[str, Any] | None = None,
    body: Any = None,
    once: str = "",
    wait_s: int = 0,
) -> Steps[Any]:
    """Send an API request, retry transient failures with backoff, and return the response's JSON body.

    `once` is the idempotency key. Without it a random key is used, so retries never repeat the effect. The
    coordinator may wait up to `wait_s` seconds for the vault request concerned to finish (long poll). Raises
    `ApiError`, `Unreachable` or `NotVerified`.
    """
    headers = {} if method == "GET" else {"Idempotency-Key": once or uuid.uuid4().hex}
    plain_request = HttpStep(method, path, query or {}, body, headers)
    long_poll = replace(plain_request, headers={**headers, "Prefer": f"wait={wait_s}"}, wait_s=wait_s)
    pause = _FIRST_PAUSE_S
    for tries in range(1, _TRIES + 1):
        # Only the first try is a long poll, because a proxy that cuts it short may be the cause of a failure.
        response = yield long_poll if wait_s and tries == 1 else plain_request
        if isinstance(response, httpx2.Response) and not _is_transient(response):
            break
        if tries < _TRIES:
            yield Pause(max(pause, _retry_after_seconds(response)))
            pause *= 2
    if not isinstance(response, httpx2.Response):
        raise Unreachable(str(response) or type(response).__name__)
    if "BIZ-RESP-SIGNATURE" not in response.headers:
        raise Unreachable(f"a proxy in front of it responded with HTTP {response.status_code}")
    response_body = response.json()
    if response.status_code >= _BAD_REQUEST:
        raise ApiError(response.status_code, response_body)
    return response_body


def path_id(id: str) -> str:
    """Return an id from a response for use in a signed path. Raises `NotVerified` if it is not a plain id.

    An id such as "1/speed_up#" would otherwise turn a cancellation into a signed speed-up.
    """
    if not re.fullmatch(r"[0-9A-Za-z_-]{1,64}", id):
        raise NotVerified(f"{id!r} is not a valid id.", "Tell the coordinator's operator.")
    return id


def _is_transient(response: httpx2.Response) -> bool:
    """Return whether the response is a rate limit or a server error, and so is worth a retry."""
    return response.status_code == _TOO_MANY_REQUESTS or response.status_code >= _SERVER_ERROR


def _retry_after_seconds(response: object) -> float:
    """Return the seconds in the response's Retry-After header, or 0."""
    retry_after = response.headers.get("Retry-After", "") if isinstance(response, httpx2.Response) else ""
    return float(retry_after) if retry_after.isdecimal() else 0.0


def fetch_pages(path: str, query: Mapping[str, Any], limit: int | None = None) -> Steps[list[ResponseBody]]:
    """Fetch all entries of a paginated list, or only the first `limit` entries."""
    entries: list[ResponseBody] = []
    query = {**query, "limit": _PAGE_SIZE if limit is None else min(limit, _PAGE_SIZE)}
    while True:
        page = yield from request_json("GET", path, query=query)
        entries += page["data"]
        if not page["pagination"]["after"] or (limit is not None and len(entries) >= limit):
            return entries[:limit]
        query = {**query, "after": page["pagination"]["after"]}


def poll[T](fetch: Callable[[int], Steps[T]], is_final: Callable[[T], bool], timeout: float) -> Steps[T]:
    """Fetch an object until it is final or `timeout` has passed, and return its last snapshot.

    `fetch` gets the duration of the long poll. Polling continues while the coordinator is unreachable.
    """
    deadline, pause = time.monotonic() + timeout, _FIRST_POLL_S
    while True:
        polled_at = time.monotonic()
        try:
            snapshot = yield from fetch(_long_poll_seconds(deadline - polled_at))
        except Unreachable:
            if time.monotonic() >= deadline:
                raise
        else:
            if is_final(snapshot) or time.monotonic() >= deadline:
                return snapshot
        yield Pause(max(0.0, min(polled_at + pause, deadline) - time.monotonic()))
        pause = min(pause * 1.5, _MAX_POLL_S)


def vault(name: str) -> Steps[ResponseBody]:
    """Fetch a vault by its name or id. Raises `QuorateError` unless exactly one vault has the name."""
    try:
        id = uuid.UUID(name)
    except ValueError:
        pass
    else:
        by_id: ResponseBody = yield from request_json("GET", f"/wallets/mpc/vaults/{id}")
        if by_id["vault_id"] != str(id):
            raise NotVerified(f"The coordinator returned another vault than {id}.", "Tell its operator.")
        return by_id
    query = {"vault_type": ["Org-Controlled", "User-Controlled"]}
    vaults = yield from fetch_pages("/wallets/mpc/vaults", query)
    matches = [entry for entry in vaults if entry["name"] == name]
    if len(matches) != 1:
        raise QuorateError(f"{len(matches) or 'No'} vaults are named {name}.", "Use the vault's id instead.")
    return matches[0]


def address(vault_id: str, chain: str, index: int, type: str, xpub: Xpub = None) -> Steps[Address]:
    """Fetch the vault's address number `index` on `chain`. `xpub` checks EVM and P2WPKH addresses."""
    query = {"chain": chain, "from": index, "count": 1} | ({"type": type} if type else {})
    body = yield from request_json("GET", f"/vaults/{vault_id}/addresses", query=query)
    found = Address(**body["addresses"][0])
    if chain.lower() == "eth":
        check_address(xpub, index, found.address, found.path)
    elif chain.lower().startswith("btc") and type.lower() in ("", "p2wpkh"):
        check_address(xpub, index, found.address, found.path, chain.lower())
    return found


def oldest_signing_group(vault_id: str) -> Steps[str]:
    """Fetch the id of the vault's oldest Signing group that can sign, or "" if there is none."""
    path = f"/wallets/mpc/vaults/{vault_id}/key_share_holder_groups"
    groups = yield from fetch_pages(path, {"key_share_holder_group_type": "SigningGroup"})
    usable = [group for group in groups if group["status"] == "Valid" and not group["retired"]]
    oldest = min(usable, key=lambda group: group["created_timestamp"], default=None)
    return str(oldest["key_share_holder_group_id"]) if oldest else ""


class ExpectedGroups:
    """The group that a vault's payments name if the caller names none, so that no second group pays them.

    An external id keeps its first group. Otherwise the coordinator could fail a call, and report another
    group for the next try.
    """

    def __init__(self, vault: ResponseBody) -> None:
        self._vault, self._read_at = vault, time.monotonic()
        self._by_id: dict[str, str] = {}
        self._lock = threading.Lock()

    def query(self, external_id: str, body: Mapping[str, Any]) -> Steps[dict[str, str]]:
        """Return the query parameters with which `body` is sent."""
        if body.get("target_group_id"):
            return {}
        if time.monotonic() - self._read_at > _GROUP_MAX_AGE_S:
            self._vault = yield from vault(self._vault["vault_id"])
            self._read_at = time.monotonic()
        with self._lock:
            # The vault names no group unless exactly one signs.
            if group := self._by_id.get(external_id) or self._vault.get("signing_group_id"):
                self._by_id[external_id] = group
            if len(self._by_id) > _MAX_REMEMBERED_IDS:
                del self._by_id[next(iter(self._by_id))]
        return {"expected_group_id": group} if group else {}


def descriptors(vault_id: str, chain: str, type: str, xpub: Xpub) -> Steps[Descriptors]:
    """Fetch the vault's Bitcoin output descriptors for one address type."""
    query = {"chain": chain, "type": type, "count": 1}
    body = yield from request_json("GET", f"/vaults/{vault_id}/addresses", query=query)
    check_descriptors(xpub, body["descriptors"], chain.lower(), type.lower() or "p2wpkh")
    return Descriptors(*body["descriptors"])


@dataclass(frozen=True)
class RequestSteps[R: RequestData]:
    """The operations on vault requests. `made` wraps a response body in the client's request class."""

    made: Callable[[ResponseBody], R]

    def _wrap(self, body: ResponseBody, origin: Origin | None) -> R:
        request = self.made(body)
        request.origin = origin or Origin()
        return request

    def _create(self, path: str, body: Mapping[str, Any], **options: Any) -> Steps[R]:
        """Send a POST request, and return the created request together with what this client has signed."""
        response = yield from request_json("POST", path, body=body, **options)
        signed = f"/v2{path}|".encode() + httpx2.Request("POST", path, json=body).content
        return self._wrap(response, Origin(body.get("external_id") or "", sha256(signed).hexdigest()))

    def get(self, id: str, wait_s: int = 0, origin: Origin | None = None) -> Steps[R]:
        """Fetch a request, waiting up to `wait_s` seconds for it to finish."""
        return self._wrap((yield from request_json("GET", f"/requests/{id}", wait_s=wait_s)), origin)

    def make(
        self,
        vault_id: str,
        body: Mapping[str, Any],
        once: str = "",
        wait_s: int = 0,
        groups: ExpectedGroups | None = None,
    ) -> Steps[R]:
        """Create a request in a vault. `once` is the idempotency key, which is also sent as `external_id`."""
        path, once = f"/vaults/{vault_id}/requests", once or uuid.uuid4().hex
        # The request signature does not cover the Idempotency-Key header, so nodes see the key only in the
        # body.
        body_with_id = {"external_id": once, **body}
        query = (yield from groups.query(once, body)) if groups else {}
        return (yield from self._create(path, body_with_id, query=query, once=once, wait_s=wait_s))

    def make_and_wait(
        self,
        vault_id: str,
        body: Mapping[str, Any],
        once: str,
        timeout: float,
        groups: ExpectedGroups | None = None,
    ) -> Steps[R]:
        """Create a request and wait until it has succeeded, in one round trip if rules approve it."""
        deadline = time.monotonic() + timeout
        request = yield from self.make(vault_id, body, once, _long_poll_seconds(timeout), groups)
        if request.state == "Succeeded":
            return request
        return (yield from self.wait(request.id, deadline - time.monotonic(), request.origin))

    def act(self, id: str, act: str, origin: Origin | None = None) -> Steps[R]:
        """Apply the action `act`, which is "cancel" or "retry", to a request."""
        return self._wrap((yield from request_json("POST", f"/requests/{path_id(id)}/{act}")), origin)

    def replace(
        self, id: str, call_off: bool, rise: int | None, external_id: str = "", replaces_hash: str = ""
    ) -> Steps[R]:
        """Create a request that speeds up a stuck payment, or cancels it if `call_off` is set."""
        body = {"call_off": call_off, "rise": rise, "external_id": external_id or None}
        return (
            yield from self._create(
                f"/requests/{path_id(id)}/replace", body | {"replaces_hash": replaces_hash or None}
            )
        )

    def wait(self, id: str, timeout: float, origin: Origin | None = None) -> Steps[R]:
        """Poll until the request has succeeded and return it. Raises `Ended` or `StillWaiting`."""
        request = yield from poll(
            lambda wait_s: self.get(id, wait_s, origin),
            lambda each: each.state in ("Succeeded", *ENDS),
            timeout,
        )
        if request.state == "Succeeded":
            return request
        explanation = yield from explain(id)
        if request.state in ENDS:
            raise ENDS[request.state](request, explanation)
        raise StillWaiting(request, explanation)


def _long_poll_seconds(remaining_s: float) -> int:
    """Return the duration of the next long poll when `remaining_s` seconds are left to wait."""
    return int(max(0, min(remaining_s, _MAX_LONG_POLL_S)))


def explain(id: str) -> Steps[Explanation]:
    """Fetch the explanation of a request's state."""
    body = yield from request_json("GET", f"/requests/{id}/explain")
    return Explanation(body["summary"], body["next"])

"""What both clients do, step by step: they differ only in how they send and how they pause."""

import time
import uuid
from collections.abc import Callable, Generator, Mapping
from dataclasses import dataclass, replace
from typing import Any, Generic, TypeVar

import httpx2

from .answers import Address, Answer, Descriptors, Explanation, RequestData
from .errors import ENDS, ApiError, QuorateError, StillWaiting, Unreachable

T = TypeVar("T")
R = TypeVar("R", bound=RequestData)

HOUR_S = 3600.0
_TRIES = 5
_FIRST_PAUSE_S = 0.5
_TOO_MANY, _SERVER_ERROR, _BAD_REQUEST = 429, 500, 400
_IDEMPOTENCY_MISMATCH = 12009
# How long the site is asked to hold a call back: less than proxies bear.
_HELD_S = 20
# From one look at a request to the next, where the site answers at once.
_FIRST_LOOK_S, _LAST_LOOK_S = 0.1, 5.0
_PAGE = 50


@dataclass(frozen=True)
class Call:
    """To be sent; the answer comes back, or the error that came instead. wait_s: see `ask`."""

    method: str
    path: str
    query: Mapping[str, Any]
    body: Any
    headers: Mapping[str, str]
    wait_s: int = 0


@dataclass(frozen=True)
class Pause:
    seconds: float


Steps = Generator[Call | Pause, httpx2.Response | httpx2.TransportError | None, T]


def ask(
    method: str,
    path: str,
    *,
    query: Mapping[str, Any] | None = None,
    body: Any = None,
    once: str = "",
    wait_s: int = 0,
) -> Steps[Any]:
    """The answer's JSON.

    once: an idempotency key, else the call gets one of its own: however often it is sent, it acts once.
    wait_s: how long the site may wait for the end of the request that the call is about.
    Raises ApiError, Unreachable, NotVerified.
    """
    headers = {} if method == "GET" else {"Idempotency-Key": once or uuid.uuid4().hex}
    call = Call(method, path, query or {}, body, headers)
    held = replace(call, headers={**headers, "Prefer": f"wait={wait_s}"}, wait_s=wait_s)
    pause = _FIRST_PAUSE_S
    for tries in range(1, _TRIES + 1):
        # Once: a proxy may not bear it.
        response = yield held if wait_s and tries == 1 else call
        if isinstance(response, httpx2.Response) and not _passing(response):
            break
        if tries < _TRIES:
            yield Pause(max(pause, _asked_pause(response)))
            pause *= 2
    if not isinstance(response, httpx2.Response):
        raise Unreachable(str(response) or type(response).__name__)
    if "BIZ-RESP-SIGNATURE" not in response.headers:
        raise Unreachable(f"what stands before it answers {response.status_code}")
    answer = response.json()
    if response.status_code >= _BAD_REQUEST:
        raise ApiError(response.status_code, answer)
    return answer


def _passing(response: httpx2.Response) -> bool:
    return response.status_code == _TOO_MANY or response.status_code >= _SERVER_ERROR


def _asked_pause(response: object) -> float:
    """What the site asks for, seconds."""
    wanted = response.headers.get("Retry-After", "") if isinstance(response, httpx2.Response) else ""
    return float(wanted) if wanted.isdecimal() else 0.0


def vault(name: str) -> Steps[Answer]:
    """By its name or id. Raises QuorateError where none or several have the name."""
    try:
        id = uuid.UUID(name)
    except ValueError:
        pass
    else:
        by_id: Answer = yield from ask("GET", f"/wallets/mpc/vaults/{id}")
        return by_id
    found: list[Answer] = []
    query = {"vault_type": ["Org-Controlled", "User-Controlled"], "limit": _PAGE}
    while True:
        page = yield from ask("GET", "/wallets/mpc/vaults", query=query)
        found += [each for each in page["data"] if each["name"] == name]
        if not page["pagination"]["after"]:
            break
        query["after"] = page["pagination"]["after"]
    if len(found) != 1:
        raise QuorateError(f"{len(found) or 'No'} vaults are called {name}.", "Give the vault's id.")
    return found[0]


def address(vault_id: str, chain: str, index: int, type: str) -> Steps[Address]:
    query = {"chain": chain, "from": index, "count": 1} | ({"type": type} if type else {})
    found = yield from ask("GET", f"/vaults/{vault_id}/addresses", query=query)
    return Address(**found["addresses"][0])


def descriptors(vault_id: str, chain: str, type: str) -> Steps[Descriptors]:
    query = {"chain": chain, "type": type, "count": 1}
    found = yield from ask("GET", f"/vaults/{vault_id}/addresses", query=query)
    return Descriptors(*found["descriptors"])


@dataclass(frozen=True)
class Requests(Generic[R]):
    """made: the client's own request, of what the API answered."""

    made: Callable[[Answer], R]

    def get(self, id: str, wait_s: int = 0) -> Steps[R]:
        return self.made((yield from ask("GET", f"/requests/{id}", wait_s=wait_s)))

    def make(self, vault_id: str, body: Mapping[str, Any], once: str = "", wait_s: int = 0) -> Steps[R]:
        path, once = f"/vaults/{vault_id}/requests", once or uuid.uuid4().hex
        # The signature does not cover the header, so nodes see the idempotency key only in the body.
        named = {"external_id": once, **body}
        try:
            return self.made((yield from ask("POST", path, body=named, once=once, wait_s=wait_s)))
        except ApiError as error:
            if error.code != _IDEMPOTENCY_MISMATCH:
                raise
        # Release 0.2.0 of this client may have sent the same request with this key, without `external_id`.
        return self.made((yield from ask("POST", path, body=body, once=once, wait_s=wait_s)))

    def make_and_wait(self, vault_id: str, body: Mapping[str, Any], once: str, timeout: float) -> Steps[R]:
        """`make` and `wait`: in one call, where no person has to decide."""
        end = time.monotonic() + timeout
        request = yield from self.make(vault_id, body, once, _held(timeout))
        if request.state == "Succeeded":
            return request
        return (yield from self.wait(request.id, end - time.monotonic()))

    def act(self, id: str, act: str) -> Steps[R]:
        """cancel or retry."""
        return self.made((yield from ask("POST", f"/requests/{id}/{act}")))

    def replace(self, id: str, call_off: bool, rise: int | None, external_id: str = "") -> Steps[R]:
        body = {"call_off": call_off, "rise": rise, "external_id": external_id or None}
        return self.made((yield from ask("POST", f"/requests/{id}/replace", body=body)))

    def wait(self, id: str, timeout: float) -> Steps[R]:
        """The request, once it has succeeded. Raises Ended or StillWaiting.

        A site that is away for a while is waited for, too.
        """
        end, pause = time.monotonic() + timeout, _FIRST_LOOK_S
        while True:
            asked = time.monotonic()
            try:
                request = yield from self.get(id, _held(end - asked))
            except Unreachable:
                if time.monotonic() >= end:
                    raise
            else:
                if request.state == "Succeeded":
                    return request
                if request.state in ENDS:
                    raise ENDS[request.state](request, (yield from explain(id)))
                if time.monotonic() >= end:
                    raise StillWaiting(request, (yield from explain(id)))
            yield Pause(max(0.0, min(asked + pause, end) - time.monotonic()))
            pause = min(pause * 1.5, _LAST_LOOK_S)


def _held(left: float) -> int:
    return int(max(0, min(left, _HELD_S)))


def explain(id: str) -> Steps[Explanation]:
    told = yield from ask("GET", f"/requests/{id}/explain")
    return Explanation(told["summary"], told["next"])

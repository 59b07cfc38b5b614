"""Outbound HTTP to the coordinator: signed calls, keep-alive, TLS except to loopback. Bodies are never
logged."""

import secrets
import time
from collections.abc import Callable, Iterator, Sequence
from functools import lru_cache
from http import HTTPStatus
from ipaddress import ip_address
from typing import Protocol, TypeVar
from urllib.parse import urlsplit

import urllib3

from signers import __version__
from signers.coordinator.answers import (
    Answer,
    Beginning,
    DecreeDocuments,
    Enrolment,
    News,
    Peer,
    PolicyNews,
    read_introductions,
    read_lacking,
)
from signers.coordinator.connections import Connections
from signers.errors import NodeError
from wire.canonical import CanonicalError, Json, canonical_bytes, parse_json
from wire.fields import WireError
from wire.freeze import Freeze
from wire.identity import HolderCard
from wire.introduction import Introduction
from wire.node_request import sign_request
from wire.policy_statement import PolicyStatement

T = TypeVar("T")

ENROL_PATH, PEERS_PATH, SYNC_PATH = "/node/v1/enrol", "/node/v1/peers", "/node/v1/sync"
HISTORY_PATH, FREEZE_PATH, ANCHOR_PATH = "/node/v1/history", "/node/v1/freeze", "/node/v1/anchor"
INTRODUCTIONS_PATH, POLICIES_PATH = "/node/v1/introductions", "/node/v1/policies"
ITEMS_PATH, STREAM_PATH = "/node/v1/items", "/node/v1/stream"
# A round in which 14 others send what 64 ECDSA signatures take; a longer answer is dropped unread (N06).
MAX_ANSWER_BYTES = 52 << 20
_READ_MARGIN_S = 20.0
# The coordinator gives a sign of life every 15 s.
_SILENCE_S = 40.0


class TransportError(NodeError):
    """The call did not get a usable answer; try again later.

    status: of HTTP, or 0; reason: the server's own error code, or ""; sent: whether the call may have
    arrived.
    """

    def __init__(
        self, code: str, message: str, status: int = 0, reason: str = "", *, sent: bool = True
    ) -> None:
        super().__init__(code, message)
        self.status, self.reason, self.sent = status, reason, sent

    @property
    def refused(self) -> bool:
        """Whether the other side has certainly not done what it was asked for."""
        return not self.sent or 0 < self.status < 500


class Transport(Protocol):
    """How a node reaches its coordinator."""

    def sync(self, body: dict[str, Json], wait_ms: int) -> Answer:
        """One exchange; waits up to `wait_ms` for news. Raises TransportError."""

    def hand_in(self, items: dict[str, Json]) -> Answer:
        """Say this alone, and wait for nothing. Raises TransportError."""

    def history(self, digests: Sequence[str], requests: Sequence[DecreeDocuments]) -> tuple[str, ...]:
        """Hand in past requests; which of `digests` the coordinator lacks then. Raises TransportError."""

    def introduce(self, words: Sequence[Introduction], digests: Sequence[str]) -> tuple[Introduction, ...]:
        """Hand in own words; what others say for the requests `digests`. Raises TransportError."""

    def policies(self, statement: PolicyStatement) -> PolicyNews:
        """Send this node's policy statement, and return the news of its vault. Raises TransportError."""


class JsonClient:
    """POSTs JSON to one address over HTTPS, or over HTTP to this machine only.

    connections: how many threads may call at the same time.
    """

    def __init__(self, url: str, connections: int = 1) -> None:
        parts = urlsplit(check_url(url))
        self._origin = f"{parts.scheme}://{parts.netloc}"
        self._prefix = parts.path.rstrip("/")
        self._connections = Connections(self._origin, connections)

    def path(self, path: str) -> str:
        """The path as the server sees it."""
        return self._prefix + path

    def post(
        self,
        path: str,
        content: bytes,
        headers: dict[str, str],
        wait_s: float = 0,
        *,
        may_be_empty: bool = False,
        repeatable: bool = True,
    ) -> Json:
        """The answer to `content`, which the server may take `wait_s` to give. Raises TransportError.

        may_be_empty: an answer without a body (204) is an empty object. repeatable: false for a request
        that must not arrive twice; all others are idempotent, since nodes retry them after any failure.
        """
        try:
            status, parts = self._sent(path, content, headers, wait_s + _READ_MARGIN_S, repeatable)
            data = _read(parts)
        except (urllib3.exceptions.HTTPError, OSError) as error:
            raise self._unreachable(error) from None
        return {} if may_be_empty and status == HTTPStatus.NO_CONTENT else _parse(status, data)

    def lines(self, path: str, content: bytes, headers: dict[str, str]) -> Iterator[bytes]:
        """The lines of an answer that goes on, as they come. Raises TransportError, also after a silence."""
        try:
            status, parts = self._sent(path, content, headers, _SILENCE_S, repeatable=True)
            if status != 200:
                _parse(status, _read(parts))
            begun = bytearray()
            for data in parts:
                begun += data
                if b"\n" in data:
                    *whole, rest = begun.split(b"\n")
                    begun = bytearray(rest)
                    yield from map(bytes, whole)
                if len(begun) > MAX_ANSWER_BYTES:
                    raise TransportError(
                        "answer_too_large", f"a line is larger than {MAX_ANSWER_BYTES} bytes"
                    )
        except (urllib3.exceptions.HTTPError, OSError) as error:
            raise self._unreachable(error) from None

    def _sent(
        self, path: str, content: bytes, headers: dict[str, str], silence_s: float, repeatable: bool
    ) -> tuple[int, Iterator[bytes]]:
        said = {**headers, "Content-Type": "application/json"}
        return self._connections.post(self.path(path), content, said, silence_s, repeatable=repeatable)

    def _unreachable(self, error: Exception) -> TransportError:
        unsent, why = unsent_because(error)
        return TransportError("unreachable", f"{self._origin} does not answer: {why}", sent=not unsent)


class HttpTransport:
    """The node API: every call is signed by the node. connections: see JsonClient."""

    def __init__(self, url: str, node_id: str, sign: Callable[[bytes], bytes], connections: int = 1) -> None:
        self._client = JsonClient(url, connections)
        self._url = url
        self._node_id = node_id
        self._sign = sign

    def another(self) -> "HttpTransport":
        """The same with connections of its own, for another thread."""
        return HttpTransport(self._url, self._node_id, self._sign)

    def sync(self, body: dict[str, Json], wait_ms: int) -> Answer:
        return read_answer(
            self.call(SYNC_PATH, {**body, "wait_ms": wait_ms}, wait_ms / 1000), Answer.from_json
        )

    def hand_in(self, items: dict[str, Json]) -> Answer:
        answer = self._client.post(ITEMS_PATH, *self._signed(ITEMS_PATH, items), may_be_empty=True)
        return read_answer(answer, News.from_json)

    def listen(self) -> Iterator[bytes]:
        """What the coordinator says from now on, in lines. Raises TransportError."""
        yield from self._client.lines(STREAM_PATH, *self._signed(STREAM_PATH, {}))

    def history(self, digests: Sequence[str], requests: Sequence[DecreeDocuments]) -> tuple[str, ...]:
        body: dict[str, Json] = {"digests": list(digests), "requests": [each.to_json() for each in requests]}
        return read_answer(self.call(HISTORY_PATH, body, 0), read_lacking)

    def introduce(self, words: Sequence[Introduction], digests: Sequence[str]) -> tuple[Introduction, ...]:
        body: dict[str, Json] = {
            "introductions": [each.to_json() for each in words],
            "digests": list(digests),
        }
        return read_answer(self.call(INTRODUCTIONS_PATH, body, 0), read_introductions)

    def policies(self, statement: PolicyStatement) -> PolicyNews:
        return read_answer(
            self.call(POLICIES_PATH, {"statement": statement.to_json()}, 0), PolicyNews.from_json
        )

    def beginning(self, vault_id: str) -> Beginning:
        """How a vault began, as the coordinator says. Raises TransportError."""
        return read_answer(self.call(ANCHOR_PATH, {"vault_id": vault_id}, 0), Beginning.from_json)

    def freeze(self, freeze: Freeze) -> None:
        """Have the coordinator tell everybody. Raises TransportError."""
        self.call(FREEZE_PATH, {"freeze": freeze.to_json()}, 0)

    def enrol(self, code: str, card: HolderCard) -> Enrolment:
        """Give the coordinator this node's card, against a one-time code. Raises TransportError."""
        body: dict[str, Json] = {"code": code, "holder_card": card.to_json(), "software": __version__}
        answer = self._client.post(ENROL_PATH, *self._signed(ENROL_PATH, body), repeatable=False)
        return read_answer(answer, Enrolment.parse)

    def peers(self) -> list[Peer]:
        """Whom this node may be in a group with, as the coordinator says. Raises TransportError."""
        return read_answer(self.call(PEERS_PATH, {}, 0), Peer.read_all)

    def call(self, path: str, body: dict[str, Json], wait_s: float) -> Json:
        """The answer to a signed call. Raises TransportError."""
        return self._client.post(path, *self._signed(path, body), wait_s)

    def _signed(self, path: str, body: dict[str, Json]) -> tuple[bytes, dict[str, str]]:
        """The content of a call, and its headers."""
        content = canonical_bytes(body)
        return content, sign_request(
            self._sign,
            node_id=self._node_id,
            method="POST",
            path=self._client.path(path),
            time=time.time_ns() // 1_000_000,
            body=content,
        )


class BackOff:
    """Pauses between failed calls: the first retry at once, then doubling with jitter up to 30 s."""

    def __init__(self) -> None:
        self._failures = 0

    def succeeded(self) -> None:
        self._failures = 0

    def next_pause(self) -> float:
        """Seconds to wait after another failure."""
        self._failures += 1
        if self._failures == 1:
            # One failure means little: a web process of several may have been restarted.
            return 0.05
        longest = min(30.0, 0.25 * 2.0 ** min(self._failures, 10))
        # Jitter, so that nodes do not come back all at once.
        return longest * (0.5 + secrets.randbelow(1000) / 2000)


def check_url(url: str) -> str:
    """The coordinator's address, usable. Raises NodeError bad_url or tls_required."""
    try:
        parts = urlsplit(url)
        _ = parts.port
    except ValueError:
        raise NodeError("bad_url", "this is no address") from None
    if (
        parts.scheme not in ("http", "https")
        or not parts.hostname
        or parts.query
        or parts.fragment
        or parts.username
    ):
        raise NodeError("bad_url", "the coordinator's address is like https://quorate.example.com")
    if parts.scheme == "http" and not is_loopback(url):
        raise NodeError("tls_required", "HTTP without TLS goes to this machine only: use https://")
    return url.rstrip("/")


def unsent_because(error: Exception) -> tuple[bool, str]:
    """Whether no connection was made at all, and why not."""
    match error:
        case urllib3.exceptions.NameResolutionError():
            return True, "there is no such host"
        case urllib3.exceptions.NewConnectionError():
            return True, "nothing accepts connections there"
        case urllib3.exceptions.ConnectTimeoutError():
            return True, "no connection in time"
        case urllib3.exceptions.SSLError():
            return True, f"no trusted TLS connection: {error}"
        case urllib3.exceptions.ReadTimeoutError() | TimeoutError():
            return False, "no answer in time"
        case _:
            return False, f"the connection broke: {error}"


def _read(parts: Iterator[bytes]) -> bytes:
    data = bytearray()
    for part in parts:
        data += part
        if len(data) > MAX_ANSWER_BYTES:
            raise TransportError("answer_too_large", f"the answer is larger than {MAX_ANSWER_BYTES} bytes")
    return bytes(data)


def _parse(status: int, data: bytes) -> Json:
    try:
        value = parse_json(data, max_bytes=MAX_ANSWER_BYTES)
    except CanonicalError:
        raise TransportError(
            "bad_answer", f"status {status}, and no JSON: is this the site's address?", status
        ) from None
    if status == 200:
        return value
    message = value.get("error_message") if isinstance(value, dict) else None
    code = value.get("error_code") if isinstance(value, dict) else None
    text = f"status {status}, {code}: {str(message)[:300]}"
    raise TransportError("refused_by_coordinator", text, status, str(code)[:64])


def read_answer(value: Json, read: Callable[[Json], T]) -> T:
    """What `read` makes of an answer. Raises TransportError bad_answer where it is none."""
    try:
        return read(value)
    except WireError as error:
        raise TransportError("bad_answer", str(error)) from None


@lru_cache(maxsize=8)
def is_loopback(url: str) -> bool:
    """Whether the address can only be this machine."""
    host = urlsplit(url).hostname or ""
    if host == "localhost":
        return True
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return False

"""The node's HTTP client for the coordinator: signed requests, keep-alive, and TLS except to loopback.

Request and response bodies are never logged.
"""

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
from signers.coordinator.connection_pool import Connections
from signers.coordinator.responses import (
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
from signers.errors import NodeError
from wire.canonical_json import CanonicalError, Json, canonical_bytes, parse_json
from wire.fields import WireError
from wire.freeze import Freeze
from wire.holder_card import HolderCard
from wire.introduction import Introduction
from wire.node_request_signature import sign_request
from wire.policy_statement import PolicyStatement

T = TypeVar("T")

ENROL_PATH, PEERS_PATH, SYNC_PATH = "/node/v1/enrol", "/node/v1/peers", "/node/v1/sync"
HISTORY_PATH, FREEZE_PATH, ANCHOR_PATH = "/node/v1/history", "/node/v1/freeze", "/node/v1/anchor"
INTRODUCTIONS_PATH, POLICIES_PATH = "/node/v1/introductions", "/node/v1/policies"
ITEMS_PATH, STREAM_PATH = "/node/v1/items", "/node/v1/stream"
# This is enough for a round in which 14 other signers send the messages for 64 ECDSA signatures. A longer
# response is dropped without being parsed (N06).
MAX_ANSWER_BYTES = 52 << 20
_READ_MARGIN_S = 20.0
# The coordinator sends a heartbeat on the stream every 15 seconds.
_SILENCE_S = 40.0


class TransportError(NodeError):
    """A request that got no usable response. It can be retried later.

    `status` is the HTTP status or 0, and `reason` is the server's error code or "". `sent` says whether the
    request may have reached the server.
    """

    def __init__(
        self, code: str, message: str, status: int = 0, reason: str = "", *, sent: bool = True
    ) -> None:
        super().__init__(code, message)
        self.status, self.reason, self.sent = status, reason, sent

    @property
    def refused(self) -> bool:
        """Return whether the server has certainly not acted: the request was not sent, or its status is below
        500.
        """
        return not self.sent or 0 < self.status < 500


class Transport(Protocol):
    """The interface through which a node reaches its coordinator."""

    def sync(self, body: dict[str, Json], wait_ms: int) -> Answer:
        """Send a sync request, and long-poll for up to `wait_ms` for updates. Raises TransportError."""

    def hand_in(self, items: dict[str, Json]) -> Answer:
        """Submit decisions and protocol messages without waiting for updates. Raises TransportError."""

    def history(self, digests: Sequence[str], requests: Sequence[DecreeDocuments]) -> tuple[str, ...]:
        """Upload past requests, and return those of `digests` that the coordinator still lacks. Raises
        TransportError.
        """

    def introduce(
        self, introductions: Sequence[Introduction], digests: Sequence[str]
    ) -> tuple[Introduction, ...]:
        """Submit this node's introductions, and return those of others for the requests `digests`.

        Raises TransportError.
        """

    def policies(self, statement: PolicyStatement) -> PolicyNews:
        """Send this node's policy statement, and return the updates for its vault. Raises TransportError."""


class JsonClient:
    """A client that POSTs JSON to one base URL, over HTTPS or, to loopback only, over HTTP.

    `connections` is the number of idle connections to keep, which should be the number of threads that use
    the client.
    """

    def __init__(self, url: str, connections: int = 1) -> None:
        parts = urlsplit(check_url(url))
        self._origin = f"{parts.scheme}://{parts.netloc}"
        self._prefix = parts.path.rstrip("/")
        self._connections = Connections(self._origin, connections)

    def path(self, path: str) -> str:
        """Return the full path that the server sees, including the prefix of the base URL."""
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
        """POST `content`, and return the parsed JSON response. The server may hold the request for `wait_s`
        seconds.

        With `may_be_empty`, a response without a body (204) gives an empty object. `repeatable` is false for
        a request that must not arrive twice; all others are idempotent, because nodes retry them after any
        failure. Raises TransportError.
        """
        try:
            status, parts = self._sent(path, content, headers, wait_s + _READ_MARGIN_S, repeatable)
            data = _read(parts)
        except (urllib3.exceptions.HTTPError, OSError) as error:
            raise self._unreachable(error) from None
        return {} if may_be_empty and status == HTTPStatus.NO_CONTENT else _parse(status, data)

    def lines(self, path: str, content: bytes, headers: dict[str, str]) -> Iterator[bytes]:
        """POST `content`, and yield the lines of the streaming response as they arrive.

        Raises TransportError, also if the server sends nothing for too long.
        """
        try:
            status, parts = self._sent(path, content, headers, _SILENCE_S, repeatable=True)
            if status != 200:
                _parse(status, _read(parts))
            buffer = bytearray()
            for data in parts:
                buffer += data
                if b"\n" in data:
                    *complete_lines, rest = buffer.split(b"\n")
                    buffer = bytearray(rest)
                    yield from map(bytes, complete_lines)
                if len(buffer) > MAX_ANSWER_BYTES:
                    raise TransportError(
                        "answer_too_large", f"a line is larger than {MAX_ANSWER_BYTES} bytes"
                    )
        except (urllib3.exceptions.HTTPError, OSError) as error:
            raise self._unreachable(error) from None

    def _sent(
        self, path: str, content: bytes, headers: dict[str, str], silence_s: float, repeatable: bool
    ) -> tuple[int, Iterator[bytes]]:
        all_headers = {**headers, "Content-Type": "application/json"}
        return self._connections.post(self.path(path), content, all_headers, silence_s, repeatable=repeatable)

    def _unreachable(self, error: Exception) -> TransportError:
        unsent, why = unsent_because(error)
        return TransportError("unreachable", f"{self._origin} does not answer: {why}", sent=not unsent)


class HttpTransport:
    """The client of the coordinator's node API. It signs every request with the node's identity key.

    `connections` is passed on to `JsonClient`.
    """

    def __init__(self, url: str, node_id: str, sign: Callable[[bytes], bytes], connections: int = 1) -> None:
        self._client = JsonClient(url, connections)
        self._url = url
        self._node_id = node_id
        self._sign = sign

    def another(self) -> "HttpTransport":
        """Return a copy of this transport with its own connections, for use in another thread."""
        return HttpTransport(self._url, self._node_id, self._sign)

    def sync(self, body: dict[str, Json], wait_ms: int) -> Answer:
        return read_answer(
            self.call(SYNC_PATH, {**body, "wait_ms": wait_ms}, wait_ms / 1000), Answer.from_json
        )

    def hand_in(self, items: dict[str, Json]) -> Answer:
        response = self._client.post(ITEMS_PATH, *self._signed(ITEMS_PATH, items), may_be_empty=True)
        return read_answer(response, News.from_json)

    def listen(self) -> Iterator[bytes]:
        """Open the event stream, and yield its lines as they arrive. Raises TransportError."""
        yield from self._client.lines(STREAM_PATH, *self._signed(STREAM_PATH, {}))

    def history(self, digests: Sequence[str], requests: Sequence[DecreeDocuments]) -> tuple[str, ...]:
        body: dict[str, Json] = {"digests": list(digests), "requests": [each.to_json() for each in requests]}
        return read_answer(self.call(HISTORY_PATH, body, 0), read_lacking)

    def introduce(
        self, introductions: Sequence[Introduction], digests: Sequence[str]
    ) -> tuple[Introduction, ...]:
        body: dict[str, Json] = {
            "introductions": [each.to_json() for each in introductions],
            "digests": list(digests),
        }
        return read_answer(self.call(INTRODUCTIONS_PATH, body, 0), read_introductions)

    def policies(self, statement: PolicyStatement) -> PolicyNews:
        return read_answer(
            self.call(POLICIES_PATH, {"statement": statement.to_json()}, 0), PolicyNews.from_json
        )

    def beginning(self, vault_id: str) -> Beginning:
        """Fetch the unverified intent and certificate that created a vault's key. Raises TransportError."""
        return read_answer(self.call(ANCHOR_PATH, {"vault_id": vault_id}, 0), Beginning.from_json)

    def freeze(self, freeze: Freeze) -> None:
        """Submit a freeze for the coordinator to pass on to all other nodes. Raises TransportError."""
        self.call(FREEZE_PATH, {"freeze": freeze.to_json()}, 0)

    def enrol(self, code: str, card: HolderCard) -> Enrolment:
        """Enrol this node by sending its card and a one-time enrolment code. Raises TransportError."""
        body: dict[str, Json] = {"code": code, "holder_card": card.to_json(), "software": __version__}
        response = self._client.post(ENROL_PATH, *self._signed(ENROL_PATH, body), repeatable=False)
        return read_answer(response, Enrolment.parse)

    def peers(self) -> list[Peer]:
        """Fetch the coordinator's list of the nodes that may share a group with this node. Raises
        TransportError.
        """
        return read_answer(self.call(PEERS_PATH, {}, 0), Peer.read_all)

    def call(self, path: str, body: dict[str, Json], wait_s: float) -> Json:
        """Send a signed request, and return the parsed JSON response. Raises TransportError."""
        return self._client.post(path, *self._signed(path, body), wait_s)

    def _signed(self, path: str, body: dict[str, Json]) -> tuple[bytes, dict[str, str]]:
        """Return the encoded body of a request and the headers with its signature."""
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
    """Exponential backoff for failed requests: the first retry is almost immediate, then pauses double up to
    30 s.
    """

    def __init__(self) -> None:
        self._failures = 0

    def succeeded(self) -> None:
        """Reset the backoff after a request has succeeded."""
        self._failures = 0

    def next_pause(self) -> float:
        """Count another failure, and return the seconds to wait before the retry."""
        self._failures += 1
        if self._failures == 1:
            # A single failure means little: one of several web processes may have been restarted.
            return 0.05
        longest = min(30.0, 0.25 * 2.0 ** min(self._failures, 10))
        # The jitter keeps all nodes from retrying at the same moment.
        return longest * (0.5 + secrets.randbelow(1000) / 2000)


def check_url(url: str) -> str:
    """Validate the coordinator's URL, and return it without a trailing slash. Raises NodeError: bad_url,
    tls_required.
    """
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
    """Return whether a network error proves that the request was never sent, and its description."""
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
    """Join the chunks of a response body. Raises TransportError if the body is too large."""
    data = bytearray()
    for part in parts:
        data += part
        if len(data) > MAX_ANSWER_BYTES:
            raise TransportError("answer_too_large", f"the answer is larger than {MAX_ANSWER_BYTES} bytes")
    return bytes(data)


def _parse(status: int, data: bytes) -> Json:
    """Return the JSON of a response with status 200. Raises TransportError for any other response."""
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
    """Convert the JSON of a response with the parser `read`. Raises TransportError bad_answer if it is
    invalid.
    """
    try:
        return read(value)
    except WireError as error:
        raise TransportError("bad_answer", str(error)) from None


@lru_cache(maxsize=8)
def is_loopback(url: str) -> bool:
    """Return whether the URL's host is `localhost` or a loopback address."""
    host = urlsplit(url).hostname or ""
    if host == "localhost":
        return True
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return False

"""The node's HTTP client for the coordinator: signed requests, keep-alive, and TLS except to loopback.

Request and response bodies are never logged.
"""

import ssl
import time
from collections.abc import Callable, Hashable, Iterator, Sequence
from contextvars import ContextVar
from http import HTTPStatus
from typing import Any, Protocol
from urllib.parse import urlsplit

import urllib3

from signers import __version__
from signers.coordinator.connection_pool import HttpConnectionPool
from signers.coordinator.responses import (
    EnrolmentResponse,
    HistoryDocuments,
    ListedPeer,
    NodeSyncResponse,
    PolicySyncResponse,
    StreamEvent,
    VaultOrigin,
    parse_attachment,
    parse_entries,
    parse_fingerprints,
    parse_introductions,
    parse_missing_digests,
    parse_not_frozen,
    parse_pairing_messages,
    parse_proposals,
    parse_vault_names,
)
from signers.errors import NodeError
from signers.outbound_http import is_loopback
from wire.ceremonies.share_set_statement import SignedSetStatement
from wire.codec.canonical_json import CanonicalError, Json, canonical_bytes, parse_json
from wire.codec.fields import WireError
from wire.holders.holder_card import HolderCard
from wire.holders.introduction import SignedIntroduction
from wire.holders.pairing import PairingMessage, PairingProposal
from wire.node_api.node_request_signature import sign_request
from wire.node_api.setup_report import SetupReport
from wire.policy.policy_statement import SignedPolicyStatement
from wire.votes.freeze import SignedFreeze
from wire.votes.not_frozen import NotFrozen

ENROL_PATH, PEERS_PATH, SYNC_PATH = "/node/v1/enrol", "/node/v1/peers", "/node/v1/sync"
HISTORY_PATH, FREEZE_PATH, ANCHOR_PATH = "/node/v1/history", "/node/v1/freeze", "/node/v1/anchor"
INTRODUCTIONS_PATH, POLICIES_PATH = "/node/v1/introductions", "/node/v1/policies"
ITEMS_PATH, STREAM_PATH, SETUP_PATH = "/node/v1/items", "/node/v1/stream", "/node/v1/setup"
ATTACHMENT_PATH, PROPOSALS_PATH, PAIR_PATH = "/node/v1/attachment", "/node/v1/proposals", "/node/v1/pair"
PASSKEYS_PATH, NOT_FROZEN_PATH, ENTRIES_PATH = "/node/v1/passkeys", "/node/v1/not-frozen", "/node/v1/entries"
SIGNED_PATH, VAULT_NAMES_PATH = "/node/v1/signed", "/node/v1/vault-names"
# This is enough for a round in which 14 other signers send the messages for 64 ECDSA signatures. A longer
# response is dropped without being parsed.
MAX_RESPONSE_BYTES = 52 << 20
_READ_MARGIN_S = 20.0
# The coordinator sends a heartbeat on the stream every 15 seconds.
_STREAM_TIMEOUT_S = 40.0
# These are the total deadlines of a request, without its long poll, and of a stream.
_CALL_DEADLINE_S, _STREAM_DEADLINE_S = 30.0, 3600.0
# The thread of the node's page sets this, because it must never wait (`signers/web/background_calls.py`).
CALL_RUNNER: ContextVar[Callable[[str, Hashable, Callable[[], Any]], Any]] = ContextVar("call_runner")


def call_outside[T](name: str, arguments: Hashable, call: Callable[[], T]) -> T:
    """Return the result of a `call` that waits for another machine. Raises TransportError."""
    runner = CALL_RUNNER.get(None)
    result: T = runner(name, arguments, call) if runner else call()
    return result


class TransportError(NodeError):
    """A request that got no usable response. It can be retried later.

    `status` is the HTTP status or 0, and `reason` is the server's error code or "". `sent` says whether the
    request may have reached the server.
    """

    exit_status = 3

    def __init__(
        self, code: str, message: str, status: int = 0, reason: str = "", *, sent: bool = True
    ) -> None:
        super().__init__(code, message)
        self.status, self.reason, self.sent = status, reason, sent

    @property
    def certainly_not_done(self) -> bool:
        """Return whether the server has certainly not acted: the request was not sent, or its status is below
        500.
        """
        return not self.sent or 0 < self.status < 500


class CoordinatorTransport(Protocol):
    """The interface through which a node reaches its coordinator."""

    def sync(self, body: dict[str, Json], wait_ms: int) -> NodeSyncResponse:
        """Send a sync request, and long-poll for up to `wait_ms` for updates. Raises TransportError."""

    def submit(self, items: dict[str, Json]) -> NodeSyncResponse:
        """Submit decisions and protocol messages without waiting for updates. Raises TransportError."""

    def history(self, digests: Sequence[str], requests: Sequence[HistoryDocuments]) -> tuple[str, ...]:
        """Upload past requests, and return those of `digests` that the coordinator still lacks. Raises
        TransportError.
        """

    def introduce(
        self, introductions: Sequence[SignedIntroduction], digests: Sequence[str]
    ) -> tuple[SignedIntroduction, ...]:
        """Submit this node's introductions, and return those of others for the requests `digests`.

        Raises TransportError.
        """

    def policies(
        self, statement: SignedPolicyStatement, *saved: SignedSetStatement, history_page: int = 0
    ) -> PolicySyncResponse:
        """Send this node's policy statement, and return the updates for its vault. Raises TransportError."""

    def fetch_entries(self, vault_id: str, digests: Sequence[str]) -> list[HistoryDocuments]:
        """Fetch the unverified completed requests with these digests. Raises TransportError."""

    def report_setup(self, report: SetupReport) -> None:
        """Send this node's setup state, for its holder's checklist. Raises TransportError."""

    def fetch_attachment(self, vault_id: str, hash: bytes) -> str:
        """Fetch the unverified text of a policy attachment. Raises TransportError."""

    def fetch_vault_origin(self, vault_id: str) -> VaultOrigin:
        """Fetch the unverified intent and certificate that created a vault's key. Raises TransportError."""

    def account_passkeys(self) -> tuple[bytes, ...]:
        """Fetch the fingerprints of the passkeys in the holder's account. Raises TransportError."""

    def vault_names(self) -> dict[str, str]:
        """Fetch the unverified names of this node's vaults, by vault id. Raises TransportError."""

    def pairing_proposals(self) -> list[PairingProposal]:
        """Fetch the unverified groups that this node can pair. Raises TransportError."""

    def pair(self, proposal_hash: bytes, message: PairingMessage) -> list[PairingMessage]:
        """Send this node's pairing message, and return the messages of all people. Raises TransportError."""

    def not_frozen(self, messages: Sequence[NotFrozen]) -> list[NotFrozen]:
        """Send "not frozen" questions and answers, and return those for this node. Raises TransportError."""

    def report_signed(self, body: dict[str, Json]) -> tuple[str, ...]:
        """Report signed requests, and return those that the coordinator lacks. Raises TransportError."""


class JsonClient:
    """A client that POSTs JSON to one base URL, over HTTPS or, to loopback only, over HTTP.

    `connections` is the number of idle connections to keep, which should be the number of threads that use
    the client. Raises NodeError: bad_url, tls_required, bad_proxy.
    """

    def __init__(self, url: str, connections: int = 1) -> None:
        parts = urlsplit(check_url(url))
        self._origin = f"{parts.scheme}://{parts.netloc}"
        self._prefix = parts.path.rstrip("/")
        self._connections = HttpConnectionPool(self._origin, connections)

    def disconnect(self) -> None:
        self._connections.disconnect()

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
            status, parts = self._send(
                path, content, headers, wait_s + _READ_MARGIN_S, wait_s + _CALL_DEADLINE_S, repeatable
            )
            data = _read_limited(parts)
        except (urllib3.exceptions.HTTPError, OSError) as error:
            raise self._unreachable(error) from None
        return {} if may_be_empty and status == HTTPStatus.NO_CONTENT else _parse_json_response(status, data)

    def stream_lines(self, path: str, content: bytes, headers: dict[str, str]) -> Iterator[bytes]:
        """POST `content`, and yield the lines of the streaming response as they arrive.

        Raises TransportError, also if the server sends nothing for too long.
        """
        try:
            status, parts = self._send(
                path, content, headers, _STREAM_TIMEOUT_S, _STREAM_DEADLINE_S, repeatable=True
            )
            if status != 200:
                _parse_json_response(status, _read_limited(parts))
            buffer = bytearray()
            for data in parts:
                buffer += data
                if b"\n" in data:
                    *complete_lines, rest = buffer.split(b"\n")
                    buffer = bytearray(rest)
                    yield from map(bytes, complete_lines)
                if len(buffer) > MAX_RESPONSE_BYTES:
                    raise TransportError(
                        "answer_too_large",
                        f"an event from the coordinator is larger than {MAX_RESPONSE_BYTES} bytes",
                    )
        except (urllib3.exceptions.HTTPError, OSError) as error:
            raise self._unreachable(error) from None

    def _send(
        self,
        path: str,
        content: bytes,
        headers: dict[str, str],
        timeout_s: float,
        total_s: float,
        repeatable: bool,
    ) -> tuple[int, Iterator[bytes]]:
        all_headers = {**headers, "Content-Type": "application/json"}
        return self._connections.post(
            self.path(path), content, all_headers, timeout_s, total_s, repeatable=repeatable
        )

    def _unreachable(self, error: Exception) -> TransportError:
        unsent, reason = classify_network_error(error)
        return TransportError("unreachable", f"cannot reach {self._origin}: {reason}", sent=not unsent)


class HttpTransport:
    """The client of the coordinator's node API. It signs every request with the node's identity key.

    `connections` is passed on to `JsonClient`.
    """

    def __init__(self, url: str, node_id: str, sign: Callable[[bytes], bytes], connections: int = 1) -> None:
        self._client = JsonClient(url, connections)
        self._url = url
        self._node_id = node_id
        self._sign = sign

    def clone(self) -> HttpTransport:
        """Return a copy of this transport with its own connections, for use in another thread."""
        return HttpTransport(self._url, self._node_id, self._sign)

    def disconnect(self) -> None:
        """Break this transport's connections. The next request opens a new connection."""
        self._client.disconnect()

    def sync(self, body: dict[str, Json], wait_ms: int) -> NodeSyncResponse:
        return parse_response(
            self.call(SYNC_PATH, {**body, "wait_ms": wait_ms}, wait_ms / 1000), NodeSyncResponse.from_json
        )

    def submit(self, items: dict[str, Json]) -> NodeSyncResponse:
        response = self._client.post(ITEMS_PATH, *self._sign_request(ITEMS_PATH, items), may_be_empty=True)
        return parse_response(response, StreamEvent.from_json)

    def listen(self) -> Iterator[bytes]:
        """Open the event stream, and yield its lines as they arrive. Raises TransportError."""
        yield from self._client.stream_lines(STREAM_PATH, *self._sign_request(STREAM_PATH, {}))

    def history(self, digests: Sequence[str], requests: Sequence[HistoryDocuments]) -> tuple[str, ...]:
        body: dict[str, Json] = {
            "digests": list(digests),
            "requests": [documents.to_json() for documents in requests],
        }
        return parse_response(self.call(HISTORY_PATH, body, 0), parse_missing_digests)

    def introduce(
        self, introductions: Sequence[SignedIntroduction], digests: Sequence[str]
    ) -> tuple[SignedIntroduction, ...]:
        body: dict[str, Json] = {
            "introductions": [introduction.to_json() for introduction in introductions],
            "digests": list(digests),
        }
        return parse_response(self.call(INTRODUCTIONS_PATH, body, 0), parse_introductions)

    def policies(
        self, statement: SignedPolicyStatement, *saved: SignedSetStatement, history_page: int = 0
    ) -> PolicySyncResponse:
        body: dict[str, Json] = {"saved": [each.to_json() for each in saved]} if saved else {}
        body |= {"history_page": history_page} if history_page else {}
        return parse_response(
            self.call(POLICIES_PATH, {"statement": statement.to_json(), **body}, 0),
            PolicySyncResponse.from_json,
        )

    def fetch_entries(self, vault_id: str, digests: Sequence[str]) -> list[HistoryDocuments]:
        body: dict[str, Json] = {"vault_id": vault_id, "digests": list(digests)}
        return parse_response(self.call(ENTRIES_PATH, body, 0), parse_entries)

    def report_setup(self, report: SetupReport) -> None:
        self.call(SETUP_PATH, report.to_json(), 0)

    def fetch_attachment(self, vault_id: str, hash: bytes) -> str:
        body: dict[str, Json] = {"vault_id": vault_id, "hash": hash.hex()}
        return parse_response(self.call(ATTACHMENT_PATH, body, 0), parse_attachment)

    def fetch_vault_origin(self, vault_id: str) -> VaultOrigin:
        return parse_response(self.call(ANCHOR_PATH, {"vault_id": vault_id}, 0), VaultOrigin.from_json)

    def account_passkeys(self) -> tuple[bytes, ...]:
        return parse_response(self.call(PASSKEYS_PATH, {}, 0), parse_fingerprints)

    def vault_names(self) -> dict[str, str]:
        return parse_response(self.call(VAULT_NAMES_PATH, {}, 0), parse_vault_names)

    def pairing_proposals(self) -> list[PairingProposal]:
        return parse_response(self.call(PROPOSALS_PATH, {}, 0), parse_proposals)

    def pair(self, proposal_hash: bytes, message: PairingMessage) -> list[PairingMessage]:
        body = {"proposal": proposal_hash.hex(), **message.to_json()}
        return parse_response(self.call(PAIR_PATH, body, 0), parse_pairing_messages)

    def not_frozen(self, messages: Sequence[NotFrozen]) -> list[NotFrozen]:
        body: dict[str, Json] = {"items": [message.to_json() for message in messages]}
        return parse_response(self.call(NOT_FROZEN_PATH, body, 0), parse_not_frozen)

    def report_signed(self, body: dict[str, Json]) -> tuple[str, ...]:
        return parse_response(self.call(SIGNED_PATH, body, 0), parse_missing_digests)

    def freeze(self, freeze: SignedFreeze) -> None:
        """Submit a freeze for the coordinator to pass on to all other nodes. Raises TransportError."""
        self.call(FREEZE_PATH, {"freeze": freeze.to_json()}, 0)

    def enrol(self, code: str, card: HolderCard) -> EnrolmentResponse:
        """Enrol this node by sending its card and a one-time enrolment code. Raises TransportError."""
        body: dict[str, Json] = {"code": code, "holder_card": card.to_json(), "software": __version__}
        try:
            response = self._client.post(ENROL_PATH, *self._sign_request(ENROL_PATH, body), repeatable=False)
        except TransportError as error:
            # A new holder reads this text, and has no use for the numbers.
            text = error.message.removeprefix(f"HTTP status 403, {error.reason}: ").rstrip(".")
            raise TransportError(error.code, text, error.status, error.reason, sent=error.sent) from None
        return parse_response(response, EnrolmentResponse.parse)

    def peers(self) -> list[ListedPeer]:
        """Fetch the coordinator's list of the nodes that may share a group with this node. Raises
        TransportError.
        """
        return parse_response(self.call(PEERS_PATH, {}, 0), ListedPeer.parse_list)

    def call(self, path: str, body: dict[str, Json], wait_s: float) -> Json:
        """Send a signed request, and return the parsed JSON response. Raises TransportError."""
        content, headers = self._sign_request(path, body)
        return call_outside(path, content, lambda: self._client.post(path, content, headers, wait_s))

    def _sign_request(self, path: str, body: dict[str, Json]) -> tuple[bytes, dict[str, str]]:
        """Return the encoded body of a request and the headers with its signature."""
        content = _encode_body(body)
        return content, sign_request(
            self._sign,
            node_id=self._node_id,
            method="POST",
            path=self._client.path(path),
            time=time.time_ns() // 1_000_000,
            body=content,
        )


def check_url(url: str) -> str:
    """Validate the coordinator's URL, and return it without a trailing slash. Raises NodeError: bad_url,
    tls_required.
    """
    try:
        parts = urlsplit(url)
        _ = parts.port
    except ValueError:
        raise NodeError("bad_url", "the address is not a valid URL") from None
    if "@" in parts.netloc:
        raise NodeError(
            "bad_url",
            "the address must not contain a user name or password, because it is stored and displayed:"
            " remove them, and let your reverse proxy pass the node's requests without a password",
        )
    if parts.scheme not in ("http", "https") or not parts.hostname or parts.query or parts.fragment:
        raise NodeError(
            "bad_url",
            "the address must be a URL such as https://quorate.example.com, without a query or fragment",
        )
    if parts.scheme == "http" and not is_loopback(url):
        raise NodeError(
            "tls_required", "plain HTTP is allowed only for addresses on this machine: use https://"
        )
    return url.rstrip("/")


def classify_network_error(error: Exception) -> tuple[bool, str]:
    """Return whether a network error proves that the request was never sent, and its description."""
    match error:
        case urllib3.exceptions.NameResolutionError():
            return True, "the host name cannot be resolved"
        case urllib3.exceptions.NewConnectionError():
            return True, "the connection was refused, or the host is unreachable"
        case urllib3.exceptions.ConnectTimeoutError():
            return True, "the connection timed out"
        case urllib3.exceptions.ProxyError(original_error=cause):
            is_refusal = isinstance(cause, OSError) and not isinstance(cause, TimeoutError)
            reason = cause if is_refusal else classify_network_error(cause)[1]
            return True, f"the proxy in HTTPS_PROXY did not open a connection: {reason}"
        case urllib3.exceptions.SSLError(args=[ssl.SSLCertVerificationError(verify_message=why), *_]):
            return (
                True,
                f"the TLS connection failed: [CERTIFICATE_VERIFY_FAILED] certificate verify failed: {why}."
                " Add a private CA to this computer's trusted certificates, or set SSL_CERT_FILE to its PEM"
                " file",
            )
        case urllib3.exceptions.SSLError():
            return True, f"the TLS connection failed: {error}"
        case urllib3.exceptions.ReadTimeoutError() | TimeoutError():
            return False, "the response timed out"
        case _:
            return False, f"the connection was interrupted: {error}"


def _encode_body(body: dict[str, Json]) -> bytes:
    """Return the JSON text of a request body. Its field `messages`, if present, must be a list of Base64.

    Base64 needs no escaping, so the messages are copied into the text as they are. Python's encoder would
    take several times as long, because it inspects each character of their megabytes.
    """
    messages = body.get("messages")
    if not messages:
        return canonical_bytes(body)
    others = canonical_bytes({name: value for name, value in body.items() if name != "messages"})
    rest = b"}" if others == b"{}" else b"," + others.removeprefix(b"{")
    return b"".join((b'{"messages":["', '","'.join(messages).encode(), b'"]', rest))


def _read_limited(parts: Iterator[bytes]) -> bytes:
    """Join the chunks of a response body. Raises TransportError if the body is too large."""
    data = bytearray()
    for part in parts:
        data += part
        if len(data) > MAX_RESPONSE_BYTES:
            raise TransportError(
                "answer_too_large", f"the response is larger than {MAX_RESPONSE_BYTES} bytes"
            )
    return bytes(data)


def _parse_json_response(status: int, data: bytes) -> Json:
    """Return the JSON of a response with status 200. Raises TransportError for any other response."""
    try:
        value = parse_json(data, max_bytes=MAX_RESPONSE_BYTES)
    except CanonicalError:
        raise TransportError(
            "bad_answer",
            f"the response (HTTP status {status}) is not JSON: check that the URL is correct and that the"
            " coordinator is running",
            status,
        ) from None
    if status == 200:
        return value
    message = value.get("error_message") if isinstance(value, dict) else None
    code = value.get("error_code") if isinstance(value, dict) else None
    text = f"HTTP status {status}, {code}: {str(message)[:300]}"
    raise TransportError("refused_by_coordinator", text, status, str(code)[:64])


def parse_response[T](value: Json, read: Callable[[Json], T]) -> T:
    """Convert the JSON of a response with the parser `read`. Raises TransportError bad_answer if it is
    invalid.
    """
    try:
        return read(value)
    except WireError as error:
        raise TransportError("bad_answer", str(error)) from None

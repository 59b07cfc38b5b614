"""The HTTP client for webhooks, with limits on total time and response size.

It follows no redirects, uses no proxies and decompresses nothing. A connection goes to an IP address that has
just passed the SSRF check, and is reused while it stays open. TLS verifies the host name in the URL.
"""

import select
import socket
import ssl
import time
from collections.abc import Mapping
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass, field, replace
from http import HTTPStatus
from typing import Any

import httpcore2

from foundation.runtime.connection_errors import describe_connection_error
from foundation.runtime.outgoing_http import load_authorities
from quorate.webhooks.ssrf import ForbiddenUrlError, IpAddress, WebhookTarget, resolve

MAX_RESPONSE = 64 * 1024
# An address that drops packets must leave time for the host's other addresses.
_CONNECT_S = 3.0
_FAILURES = (httpcore2.ProtocolError, OSError)


@dataclass(frozen=True)
class WebhookResponse:
    """The result of one POST.

    If there was no response, `status` is None and `failure` gives the reason from a fixed set of texts. A
    body that is too long or breaks off is dropped, and does not take the status back.
    `retry_after` is the raw Retry-After header. `milliseconds` is the time from the DNS lookup to the end of
    the response.
    """

    status: int | None
    body: str = ""
    failure: str = ""
    retry_after: str = ""
    milliseconds: int = 0


def add_underscores(headers: Mapping[str, str]) -> dict[str, str]:
    """Add Cobo's headers in the spelling that the sample receiver of its Go SDK reads."""
    return {
        **headers,
        **{name.replace("-", "_"): headers[name] for name in headers if name.startswith("BIZ-")},
    }


class WebhookClient:
    """An HTTP client for one target, which reuses its connection for as long as the server allows.

    `timeout` is the limit in seconds for a whole POST. `tls` sets the trusted certificate authorities, and
    defaults to the coordinator's.
    """

    def __init__(self, target: WebhookTarget, *, timeout: float, tls: ssl.SSLContext | None = None) -> None:
        self.target = target
        self._timeout, self._tls, self._network = timeout, tls, _CheckedNetwork(target)
        self._connection: httpcore2.HTTPConnection | None = None
        self._url = httpcore2.URL(
            scheme=target.scheme, host=target.host, port=target.port, target=target.path
        )
        host = f"[{target.host}]" if ":" in target.host else target.host
        is_default = target.port == (443 if target.scheme == "https" else 80)
        self._headers = {
            "Host": host if is_default else f"{host}:{target.port}",
            "Accept-Encoding": "identity",
        }

    def post(self, body: bytes, headers: Mapping[str, str]) -> WebhookResponse:
        """Send a POST and return the result. Network and server failures are returned, never raised."""
        started_at = time.monotonic()
        self._network.deadline = started_at + self._timeout
        try:
            response = self._send(body, headers)
            if response.status == HTTPStatus.UNAUTHORIZED and (both := add_underscores(headers)) != headers:
                response = self._send(body, both)
        except ForbiddenUrlError as error:
            response = WebhookResponse(None, failure=f"not sent: the URL {error}")
        except _FAILURES as error:
            failure = describe_connection_error(error) or "the response is missing, or is not valid HTTP"
            response = WebhookResponse(None, failure=failure)
        if response.status is None:
            self.close()
        return replace(response, milliseconds=int((time.monotonic() - started_at) * 1000))

    def close(self) -> None:
        """Close the connection, if there is one."""
        if self._connection is not None:
            self._connection.close()
        self._connection = None

    def _send(self, body: bytes, headers: Mapping[str, str]) -> WebhookResponse:
        kept = self._connection
        if kept is not None and kept.is_available() and not kept.has_expired():
            # The server may just have closed the idle connection, so a failure is retried on a new one.
            with suppress(ConnectionError, httpcore2.RemoteProtocolError):
                return self._exchange(kept, body, headers)
        self.close()
        try:
            tls = (self._tls or load_authorities()) if self.target.scheme == "https" else None
        except OSError:
            return WebhookResponse(
                None, failure="not sent: the coordinator cannot read its REQUESTS_CA_BUNDLE"
            )
        self._connection = httpcore2.HTTPConnection(self._url.origin, tls, network_backend=self._network)
        return self._exchange(self._connection, body, headers)

    def _exchange(
        self, connection: httpcore2.HTTPConnection, body: bytes, headers: Mapping[str, str]
    ) -> WebhookResponse:
        content, is_complete = bytearray(), False
        sent = {**self._headers, **headers, "Content-Length": str(len(body))}
        # `connection.stream` would validate all headers a second time.
        request = httpcore2.Request("POST", self._url, headers=[*sent.items()], content=body)
        with closing(connection.handle_request(request)) as response, suppress(*_FAILURES):
            for chunk in response.iter_stream():
                content += chunk
                if len(content) > MAX_RESPONSE:
                    break
            else:
                is_complete = True
        received = {name.lower(): value.decode("latin-1") for name, value in response.headers}
        # We asked for no compression, and decompressing could trigger a decompression bomb.
        is_plain = received.get(b"content-encoding", "identity") == "identity"
        # A body that was cut could end in the first part of an echoed secret, which no mask would match.
        text = content.decode("utf-8", "replace").replace("\x00", "") if is_plain and is_complete else ""
        return WebhookResponse(response.status, text, retry_after=received.get(b"retry-after", ""))


class _CheckedNetwork(httpcore2.NetworkBackend):
    """Connections to the checked IP addresses of a target, which prevents DNS rebinding."""

    def __init__(self, target: WebhookTarget) -> None:
        self._target, self.deadline = target, 0.0

    def seconds_left(self) -> float:
        """Return the seconds until the deadline. Raises TimeoutError if it has passed."""
        if (left := self.deadline - time.monotonic()) <= 0:
            raise TimeoutError
        return left

    def connect_tcp(self, host: str, port: int, *_: Any, **__: Any) -> httpcore2.NetworkStream:
        *others, last = resolve(self._target)
        for address in others:
            with suppress(OSError):
                return self._connect(address, min(_CONNECT_S, self.seconds_left() / 2))
        return self._connect(last, self.seconds_left())

    def _connect(self, address: IpAddress, timeout: float) -> httpcore2.NetworkStream:
        with ExitStack() as stack:
            sock = stack.enter_context(
                socket.socket(socket.AF_INET6 if address.version == 6 else socket.AF_INET)
            )
            sock.settimeout(timeout)
            sock.connect((str(address), self._target.port))
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            stack.pop_all()
        return _DeadlineStream(sock, self)


@dataclass(frozen=True)
class _DeadlineStream(httpcore2.NetworkStream):
    """A connection whose steps get only the time that is left, so that a slow server cannot hold it."""

    sock: socket.socket
    network: _CheckedNetwork
    unsent: bytearray = field(default_factory=bytearray)

    def read(self, max_bytes: int, timeout: float | None = None) -> bytes:
        if self.unsent:
            self._limit().sendall(self.unsent)
            self.unsent.clear()
        return self._limit().recv(max_bytes)

    def write(self, buffer: bytes, timeout: float | None = None) -> None:
        # The head and the body go out together, because each system call hands the GIL to another thread.
        self.unsent.extend(buffer)

    def start_tls(
        self, ssl_context: ssl.SSLContext, server_hostname: str | None = None, timeout: float | None = None
    ) -> httpcore2.NetworkStream:
        # The new socket takes over the connection, so this closes something only after an error.
        with self.sock:
            return replace(self, sock=ssl_context.wrap_socket(self._limit(), server_hostname=server_hostname))

    def close(self) -> None:
        self.sock.close()

    def get_extra_info(self, info: str) -> Any:
        if info != "is_readable":
            return None
        poll = select.poll()
        poll.register(self.sock, select.POLLIN)
        return bool(poll.poll(0))

    def _limit(self) -> socket.socket:
        self.sock.settimeout(self.network.seconds_left())
        return self.sock

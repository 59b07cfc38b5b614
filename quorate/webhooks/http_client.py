"""The HTTP client for webhooks, with limits on total time and response size.

It follows no redirects, uses no proxies and decompresses nothing. A connection goes to an IP address that has
just passed the SSRF check, and is reused while it stays open. TLS verifies the host name in the URL.
"""

import select
import socket
import ssl
import time
from collections.abc import Mapping
from contextlib import ExitStack, suppress
from dataclasses import dataclass, replace
from http import HTTPStatus

import h11

from foundation.runtime.connection_errors import describe_connection_error
from foundation.runtime.outgoing_http import load_authorities
from quorate.webhooks.ssrf import ForbiddenUrlError, IpAddress, WebhookTarget, resolve

MAX_RESPONSE = 64 * 1024
_MAX_HEAD = 100 * 1024
# An address that drops packets must leave time for the host's other addresses.
_CONNECT_S = 3.0
_FAILURES = (h11.ProtocolError, OSError)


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
        self._timeout, self._tls, self._deadline = timeout, tls, 0.0
        self._socket: socket.socket | None = None
        self._http = h11.Connection(h11.CLIENT, _MAX_HEAD)
        host = f"[{target.host}]" if ":" in target.host else target.host
        is_default = target.port == (443 if target.scheme == "https" else 80)
        self._headers = {
            "Host": host if is_default else f"{host}:{target.port}",
            "Accept-Encoding": "identity",
        }

    def post(self, body: bytes, headers: Mapping[str, str]) -> WebhookResponse:
        """Send a POST and return the result. Network and server failures are returned, never raised."""
        started_at = time.monotonic()
        self._deadline = started_at + self._timeout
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
        if self._socket is not None:
            self._socket.close()
        self._socket, self._http = None, h11.Connection(h11.CLIENT, _MAX_HEAD)

    def _send(self, body: bytes, headers: Mapping[str, str]) -> WebhookResponse:
        if self._socket is not None and not _is_readable(self._socket):
            # The server may just have closed the idle connection, so a failure is retried on a new one.
            with suppress(ConnectionError, h11.RemoteProtocolError):
                return self._exchange(self._socket, body, headers)
        self.close()
        try:
            tls = (self._tls or load_authorities()) if self.target.scheme == "https" else None
        except OSError:
            return WebhookResponse(
                None, failure="not sent: the coordinator cannot read its REQUESTS_CA_BUNDLE"
            )
        self._socket = self._connect()
        if tls is not None:
            self._socket = tls.wrap_socket(self._limit(self._socket), server_hostname=self.target.host)
        return self._exchange(self._socket, body, headers)

    def _exchange(self, sock: socket.socket, body: bytes, headers: Mapping[str, str]) -> WebhookResponse:
        http, content, is_complete = self._http, bytearray(), False
        sent = {**self._headers, **headers, "Content-Length": str(len(body))}
        request = h11.Request(method="POST", target=self.target.path, headers=[*sent.items()])
        # The head and the body go out together, because each system call hands the GIL to another thread.
        encoded = http.send(request) + http.send(h11.Data(body)) + http.send(h11.EndOfMessage())
        self._limit(sock).sendall(encoded)
        # A status of 1xx is no answer.
        while not isinstance(response := self._receive(sock), h11.Response):
            pass
        with suppress(*_FAILURES):
            while len(content) <= MAX_RESPONSE and isinstance(event := self._receive(sock), h11.Data):
                content += event.data
            is_complete = len(content) <= MAX_RESPONSE
        if http.our_state is http.their_state is h11.DONE and not http.trailing_data[0]:
            http.start_next_cycle()
        else:
            self.close()
        received = {name: value.decode("latin-1") for name, value in response.headers}
        # We asked for no compression, and decompressing could trigger a decompression bomb.
        is_plain = received.get(b"content-encoding", "identity") == "identity"
        # A body that was cut could end in the first part of an echoed secret, which no mask would match.
        text = content.decode("utf-8", "replace").replace("\x00", "") if is_plain and is_complete else ""
        return WebhookResponse(response.status_code, text, retry_after=received.get(b"retry-after", ""))

    def _receive(self, sock: socket.socket) -> object:
        """Return the next part of the response. Raises h11.RemoteProtocolError if the response breaks off."""
        while (event := self._http.next_event()) is h11.NEED_DATA:
            self._http.receive_data(self._limit(sock).recv(MAX_RESPONSE))
        return event

    def _connect(self) -> socket.socket:
        """Connect to one of the IP addresses that have just been checked, which prevents DNS rebinding."""
        *others, last = resolve(self.target)
        for address in others:
            with suppress(OSError):
                return _open(address, self.target.port, min(_CONNECT_S, self._seconds_left() / 2))
        return _open(last, self.target.port, self._seconds_left())

    def _limit(self, sock: socket.socket) -> socket.socket:
        """Give the socket's next step only the time that is left, so that a slow server cannot hold it."""
        sock.settimeout(self._seconds_left())
        return sock

    def _seconds_left(self) -> float:
        if (left := self._deadline - time.monotonic()) <= 0:
            raise TimeoutError
        return left


def _open(address: IpAddress, port: int, timeout: float) -> socket.socket:
    with ExitStack() as stack:
        sock = stack.enter_context(socket.socket(socket.AF_INET6 if address.version == 6 else socket.AF_INET))
        sock.settimeout(timeout)
        sock.connect((str(address), port))
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        stack.pop_all()
    return sock


def _is_readable(sock: socket.socket) -> bool:
    """Return whether the server has closed an idle connection, or has sent something unasked."""
    poll = select.poll()
    poll.register(sock, select.POLLIN)
    return bool(poll.poll(0))

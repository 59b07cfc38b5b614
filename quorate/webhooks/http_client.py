"""The HTTP client for webhooks, with limits on total time and response size.

It follows no redirects, uses no proxies and decompresses nothing. A connection goes to an IP address that has
just passed the SSRF check, and is reused while it stays open. TLS verifies the host name in the URL. The
client is built on `http.client`, which ignores redirects and the environment's proxy settings.
"""

import functools
import select
import socket
import ssl
import time
from collections.abc import Mapping
from dataclasses import dataclass
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException
from typing import Any

from foundation.runtime.connection_errors import describe_connection_error
from quorate.webhooks.ssrf import ForbiddenUrlError, IpAddress, WebhookTarget, resolve

MAX_RESPONSE = 64 * 1024


@dataclass(frozen=True)
class WebhookResponse:
    """The result of one POST.

    If there was no response, `status` is None and `failure` gives the reason from a fixed set of texts.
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
    defaults to those of the system.
    """

    def __init__(self, target: WebhookTarget, *, timeout: float, tls: ssl.SSLContext | None = None) -> None:
        self.target = target
        self._timeout = timeout
        self._tls = tls
        self._connection: _PinnedConnection | None = None

    def post(self, body: bytes, headers: Mapping[str, str]) -> WebhookResponse:
        """Send a POST and return the result. Network and server failures are returned, never raised."""
        started_at = time.monotonic()
        deadline = started_at + self._timeout
        try:
            status, text, retry_after = self._send(body, headers, deadline)
            if status == HTTPStatus.UNAUTHORIZED and (both := add_underscores(headers)) != headers:
                status, text, retry_after = self._send(body, both, deadline)
        except (OSError, HTTPException, ForbiddenUrlError, _ResponseTooLargeError, ValueError) as error:
            self.close()
            return WebhookResponse(
                None, failure=_describe_failure(error), milliseconds=_elapsed_ms(started_at)
            )
        return WebhookResponse(
            status, body=text, retry_after=retry_after, milliseconds=_elapsed_ms(started_at)
        )

    def close(self) -> None:
        """Close the connection, if there is one."""
        if self._connection is not None:
            self._connection.close()
        self._connection = None

    def _send(self, body: bytes, headers: Mapping[str, str], deadline: float) -> tuple[int, str, str]:
        """POST on a reused or new connection, and return the status, body text and Retry-After header."""
        if self._connection is not None and not self._connection.is_reusable():
            self.close()
        if self._connection is not None:
            try:
                return self._exchange(self._connection, body, headers, deadline)
            except ConnectionError:
                # The server has just closed the idle connection, so retry on a new one.
                self.close()
        connection = _PinnedConnection(self.target, resolve(self.target), deadline, self._tls)
        self._connection = connection
        connection.connect()
        return self._exchange(connection, body, headers, deadline)

    def _exchange(
        self, connection: _PinnedConnection, body: bytes, headers: Mapping[str, str], deadline: float
    ) -> tuple[int, str, str]:
        """Send the request on `connection`, and return the status, body text and Retry-After header."""
        connection.set_deadline(deadline)
        connection.request("POST", self.target.path, body=body, headers=dict(headers))
        response = connection.getresponse()
        content = response.read(MAX_RESPONSE + 1)
        if len(content) > MAX_RESPONSE:
            raise _ResponseTooLargeError
        if response.will_close:
            self.close()
        if response.getheader("Content-Encoding", "identity") == "identity":
            text = content.decode("utf-8", "replace").replace("\x00", "")
        else:
            text = ""  # We asked for no compression, and decompressing could trigger a decompression bomb.
        return response.status, text, response.getheader("Retry-After", "")


class _ResponseTooLargeError(Exception):
    """The error raised when a response body exceeds MAX_RESPONSE."""


class _DeadlineMixin:
    """A socket mixin that gives each read only the time left until a deadline.

    A server therefore cannot hold the connection by sending data slowly.
    """

    deadline = float("inf")

    def recv_into(self, *arguments: Any) -> int:
        self.settimeout(_seconds_left(self.deadline))  # type: ignore[attr-defined]
        received: int = super().recv_into(*arguments)  # type: ignore[misc]
        return received


class _DeadlineSocket(_DeadlineMixin, socket.socket):
    pass


class _DeadlineTlsSocket(_DeadlineMixin, ssl.SSLSocket):
    pass


class _PinnedConnection(HTTPConnection):
    """An HTTP connection to already checked IP addresses, which prevents DNS rebinding."""

    sock: Any

    def __init__(
        self, target: WebhookTarget, addresses: list[IpAddress], deadline: float, tls: ssl.SSLContext | None
    ) -> None:
        self.default_port = 443 if target.scheme == "https" else 80
        super().__init__(target.host, target.port)
        self._addresses = addresses
        self._deadline = deadline
        self._context = (tls or _system_tls()) if target.scheme == "https" else None

    def connect(self) -> None:
        sock = self._open_socket()
        if self._context is not None:
            try:
                # This timeout covers the whole handshake.
                sock.settimeout(_seconds_left(self._deadline))
                self._context.sslsocket_class = _DeadlineTlsSocket
                sock = self._context.wrap_socket(sock, server_hostname=self.host)
            except BaseException:
                sock.close()
                raise
        self.sock = sock
        self.set_deadline(self._deadline)

    def set_deadline(self, deadline: float) -> None:
        """Set the deadline for all further sending and receiving."""
        self.sock.deadline = deadline
        self.sock.settimeout(_seconds_left(deadline))

    def is_reusable(self) -> bool:
        """Return whether the connection is open and has received no unexpected data."""
        if self.sock is None:
            return False
        poll = select.poll()
        poll.register(self.sock, select.POLLIN)
        return not poll.poll(0)

    def _open_socket(self) -> socket.socket:
        """Connect to the first address that accepts the connection. Raises the last OSError if none does."""
        last_error: OSError = OSError("no address")
        for address in self._addresses:
            sock = _DeadlineSocket(socket.AF_INET6 if address.version == 6 else socket.AF_INET)
            try:
                sock.settimeout(_seconds_left(self._deadline))
                sock.connect((str(address), self.port))
                sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            except OSError as error:
                sock.close()
                last_error = error
                continue
            return sock
        raise last_error


@functools.cache
def _system_tls() -> ssl.SSLContext:
    """Return the shared TLS context that trusts the system's certificate authorities."""
    # The context is cached, because loading the certificates costs more than a delivery.
    return ssl.create_default_context()


def _seconds_left(deadline: float) -> float:
    """Return the seconds until `deadline`. Raises TimeoutError if it has passed."""
    left = deadline - time.monotonic()
    if left <= 0:
        raise TimeoutError
    return left if left != float("inf") else 1e6


def _elapsed_ms(started_at: float) -> int:
    return int((time.monotonic() - started_at) * 1000)


def _describe_failure(error: Exception) -> str:
    """Return a fixed description of the error. The exception's text could reveal parts of the URL."""
    match error:
        case ForbiddenUrlError():
            return f"not sent: the URL {error}"
        case _ResponseTooLargeError():
            return f"the response is larger than {MAX_RESPONSE} bytes"
        case OSError():
            return describe_connection_error(error)
        case _:
            return "the response is not valid HTTP"

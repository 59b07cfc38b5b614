"""POST requests to one origin through urllib3's pool, with total deadlines and a rule for repeats.

A server may close an idle connection while the next request is on its way, and the client cannot tell that
from a server that failed after it had acted. So only a request that is safe to repeat uses an idle
connection, and it is sent again on a new connection if the idle one breaks before the response begins.
"""

import logging
import ssl
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager
from contextvars import ContextVar
from http import client
from socket import socket
from threading import Event, Lock
from typing import Any
from weakref import WeakSet

import urllib3
from urllib3.connection import HTTPConnection, HTTPSConnection, ProxyConfig
from urllib3.exceptions import ProtocolError, ReadTimeoutError, SSLError
from urllib3.util import parse_url

from signers.coordinator.deadlines import Deadline, break_socket
from signers.outbound_http import Proxy, find_proxy, new_system_context
from signers.threads import start_thread

_CONNECT_S = 5.0
# This is the total deadline for opening a tunnel through a proxy.
_TUNNEL_S = 30.0
_CHUNK = 1 << 16
# Once this is set, no thread of the process sends another request.
QUITTING = Event()
_BEFORE_REQUEST: ContextVar[Callable[[HTTPConnection], None]] = ContextVar("before_request")
# urllib3's warnings quote the URL, which is a secret for notifications.
logging.getLogger("urllib3").setLevel(logging.ERROR)


class _Connection(HTTPConnection):
    """A connection whose socket is opened and watched by the caller, which urllib3's pool has no hook for."""

    def request(self, *arguments: Any, **options: Any) -> None:
        _BEFORE_REQUEST.get()(self)
        super().request(*arguments, **options)


class HttpConnectionPool:
    """The keep-alive connections to one origin. At most `limit` idle connections are kept."""

    def __init__(self, url: str, limit: int = 1) -> None:
        self._url, self._limit = parse_url(url), limit
        find_proxy(url)  # This reports an invalid HTTPS_PROXY before the first request.
        self._pool = self._new_pool()
        self._sockets: WeakSet[socket] = WeakSet()
        self._sockets_lock = Lock()

    def disconnect(self) -> None:
        """Break all connections, so that the requests on them fail at once. Any thread may call this."""
        with self._sockets_lock:
            sockets, self._sockets = self._sockets, WeakSet()
        for each in sockets:
            break_socket(each)

    def post(
        self,
        path: str,
        content: bytes,
        headers: Mapping[str, str],
        timeout_s: float,
        total_s: float,
        *,
        repeatable: bool,
    ) -> tuple[int, Iterator[bytes]]:
        """Send a POST request, and return the status and an iterator over the chunks of the response body.

        `timeout_s` limits each read, and `total_s` the whole exchange. `repeatable` says whether the server
        may receive the request twice. Raises urllib3's errors if no connection could be opened, and OSError
        if the connection broke.
        """
        sockets, deadlines, is_reused = self._sockets, list[Deadline](), False

        def prepare(connection: HTTPConnection) -> None:
            nonlocal is_reused
            if not (is_reused := repeatable and connection.sock is not None):
                self._reconnect(connection)
            deadlines.append(Deadline(connection.sock, total_s))
            deadlines[0].count(content)
            if QUITTING.is_set():
                raise OSError("the node is quitting")

        try:
            with _BEFORE_REQUEST.set(prepare), _as_os_errors(deadlines):
                response = self._pool.urlopen(
                    "POST", path, content, headers, timeout=timeout_s, redirect=False, preload_content=False
                )
        except TimeoutError:
            # Whatever has silenced this connection has probably silenced the idle connections too.
            self._pool = self._new_pool()
            raise
        except (ConnectionError, ssl.SSLEOFError) as broken:
            # After `disconnect`, the time in the request's signature may be hours old.
            if not is_reused or sockets is not self._sockets:
                raise
            try:
                return self.post(path, content, headers, timeout_s, total_s, repeatable=False)
            except urllib3.exceptions.HTTPError:
                # The first request may have arrived, so the error must not say that nothing was sent.
                raise broken from None
        return response.status, _read_body(response, deadlines[0])

    def _new_pool(self) -> urllib3.HTTPConnectionPool:
        pool = urllib3.HTTPConnectionPool(
            self._url.host or "", self._url.port, maxsize=self._limit, retries=False
        )
        pool.ConnectionCls = _Connection
        return pool

    def _reconnect(self, connection: HTTPConnection) -> None:
        connection.close()
        if self._url.scheme == "https":
            # The Host header leaves out the default port.
            connection.default_port = client.HTTPS_PORT  # type: ignore[misc]
            connection.port = self._url.port or client.HTTPS_PORT
        connection.sock = self._connect()
        with self._sockets_lock:
            self._sockets.add(connection.sock)

    def _connect(self) -> socket:
        """Open a socket to the origin, with verified TLS for https. Raises urllib3's errors."""
        # A laptop's proxy changes with its network.
        if proxy := find_proxy(self._url.url):
            return self._connect_through(proxy)
        host, port = self._url.host or "", self._url.port
        if self._url.scheme == "https":
            connection: HTTPConnection = HTTPSConnection(
                host, port, timeout=_CONNECT_S, cert_reqs="CERT_REQUIRED", ssl_context=new_system_context()
            )
        else:
            connection = HTTPConnection(host, port, timeout=_CONNECT_S)
        try:
            connection.connect()
        except ssl.SSLError as error:
            raise SSLError(error) from None
        sock: socket = connection.sock
        return sock

    def _connect_through(self, proxy: Proxy) -> socket:
        """Open a tunnel to the origin, with verified TLS inside it. Raises urllib3's errors."""
        connection = HTTPSConnection(
            proxy.url.host or "",
            proxy.url.port,
            timeout=_CONNECT_S,
            cert_reqs="CERT_REQUIRED",
            proxy=proxy.url,
            ssl_context=new_system_context(),
            proxy_config=ProxyConfig(new_system_context(), False, None, None),
        )
        port = self._url.port or client.HTTPS_PORT
        connection.set_tunnel(self._url.host or "", port, proxy.headers, proxy.url.scheme or "http")
        try:
            start_thread(connection.connect).result(_TUNNEL_S)
        except (OSError, client.HTTPException, urllib3.exceptions.HTTPError) as error:
            if opened := connection.sock:
                break_socket(opened)
            connection.close()
            if isinstance(error, ssl.SSLError):
                raise SSLError(error) from None
            raise urllib3.exceptions.ProxyError("the proxy opened no tunnel", error) from None
        sock: socket = connection.sock
        return sock


def _read_body(response: urllib3.BaseHTTPResponse, deadline: Deadline) -> Iterator[bytes]:
    """Yield the chunks of the body. urllib3 keeps the connection only if the body was complete."""
    try:
        with closing(response), _as_os_errors([deadline]):
            # A small response must not decompress to a huge one.
            while data := response.read1(_CHUNK, decode_content=False):
                deadline.count(data)
                yield data
    finally:
        deadline.end()


@contextmanager
def _as_os_errors(deadlines: list[Deadline]) -> Iterator[None]:
    """Raise OSError for a connection that broke. `deadlines` is empty until the connection is open."""
    try:
        yield
    except ReadTimeoutError:
        raise TimeoutError from None
    except (ProtocolError, SSLError, urllib3.exceptions.InvalidHeader) as error:
        if isinstance(error, SSLError) and not deadlines:
            raise
        if isinstance(cause := error.args[-1], OSError):
            raise cause from None
        raise ConnectionError(f"the response was truncated, or is not valid HTTP: {cause!r}") from None
    finally:
        for each in deadlines:
            each.check()

"""A small pool of HTTP/1.1 keep-alive connections for POST requests to one origin.

urllib3 opens the connections, including TLS and proxy tunnels, and Python's http.client sends the requests.
urllib3's own request path took five times the processor time, a sixth of what a signature costs a node.

A server may close an idle connection while the next request is on its way, and the client cannot tell that
from a server that failed after it had acted. So only a request that is safe to repeat uses an idle
connection, and it is sent again on a new connection if the idle one breaks before the response begins.
"""

import ssl
from collections import deque
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import lru_cache
from http import client
from socket import socket
from threading import Event, Lock
from weakref import WeakSet

import urllib3
from urllib3.connection import HTTPConnection, HTTPSConnection, ProxyConfig
from urllib3.util import parse_url, wait_for_read

from signers.coordinator.deadlines import Deadline, break_socket
from signers.outbound_http import Proxy, find_proxy, new_system_context
from signers.threads import start_thread

_CONNECT_S = 5.0
# This is the total deadline for opening a tunnel through a proxy.
_TUNNEL_S = 30.0
_CHUNK = 1 << 16
# Once this is set, no thread of the process sends another request.
QUITTING = Event()


class HttpConnectionPool:
    """The keep-alive connections to one origin. At most `limit` idle connections are kept."""

    def __init__(self, url: str, limit: int = 1) -> None:
        self._url = parse_url(url)
        find_proxy(url)  # This reports an invalid HTTPS_PROXY before the first request.
        self._idle: deque[client.HTTPConnection] = deque(maxlen=limit)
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
        idle = self._take_idle() if repeatable else None
        sockets = self._sockets
        try:
            return self._exchange(idle or self._new_connection(), path, content, headers, timeout_s, total_s)
        except (ConnectionError, ssl.SSLEOFError) as broken:
            # After `disconnect`, the time in the request's signature may be hours old.
            if idle is None or sockets is not self._sockets:
                raise
            try:
                fresh = self._new_connection()
            except urllib3.exceptions.HTTPError:
                # The first request may have arrived, so the caller must not get an error which means that
                # nothing was sent.
                raise broken from None
        return self._exchange(fresh, path, content, headers, timeout_s, total_s)

    def _exchange(
        self,
        connection: client.HTTPConnection,
        path: str,
        content: bytes,
        headers: Mapping[str, str],
        timeout_s: float,
        total_s: float,
    ) -> tuple[int, Iterator[bytes]]:
        """Send one request on `connection`, and close the connection if that fails."""
        connection.sock.settimeout(timeout_s)
        deadline = Deadline(connection.sock, total_s)
        deadline.count(content)
        try:
            if QUITTING.is_set():
                raise OSError("the node is quitting")
            try:
                response = _send_request(connection, path, content, headers)
            finally:
                deadline.check()
        except client.HTTPException as error:
            connection.close()
            raise ConnectionError(f"the response is not valid HTTP: {error!r}") from None
        except TimeoutError:
            # Whatever has silenced this connection has probably silenced the idle connections too.
            connection.close()
            while idle := self._take_idle():
                idle.close()
            raise
        except BaseException:
            connection.close()
            raise
        return response.status, self._read_body(connection, response, deadline)

    def _read_body(
        self, connection: client.HTTPConnection, response: client.HTTPResponse, deadline: Deadline
    ) -> Iterator[bytes]:
        """Yield the chunks of the response body, and return the connection to the pool if the body was
        complete.
        """
        complete = False
        try:
            while data := response.read1(_CHUNK):
                deadline.count(data)
                yield data
            deadline.check()
            if response.length:
                raise ConnectionError("the response was truncated")
            complete = True
        except client.HTTPException as error:
            deadline.check()
            raise ConnectionError(f"the response was truncated: {error!r}") from None
        except OSError:
            # On Windows, reading a broken socket fails instead of returning nothing.
            deadline.check()
            raise
        finally:
            deadline.end()
            response.close()
            if complete and connection.sock is not None:  # Without a socket, the server has closed it.
                self._idle.append(connection)
            else:
                connection.close()

    def _take_idle(self) -> client.HTTPConnection | None:
        """Take an idle connection that is still open from the pool, or return None if there is none."""
        while True:
            try:
                connection = self._idle.pop()
            except IndexError:
                return None
            # An idle connection is readable only if the server has closed it.
            if not wait_for_read(connection.sock, timeout=0):
                return connection
            connection.close()

    def _new_connection(self) -> client.HTTPConnection:
        connection = client.HTTPConnection((self._url.host or "").strip("[]"), self._url.port)
        if self._url.scheme == "https":
            connection.default_port = client.HTTPS_PORT
        connection.sock = self._connect()
        connection.auto_open = 0
        with self._sockets_lock:
            self._sockets.add(connection.sock)
        return connection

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
            raise urllib3.exceptions.SSLError(error) from None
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
                raise urllib3.exceptions.SSLError(error) from None
            raise urllib3.exceptions.ProxyError("the proxy opened no tunnel", error) from None
        sock: socket = connection.sock
        return sock


def _send_request(
    connection: client.HTTPConnection, path: str, content: bytes, headers: Mapping[str, str]
) -> client.HTTPResponse:
    """Write a POST request to the connection, and return the response once its headers have arrived."""
    # This also sends `Accept-Encoding: identity`, so that a small response cannot decompress to a huge one.
    connection.putrequest("POST", _request_target(path))
    for name, value in headers.items():
        connection.putheader(name, value)
    connection.putheader("Content-Length", str(len(content)))
    # A server that refuses a request may respond and close the connection before it has read the body.
    with suppress(BrokenPipeError, ConnectionResetError):
        connection.endheaders(content)
    return connection.getresponse()


@lru_cache(maxsize=64)
def _request_target(path: str) -> str:
    """Return the percent-encoded request target. The dummy host keeps a path that begins with `//` from being
    read as a host.
    """
    return parse_url(f"http://localhost{path}").request_uri

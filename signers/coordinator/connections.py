"""HTTP/1.1 over connections that last: one POST after the other to one address.

urllib3 makes the connections, with TLS, and Python's http.client speaks over them. urllib3's own calls took
five times the processor time, which was a sixth of what a signature costs a node.

A server may close an idle connection while the next request is on its way, and the client cannot tell that
from a server that failed after it had acted. So only a request that is safe to repeat uses an idle
connection, and it is sent again on a new one if the idle one breaks before the response begins.
"""

import select
import ssl
from collections import deque
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import lru_cache
from http import client
from socket import socket

import urllib3
from urllib3.connection import HTTPConnection, HTTPSConnection
from urllib3.util import parse_url

_CONNECT_S = 5.0
_CHUNK = 1 << 16


class Connections:
    """Those to one address. limit: how many wait for the next call."""

    def __init__(self, url: str, limit: int = 1) -> None:
        self._url = parse_url(url)
        self._waiting: deque[client.HTTPConnection] = deque(maxlen=limit)

    def post(
        self, path: str, content: bytes, headers: Mapping[str, str], silence_s: float, *, repeatable: bool
    ) -> tuple[int, Iterator[bytes]]:
        """The answer's status, and its content as it comes.

        silence_s: how long the other side may say nothing. repeatable: whether the server may receive the
        request twice. Raises urllib3's errors where there was no connection, and OSError where it broke.
        """
        idle = self._waited() if repeatable else None
        try:
            return self._exchange(idle or self._connected(), path, content, headers, silence_s)
        except (ConnectionError, ssl.SSLEOFError) as broken:
            if idle is None:
                raise
            try:
                fresh = self._connected()
            except urllib3.exceptions.HTTPError:
                # The first request may have arrived, so the caller must not hear that nothing was sent.
                raise broken from None
        return self._exchange(fresh, path, content, headers, silence_s)

    def _exchange(
        self,
        connection: client.HTTPConnection,
        path: str,
        content: bytes,
        headers: Mapping[str, str],
        silence_s: float,
    ) -> tuple[int, Iterator[bytes]]:
        connection.sock.settimeout(silence_s)
        try:
            answer = _ask(connection, path, content, headers)
        except client.HTTPException as error:
            connection.close()
            raise ConnectionError(f"the answer is no HTTP: {error!r}") from None
        except BaseException:
            connection.close()
            raise
        return answer.status, self._read(connection, answer)

    def _read(self, connection: client.HTTPConnection, answer: client.HTTPResponse) -> Iterator[bytes]:
        over = False
        try:
            while data := answer.read1(_CHUNK):
                yield data
            if answer.length:
                raise ConnectionError("the answer was cut short")
            over = True
        except client.HTTPException as error:
            raise ConnectionError(f"the answer was cut short: {error!r}") from None
        finally:
            answer.close()
            if over and connection.sock is not None:  # else this was the last answer on it
                self._waiting.append(connection)
            else:
                connection.close()

    def _waited(self) -> client.HTTPConnection | None:
        """One that is still open."""
        while True:
            try:
                found = self._waiting.pop()
            except IndexError:
                return None
            # What comes unasked behind an answer is the end.
            poll = select.poll()  # `select` takes no more than 1,024 files
            poll.register(found.sock, select.POLLIN)
            if not poll.poll(0):
                return found
            found.close()

    def _connected(self) -> client.HTTPConnection:
        made = client.HTTPConnection((self._url.host or "").strip("[]"), self._url.port)
        if self._url.scheme == "https":
            made.default_port = client.HTTPS_PORT
        made.sock = self._connect()
        made.auto_open = 0
        return made

    def _connect(self) -> socket:
        host, port = self._url.host or "", self._url.port
        if self._url.scheme == "https":
            made: HTTPConnection = HTTPSConnection(host, port, timeout=_CONNECT_S, cert_reqs="CERT_REQUIRED")
        else:
            made = HTTPConnection(host, port, timeout=_CONNECT_S)
        try:
            made.connect()
        except ssl.SSLError as error:
            raise urllib3.exceptions.SSLError(error) from None
        found: socket = made.sock
        return found


def _ask(
    connection: client.HTTPConnection, path: str, content: bytes, headers: Mapping[str, str]
) -> client.HTTPResponse:
    # With `Accept-Encoding: identity`, for a small answer must not unpack to a huge one (N06).
    connection.putrequest("POST", _target(path))
    for name, value in headers.items():
        connection.putheader(name, value)
    connection.putheader("Content-Length", str(len(content)))
    # Whoever refuses a call may do so before it has read it.
    with suppress(BrokenPipeError, ConnectionResetError):
        connection.endheaders(content)
    return connection.getresponse()


@lru_cache(maxsize=64)
def _target(path: str) -> str:
    """The path as HTTP has it. By itself one that begins with `//` would be taken for a host."""
    return parse_url(f"http://localhost{path}").request_uri

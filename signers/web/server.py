"""The HTTP server of the node's page, on loopback. Threads do the socket I/O; one thread uses the node."""

import io
import queue
import re
import shutil
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, wait
from contextlib import contextmanager, suppress
from hashlib import sha256
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import count
from socketserver import TCPServer
from threading import Thread
from typing import Any

from product import NODE_PAGE_PORT
from signers.errors import NodeError, refuse_on_error
from signers.platforms import processes
from signers.web.app import PageApp, PageRequest
from signers.web.background_calls import BackgroundCalls
from signers.web.rendering import PageResponse
from signers.web.sessions import split_session_path
from signers.web.uploads import MAX_FORM_BYTES, MAX_KIT_BYTES, MAX_RULE_BYTES, Upload, read_body
from signers.workflow.node import SignerNode

_SECURITY_HEADERS = {
    "Content-Security-Policy": (
        "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; form-action 'self';"
        " frame-ancestors 'none'; base-uri 'none'"
    ),
    "X-Frame-Options": "DENY",
    "X-Content-Type-Options": "nosniff",
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    # With no-referrer a browser sends "Origin: null" with the page's own forms (Fetch, "append a request
    # `Origin` header").
    "Referrer-Policy": "same-origin",
    "Cache-Control": "no-store",
}
_READ_TIMEOUT_S = 10
_QUEUE_POLL_S = 1.0
_MAX_REMEMBERED_FORMS = 32
# This is a view's response, and the calls whose answers it has lacked.
_Outcome = tuple[PageResponse, list[Future[Any]]]


class PageServer(ThreadingHTTPServer):
    """An HTTP server that queues each request for the thread that owns the node's store."""

    daemon_threads = True
    allow_reuse_address = processes.REUSE_ADDRESS
    # Only this path accepts a large body. It contains a session's name, which strangers do not know.
    upload_path = ""
    # After this time, a page is sent without the coordinator's answer, and reloads itself.
    patience_s = 1.0
    # A form fails after this time. If it ran much later, it could undo what the holder has done since.
    form_patience_s = 120.0

    def __init__(self, port: int) -> None:
        try:
            super().__init__(("127.0.0.1", port), _PageRequestHandler)
        except OSError as error:
            raise NodeError(
                "port_in_use", f"cannot listen on port {port} ({error.strerror}): choose another --port"
            ) from None
        # Forms come first, so that a Freeze does not wait for the updates of open pages.
        self._queue = queue.PriorityQueue[tuple[bool, int, PageRequest, Future[_Outcome]]]()
        self._arrivals = count()
        self._calls = BackgroundCalls()
        self._form_responses: dict[bytes, PageResponse] = {}
        self._next_work_at = 0.0

    def server_bind(self) -> None:
        """Bind without the inherited reverse lookup of 127.0.0.1, which takes half a minute on some Macs."""
        TCPServer.server_bind(self)
        self.server_port = self.server_address[1]

    @classmethod
    def preferring(cls, port: int) -> PageServer:
        """Return a server on this port, or on any free port if another program has it."""
        try:
            return cls(port)
        except NodeError:
            return cls(0)

    @contextmanager
    def accepting(self) -> Iterator[None]:
        """Accept connections during the block, and close the port after it."""
        with self:
            Thread(target=self.serve_forever, daemon=True).start()
            try:
                yield
            finally:
                self.shutdown()

    @property
    def origins(self) -> tuple[str, ...]:
        """Return the allowed origins of the page. The first is the origin to print.

        It is 127.0.0.1, because browsers share cookies between all ports of one host name, and the demo's
        coordinator runs on localhost.
        """
        return tuple(f"http://{host}:{self.server_port}" for host in ("127.0.0.1", "localhost"))

    def submit(self, request: PageRequest) -> PageResponse:
        """Queue a request, and return its response. Only this connection's thread waits for other machines.

        A form runs again only if it has failed for lack of an answer, so nothing is done twice.
        """
        is_form = request.method == "POST"
        give_up_at = time.monotonic() + (self.form_patience_s if is_form else self.patience_s)
        while True:
            future: Future[_Outcome] = Future()
            self._queue.put((not is_form, next(self._arrivals), request, future))
            response, missing = future.result()
            if not missing:
                return response
            wait(missing, give_up_at - time.monotonic())
            if time.monotonic() >= give_up_at:
                return response if is_form else response.reloading()

    def process_next(
        self, respond: Callable[[PageRequest], PageResponse], work: Callable[[], None] | None = None
    ) -> None:
        """Pass the next request to `respond` in this thread, if one arrives. Call `work` once a second."""
        if work and time.monotonic() >= self._next_work_at:
            # The views report a failing store themselves.
            with self._calls.collecting(), suppress(NodeError), refuse_on_error():
                work()
            self._next_work_at = time.monotonic() + _QUEUE_POLL_S
        try:
            # The wait has a timeout, because a signal that arrives just before it is handled only after it.
            _, _, request, future = self._queue.get(timeout=_QUEUE_POLL_S)
        except queue.Empty:
            return
        try:
            with self._calls.collecting() as missing:
                response = self._respond_once(respond, request)
                # A finished form does not run again, so the answers that it used must not reach a later view.
                if request.method == "POST" and response.status < 400:
                    missing.clear()
            future.set_result((response, missing))
        except BaseException as error:
            future.set_exception(error)
            raise

    def _respond_once(
        self, respond: Callable[[PageRequest], PageResponse], request: PageRequest
    ) -> PageResponse:
        """Give the second click on a form the response to the first. `once` is new on each loaded page."""
        if not re.search(rb'(^|&)once=\w|name="once"', request.body):
            return respond(request)
        key = sha256(repr((request.path, request.headers)).encode())
        # A browser chooses a new boundary for each upload.
        key.update(request.body.replace(request.boundary, b""))
        response = self._form_responses.get(key.digest()) or respond(request)
        if response.status < 400 and response.file is None:
            newest = list(self._form_responses.items())[-_MAX_REMEMBERED_FORMS:]
            self._form_responses = dict(newest) | {key.digest(): response}
        return response


class _PageRequestHandler(BaseHTTPRequestHandler):
    server: PageServer
    timeout = _READ_TIMEOUT_S  # This also closes the idle spare connections that browsers open.

    def do_GET(self) -> None:
        self._dispatch(b"")

    def do_POST(self) -> None:
        length = self.headers.get("Content-Length", "")
        is_long = split_session_path(self.path)[1].startswith(("/rules/", "/bulk/"))
        fields = MAX_RULE_BYTES if is_long else MAX_FORM_BYTES
        limit = fields + (MAX_KIT_BYTES if self.path == self.server.upload_path else 0)
        if not (length.isascii() and length.isdigit() and len(length) < 12 and int(length) <= limit):
            self._send(PageResponse(413, "The request is too large."))
            return
        is_multipart = self.headers.get_content_type() == "multipart/form-data"
        boundary = f"--{self.headers.get_boundary('')}".encode(errors="replace") if is_multipart else b""
        try:
            body, upload = read_body(self.rfile, int(length), boundary, fields)
        except (OSError, ValueError) as error:
            self._send(PageResponse(413, f"The request could not be received: {error}."))
        else:
            self._dispatch(body, upload, boundary)

    def _dispatch(self, body: bytes, upload: Upload | None = None, boundary: bytes = b"") -> None:
        names = ("Host", "Origin", "Sec-Fetch-Site", "Sec-Fetch-Mode", "Cookie")
        headers = {name: self.headers.get(name, "") for name in names}
        self._send(self.server.submit(PageRequest(self.command, self.path, headers, body, upload, boundary)))

    def _send(self, response: PageResponse) -> None:
        self.server.upload_path = response.upload_path or self.server.upload_path
        # The browser has closed the connection if the holder has clicked again.
        with suppress(ConnectionError), response.file or io.BytesIO(response.text.encode()) as body:
            self.send_response_only(response.status)
            headers = {
                "Content-Type": response.content_type,
                "Content-Length": str(body.seek(0, io.SEEK_END)),
            }
            for name, value in {**_SECURITY_HEADERS, **headers, **response.headers}.items():
                self.send_header(name, value)
            self.end_headers()
            body.seek(0)
            shutil.copyfileobj(body, self.wfile)

    def log_message(self, format: str, *args: object) -> None:
        """Log nothing, because the paths would reveal which requests the operator looks at."""


def serve(
    node: SignerNode, port: int | None, announce: Callable[[str, str], None], *, persistent: bool = False
) -> None:
    """Serve the page until the process is interrupted. With port 0 the system chooses a free port.

    Without a port, the page prefers the port to which the web console links.
    `announce` receives the page's URL and its access code, which is single-use unless the page is persistent.
    """
    server = PageServer.preferring(NODE_PAGE_PORT) if port is None else PageServer(port)
    with server.accepting():
        app = PageApp(node, server.origins, persistent=persistent)
        announce(server.origins[0], app.access_code)
        while True:
            server.process_next(app.respond, app.do_periodic_work)

"""The generated proxy configurations keep /readyz and /metrics private, and replace forged headers."""

import ssl
import threading
from contextlib import closing
from http.client import HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from quorate.setup.proxies import write_configs
from tests.live.setup.proxies import make_certificate, running_proxy
from tests.services.server import free_port

pytestmark = pytest.mark.security

_FILES = {"caddy": "Caddyfile", "nginx": "nginx.conf"}
_FORGED = {"X-Forwarded-For": "203.0.113.7", "X-Forwarded-Proto": "http"}


class _AlwaysOk(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", "0")
        for name in _FORGED:
            self.send_header(f"Seen-{name}", ", ".join(self.headers.get_all(name, [])))
        self.end_headers()


@pytest.fixture(scope="module")
def web_port():
    """The port of a mock web process that serves every path."""
    with ThreadingHTTPServer(("127.0.0.1", 0), _AlwaysOk) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield server.server_port
        server.shutdown()


@pytest.fixture(scope="module", params=_FILES)
def get(request, tmp_path_factory, web_port):
    """A function that sends a request through the running proxy, and returns the response."""
    proxy, folder, port = request.param, tmp_path_factory.mktemp("proxy"), free_port()
    write_configs(folder, f"https://localhost:{port}", web_port)
    certificate, key = make_certificate(folder)
    context = ssl.create_default_context(cafile=str(certificate))

    def send(path, headers=()):
        with closing(HTTPSConnection("localhost", port, timeout=30, context=context)) as connection:
            connection.request("GET", path, headers=dict(headers))
            return connection.getresponse()

    with running_proxy(proxy, folder / _FILES[proxy], port, certificate, key, folder / "proxy"):
        yield send


def test_the_proxy_does_not_forward_readiness_or_metrics(get):
    expected = {
        "/readyz": 404,
        "/readyz?jobs=1": 404,
        "/metrics": 404,
        "/%6detrics": 404,
        "/livez": 200,
        "/v2/requests": 200,
    }
    assert {path: get(path).status for path in expected} == expected


def test_the_proxy_replaces_forged_x_forwarded_headers(get):
    response = get("/livez", _FORGED)
    assert [response.getheader(f"Seen-{name}") for name in _FORGED] == ["127.0.0.1", "https"]

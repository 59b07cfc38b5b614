"""The generated proxy configurations keep /readyz and /metrics private."""

import ssl
import threading
from http.client import HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from quorate.setup.proxies import write_configs
from tests.live.setup.proxies import make_certificate, running_proxy
from tests.services.server import free_port

pytestmark = pytest.mark.story


class _AlwaysOk(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()


@pytest.fixture
def web_port():
    """The port of a mock web process that serves every path."""
    with ThreadingHTTPServer(("127.0.0.1", 0), _AlwaysOk) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield server.server_port
        server.shutdown()


@pytest.mark.parametrize(("proxy", "file"), [("caddy", "Caddyfile"), ("nginx", "nginx.conf")])
def test_the_proxy_does_not_forward_readiness_or_metrics(tmp_path, web_port, proxy, file):
    port = free_port()
    write_configs(tmp_path, f"https://localhost:{port}", web_port)
    certificate, key = make_certificate(tmp_path)
    context = ssl.create_default_context(cafile=str(certificate))

    def status(path):
        connection = HTTPSConnection("localhost", port, timeout=30, context=context)
        try:
            connection.request("GET", path)
            return connection.getresponse().status
        finally:
            connection.close()

    expected = {
        "/readyz": 404,
        "/readyz?jobs=1": 404,
        "/metrics": 404,
        "/%6detrics": 404,
        "/livez": 200,
        "/v2/requests": 200,
    }
    with running_proxy(proxy, tmp_path / file, port, certificate, key, tmp_path / "proxy"):
        assert {path: status(path) for path in expected} == expected

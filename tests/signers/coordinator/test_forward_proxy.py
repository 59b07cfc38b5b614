"""A node behind a real forward proxy (tinyproxy), with a private CA and with passwords in URLs."""

import select
import socket
import ssl
import traceback
from base64 import b64encode
from contextlib import suppress

import pytest
import trustme

from signers import outbound_http
from signers.ca_paths import NETWORK_VARIABLES
from signers.coordinator.transport import JsonClient, TransportError
from signers.errors import NodeError
from signers.outbound_http import find_proxy
from signers.threads import start_thread
from signers.vertex_api.rule_server_client import RuleServerClient
from signers.workflow.notifications.notification_transport import make_sender
from tests.services import programs
from tests.services.server import Server, free_port, private_folder, running
from tests.signers.http_server import ENDED, reply, server, stream_handler

PASSWORD = "proxy-secret"
CA = trustme.CA()
CERTIFICATE = CA.issue_cert("127.0.0.1")


class Tinyproxy(Server):
    """A forward proxy on loopback that requires a login."""

    name = "tinyproxy"

    def command(self):
        settings = f"Port {self.port}\nListen 127.0.0.1\nLogLevel Connect\nBasicAuth alice {PASSWORD}\n"
        (self.folder / "conf").write_text(f'{settings}LogFile "{self.folder}/requests"\n')
        return programs.tinyproxy().command("tinyproxy", "-d", "-c", str(self.folder / "conf"))

    def ping(self):
        socket.create_connection(("127.0.0.1", self.port), timeout=5).close()

    def tunnels_to(self, url):
        """Return the number of tunnels that were requested to the server at `url`."""
        return (self.folder / "requests").read_text().count(f"CONNECT {url.removeprefix('https://')} ")


@pytest.fixture(scope="module")
def tinyproxy():
    with running(lambda: Tinyproxy(free_port(), private_folder(None))) as proxy:
        yield proxy


@pytest.fixture(autouse=True)
def _clean_environment(monkeypatch):
    for name in NETWORK_VARIABLES:
        monkeypatch.delenv(name, raising=False)


@pytest.fixture
def proxy(tinyproxy, monkeypatch, tmp_path):
    """The proxy in HTTPS_PROXY, with the private CA trusted. Servers on loopback count as remote."""
    CA.cert_pem.write_to_path(tmp_path / "ca.pem")
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
    monkeypatch.setenv(
        "HTTPS_PROXY", f"http://alice:{PASSWORD.replace('-', '%2D')}@127.0.0.1:{tinyproxy.port}"
    )
    monkeypatch.setattr(outbound_http, "is_loopback", lambda url: False)
    return tinyproxy


def test_requests_and_the_stream_use_the_proxy_and_the_server_never_sees_its_password(proxy):
    def handle(request, body):
        (stream_handler(["{}\n"], ENDED) if "stream" in request.path else reply({}))(request, body)

    with server(handle, CERTIFICATE) as (url, seen):
        client = JsonClient(url)
        assert [client.post("/node/v1/sync", b"{}", {}) for _ in range(2)] == [{}, {}]
        assert list(client.stream_lines("/node/v1/stream", b"{}", {})) == [b"{}"]
    assert proxy.tunnels_to(url) == 1
    for _, headers, _ in seen:
        assert headers["Host"] == url.removeprefix("https://")
        assert "authorization" not in str(headers).lower()


def test_notifications_and_rule_servers_use_the_proxy(proxy):
    with server(reply(b"token"), CERTIFICATE) as (url, seen):
        make_sender(url.replace("//", "//bob:p%40ss%2F%C3%BC@") + "/topic")("hello")
        assert RuleServerClient.__new__(RuleServerClient)._post(url, b"request") == "token"
    assert proxy.tunnels_to(url) == 2
    path, headers, _ = seen[0]
    assert (path, headers["Authorization"]) == (
        "/topic",
        f"Basic {b64encode('bob:p@ss/ü'.encode()).decode()}",
    )
    assert "Proxy-Authorization" not in headers


def test_a_proxy_can_be_reached_over_tls(proxy, monkeypatch):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    CERTIFICATE.configure_cert(context)

    def terminate_tls(listener):
        with (
            suppress(OSError),
            context.wrap_socket(listener.accept()[0], server_side=True) as near,
            socket.create_connection(("127.0.0.1", proxy.port)) as far,
        ):
            while ready := select.select([near, far], [], [], 30)[0]:
                if not (data := ready[0].recv(1 << 16)):
                    return
                (far if ready[0] is near else near).sendall(data)

    with socket.create_server(("127.0.0.1", 0)) as listener, server(reply({}), CERTIFICATE) as (url, _):
        start_thread(lambda: terminate_tls(listener))
        monkeypatch.setenv("HTTPS_PROXY", f"https://alice:{PASSWORD}@127.0.0.1:{listener.getsockname()[1]}")
        client = JsonClient(url)
        assert [client.post("/relay", b"{}", {}) for _ in range(2)] == [{}, {}]
    assert proxy.tunnels_to(url) == 1


@pytest.mark.parametrize(
    ("fault", "message"),
    [
        ("password", "proxy in HTTPS_PROXY.* 40[17] "),
        ("port", "proxy in HTTPS_PROXY.* refused"),
        ("certificate", "certificate verify failed.*set SSL_CERT_FILE"),
    ],
)
def test_a_failure_is_explained_without_the_password_and_nothing_is_sent(proxy, monkeypatch, fault, message):
    password = f"{PASSWORD}-mistyped" if fault == "password" else PASSWORD
    port = free_port() if fault == "port" else proxy.port
    monkeypatch.setenv("HTTPS_PROXY", f"alice:{password}@127.0.0.1:{port}")
    certificate = trustme.CA().issue_cert("127.0.0.1") if fault == "certificate" else CERTIFICATE
    with server(reply({}), certificate) as (url, seen):
        with pytest.raises(TransportError, match=message) as refused:
            JsonClient(url).post("/relay", b"{}", {})
        with pytest.raises(NodeError) as not_sent:
            make_sender(url.replace("//", f"//bob:{PASSWORD}@"))("hello")
    assert seen == []
    assert refused.value.certainly_not_done
    for error in (refused, not_sent):
        assert PASSWORD not in "".join(traceback.format_exception(error.value))


def test_no_proxy_leads_to_a_direct_connection(proxy, monkeypatch):
    monkeypatch.setenv("NO_PROXY", "example.com, 127.0.0.0/8")
    with server(reply({}), CERTIFICATE) as (url, _):
        assert JsonClient(url).post("/relay", b"{}", {}) == {}
    assert proxy.tunnels_to(url) == 0


@pytest.mark.parametrize(
    ("no_proxy", "host", "is_direct"),
    [
        ("", "q.example.com", False),
        ("", "localhost", True),
        ("", "[::1]:8443", True),
        ("*", "q.example.com", True),
        ("a.test,EXAMPLE.com", "q.example.com", True),
        (".example.com", "example.com", True),
        ("*.example.com", "q.example.com", True),
        ("example.com", "badexample.com", False),
        ("q.example.com:443", "q.example.com", True),
        ("q.example.com:443", "q.example.com:8443", False),
        ("192.0.2.0/24", "192.0.2.7", True),
        ("192.0.2.0/24,2.7", "198.51.2.7", False),
        ("2001:db8::443", "[2001:db8::443]", True),
        ("[2001:db8::1]:8443", "[2001:db8::1]:8443", True),
    ],
)
def test_loopback_and_no_proxy_hosts_bypass_the_proxy(monkeypatch, no_proxy, host, is_direct):
    monkeypatch.setenv("https_proxy", "http://proxy.example.com:3128")
    monkeypatch.setenv("no_proxy", no_proxy)
    assert (find_proxy(f"https://{host}") is None) == is_direct


@pytest.mark.parametrize(
    "address",
    [
        f"socks5://alice:{PASSWORD}@proxy:1080",
        f"http://alice:{PASSWORD}/x@proxy:3128",
        f"http://alice:12#{PASSWORD}@proxy:3128",
        f"http://alice:[{PASSWORD}]@proxy:3128",
        f"http://alice:{PASSWORD}@",
    ],
)
def test_an_unusable_proxy_is_refused_without_its_password(monkeypatch, address):
    monkeypatch.setenv("HTTPS_PROXY", address)
    with pytest.raises(NodeError) as caught:
        JsonClient("https://quorate.example.com")
    assert caught.value.code == "bad_proxy"
    assert PASSWORD not in "".join(traceback.format_exception(caught.value))

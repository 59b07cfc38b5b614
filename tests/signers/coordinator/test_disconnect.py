"""After a sleep, a node breaks its TLS connections from another thread."""

import threading

import pytest
import trustme

from signers.coordinator.transport import JsonClient, TransportError
from tests.signers.http_server import reply, server


def test_a_blocked_request_fails_without_a_timeout_and_is_not_sent_again(tmp_path, monkeypatch):
    authority, failed = trustme.CA(), threading.Event()
    authority.cert_pem.write_to_path(tmp_path / "ca.pem")
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))

    def handle(request, body):
        if request.path == "/blocked":
            client.disconnect()
            failed.wait(60)
            request.close_connection = True
        else:
            reply({})(request, body)

    with server(handle, authority.issue_cert("127.0.0.1")) as (url, calls):
        client = JsonClient(url)
        client.post("/before", b"{}", {})
        with pytest.raises(TransportError, match="was interrupted"):
            client.post("/blocked", b"{}", {})
        failed.set()
        assert client.post("/after", b"{}", {}) == {}
    assert [path for path, _, _ in calls] == ["/before", "/blocked", "/after"]

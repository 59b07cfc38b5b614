"""The client's use of the environment's certificates and proxies on a loopback address."""

import httpx2
import pytest
import trustme

from client.endpoint import ApiEndpoint
from tests.signers.http_server import reply, server


def test_a_loopback_address_uses_ssl_cert_file_but_no_proxy(tmp_path, monkeypatch):
    def send(url):
        with httpx2.Client(**ApiEndpoint(url, "11" * 32, "22" * 32).options()) as http:
            return http.post(url, json={})

    authority = trustme.CA()
    authority.cert_pem.write_to_path(tmp_path / "ca.pem")
    with server(reply({}), authority.issue_cert("127.0.0.1")) as (url, _), server(reply({})) as (proxy, seen):
        monkeypatch.setenv("https_proxy", proxy)
        monkeypatch.setenv("no_proxy", "")
        with pytest.raises(httpx2.ConnectError, match="CERTIFICATE_VERIFY_FAILED"):
            send(url)
        monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
        assert (send(url).status_code, seen) == (200, [])

"""A provider that cannot be reached is reported with the cause, and without any part of its URL."""

import socket
import ssl
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import httpx2
import pytest
import trustme
from django.conf import settings

from quorate.evm.provider import RpcProvider
from quorate.networks.providers import failover
from quorate.payments.errors import ProviderUnavailable

AUTHORITY = trustme.CA()


def refusal(monkeypatch, port):
    trusted = ssl.create_default_context()
    AUTHORITY.configure_trust(trusted)
    url = f"https://me:hunter2@127.0.0.1:{port}/hunter2?hunter2"
    monkeypatch.setitem(settings.QUORATE, "ETHEREUM_NODES", {1: url})
    with httpx2.Client(verify=trusted, trust_env=False) as client:
        monkeypatch.setattr(failover, "_client", lambda: client)
        with pytest.raises(ProviderUnavailable) as raised:
            RpcProvider(1).latest_block()
    assert "hunter2" not in raised.value.message
    return raised.value.message


def test_a_closed_port_is_named(monkeypatch, caplog):
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        assert "the connection was refused" in refusal(monkeypatch, unused.getsockname()[1])
    assert "hunter2" not in caplog.text


@pytest.mark.parametrize(
    ("certificate", "cause"),
    [
        (trustme.CA().issue_cert("127.0.0.1"), "unable to get local issuer certificate"),
        (AUTHORITY.issue_cert("other.example"), "IP address mismatch"),
    ],
    ids=["unknown authority", "other host"],
)
def test_an_untrusted_certificate_is_named(monkeypatch, certificate, cause):
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    certificate.configure_cert(tls)

    def serve():
        while True:
            with server.accept()[0] as peer, suppress(OSError):
                tls.wrap_socket(peer, server_side=True).close()

    with socket.create_server(("127.0.0.1", 0)) as server, ThreadPoolExecutor(1) as pool:
        pool.submit(serve)
        try:
            message = refusal(monkeypatch, server.getsockname()[1])
        finally:
            server.shutdown(socket.SHUT_RDWR)
    assert f"the TLS certificate could not be verified: {cause}" in message
    assert "not valid for" not in message

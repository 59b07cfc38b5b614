"""The system's proxy and trust store, and the overrides that the desktop app keeps."""

import os
from unittest.mock import patch

import pytest
import trustme
import truststore

from signers import network_overrides
from signers.ca_paths import NETWORK_VARIABLES
from signers.coordinator.transport import HttpTransport, TransportError
from signers.outbound_http import find_proxy, new_system_context
from signers.platforms import desktop, files
from signers.store.engine.encryption import write_new_private_file
from tests.signers.http_server import reply, server
from tests.signers.platforms.helpers import signer

URL = "https://quorate.example.com"


def clear_variables():
    for name in NETWORK_VARIABLES:
        os.environ.pop(name, None)


@pytest.fixture(autouse=True)
def environment():
    with patch.dict(os.environ):
        clear_variables()
        yield


@pytest.mark.core
@pytest.mark.parametrize(
    ("system", "variables", "url", "port"),
    [
        ("http://127.0.0.1:1", {}, URL, 1),
        ("http://127.0.0.1:1", {"HTTPS_PROXY": "127.0.0.1:2"}, URL, 2),
        ("http://127.0.0.1:1", {"NO_PROXY": "example.com"}, URL, None),
        ("http://127.0.0.1:1", {}, "https://intranet", None),
        ("http://127.0.0.1:1", {}, "https://localhost", None),
        ("socks4://127.0.0.1:1", {}, URL, None),
    ],
)
def test_the_proxy_of_the_system_applies_unless_it_is_overridden(monkeypatch, system, variables, url, port):
    monkeypatch.setattr("urllib.request.getproxies", lambda: {"https": system})
    monkeypatch.setattr("urllib.request.proxy_bypass", lambda host: host == "intranet")
    os.environ.update(variables)
    proxy = find_proxy(url)
    assert (proxy and proxy.url.port) == port


@pytest.mark.parametrize(
    ("is_trusted", "sends_root", "name", "connects"),
    [
        pytest.param(True, True, "localhost", True, id="trusted_root_that_is_sent"),
        pytest.param(True, False, "localhost", True, id="trusted_root_that_is_not_sent"),
        pytest.param(False, True, "localhost", False, id="unknown_root_that_is_sent"),
        pytest.param(False, False, "localhost", False, id="unknown_root_that_is_not_sent"),
        pytest.param(True, False, "other.example.com", False, id="other_name"),
    ],
)
def test_the_system_verifies_the_certificate_and_its_name(
    monkeypatch, tmp_path, is_trusted, sends_root, name, connects
):
    authority, real = trustme.CA(), truststore.SSLContext
    certificate = authority.issue_cert(name)
    if sends_root:
        chain = certificate.private_key_and_cert_chain_pem.bytes() + authority.cert_pem.bytes()
        certificate.private_key_and_cert_chain_pem = trustme.Blob(chain)

    def with_authority(protocol):
        context = real(protocol)
        if is_trusted:
            context.load_verify_locations(cadata=authority.cert_pem.bytes().decode())
        return context

    monkeypatch.setattr(desktop, "VERIFIES_CERTIFICATES", True)
    monkeypatch.setattr(truststore, "SSLContext", with_authority)
    monkeypatch.setattr("signers.cli.self_test.CHECKS", {})
    with server(reply({}, 503), certificate) as (address, seen):
        # Wine's verifier matches no IP address in a certificate.
        url = address.replace("127.0.0.1", "localhost")
        with pytest.raises(TransportError):
            HttpTransport(url, "node", lambda _: bytes(64)).peers()
        assert bool(seen) == connects
        assert (signer(tmp_path, "self-test", "--coordinator", url).exit_code == 0) == connects


@pytest.mark.core
def test_a_ca_file_of_the_holder_replaces_the_system_but_the_default_of_the_bundle_does_not(monkeypatch):
    monkeypatch.setattr(desktop, "VERIFIES_CERTIFICATES", True)
    os.environ["SSL_CERT_FILE"] = "/etc/ssl/cert.pem"
    assert isinstance(new_system_context(), truststore.SSLContext)
    os.environ["SSL_CERT_FILE"] = "team.pem"
    assert new_system_context() is None


@pytest.mark.core
def test_kept_variables_apply_to_later_commands_unless_these_have_their_own(tmp_path):
    (folder := tmp_path / "node.app").mkdir()
    os.environ.update(https_proxy="http://a:b=c@proxy", SSL_CERT_FILE="ca.pem", SSL_CERT_DIR="/etc/ssl/certs")
    network_overrides.apply_overrides(folder, keep=True)
    kept = {"HTTPS_PROXY": "http://a:b=c@proxy", "SSL_CERT_FILE": os.path.abspath("ca.pem")}
    assert network_overrides.read_overrides(folder) == kept
    assert files.is_private(folder / "network.env")
    clear_variables()
    os.environ.update(HTTPS_PROXY="http://other", SSL_CERT_FILE="/etc/ssl/cert.pem")
    signer(tmp_path / "node", "keys")
    assert (find_proxy(URL).url.host, os.environ["SSL_CERT_FILE"]) == ("other", kept["SSL_CERT_FILE"])


def test_the_file_may_be_written_by_hand(tmp_path):
    write_new_private_file(
        tmp_path / "network.env", '# Office\r\n\r\nno_proxy = "a,b"\r\n'.encode("utf-8-sig")
    )
    assert network_overrides.read_overrides(tmp_path) == {"NO_PROXY": "a,b"}


@pytest.mark.core
@pytest.mark.parametrize("line", [b"PATH=secret", b"http://a:secret@proxy", b"HTTPS_PROXY"])
def test_any_other_line_is_reported_without_being_quoted_and_stops_no_command(tmp_path, line):
    write_new_private_file(tmp_path / "network.env", line)
    network_overrides.apply_overrides(tmp_path, keep=True)
    shown = network_overrides.describe_overrides(tmp_path)
    assert ("line 1 of" in shown, "secret" in shown) == (True, False)
    assert (tmp_path / "network.env").read_bytes() == line

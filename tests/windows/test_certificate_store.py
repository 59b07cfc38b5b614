"""A Windows node trusts the CAs in the system's certificate store."""

import pytest
import trustme
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from tests.signers.http_server import reply, server

pytestmark = pytest.mark.campaign

# 10 is CERT_STORE_PROV_SYSTEM_W, and 0x20000 is CERT_SYSTEM_STORE_LOCAL_MACHINE.
_ADD_ROOT = """
import ctypes, sys
crypt32, root = ctypes.WinDLL("crypt32"), bytes.fromhex(sys.argv[1])
crypt32.CertOpenStore.restype = ctypes.c_void_p
store = ctypes.c_void_p(crypt32.CertOpenStore(ctypes.c_void_p(10), 0, None, 0x20000, "Root"))
assert crypt32.CertAddEncodedCertificateToStore(store, 1, root, len(root), 1, None)
assert crypt32.CertCloseStore(store, 0)
"""
_CONNECT = """
import os, sys
from signers.outbound_http import open_pool
from signers.ca_paths import NETWORK_VARIABLES
for name in NETWORK_VARIABLES:
    os.environ.pop(name, None)
open_pool(sys.argv[1]).request("POST", sys.argv[1], body=b"{}")
"""


def test_a_server_is_refused_until_its_ca_is_in_the_certificate_store(windows):
    authority = trustme.CA()
    root, certificate = authority.cert_pem.bytes(), authority.issue_cert("localhost")
    # The server sends its root, because Wine's verifier accepts a chain that lacks one.
    chain = certificate.private_key_and_cert_chain_pem.bytes() + root
    certificate.private_key_and_cert_chain_pem = trustme.Blob(chain)
    with server(reply({}), certificate) as (address, seen):
        url = address.replace("127.0.0.1", "localhost")
        refused = windows.run(windows.python, "-c", _CONNECT, url)
        assert ("SSLCertVerificationError" in refused.stderr, seen) == (True, []), refused.stderr

        encoded = x509.load_pem_x509_certificate(root).public_bytes(Encoding.DER)
        added = windows.run(windows.python, "-c", _ADD_ROOT, encoded.hex())
        assert added.returncode == 0, added.stderr
        accepted = windows.run(windows.python, "-c", _CONNECT, url)
        assert (accepted.returncode, len(seen)) == (0, 1), accepted.stderr

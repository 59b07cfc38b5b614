"""The places of trusted certificates, and the network variables. This can be imported before OpenSSL."""

import os

CA_FOLDER = "/etc/ssl/certs"
# These are the files of Debian and Arch, Fedora, openSUSE, and macOS.
CA_FILES = (
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
)
# These environment variables decide whether the node can reach a server. OpenSSL reads the last two.
NETWORK_VARIABLES = ("https_proxy", "HTTPS_PROXY", "no_proxy", "NO_PROXY", "SSL_CERT_FILE", "SSL_CERT_DIR")


def is_overridden(name: str) -> bool:
    """Return whether one of the `NETWORK_VARIABLES` is set, other than to a default of the bundle."""
    return os.environ.get(name, "") not in ("", os.devnull, CA_FOLDER, *CA_FILES)

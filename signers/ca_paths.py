"""Where systems keep their trusted certificates. This imports nothing, so it can be read before OpenSSL."""

CA_FOLDER = "/etc/ssl/certs"
# These are the files of Debian and Arch, Fedora, openSUSE, and macOS.
CA_FILES = (
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
)

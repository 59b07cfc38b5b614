"""The guard that keeps a Python process of the tests from reaching another host.

The pytest plugin puts this folder on PYTHONPATH, so Python imports this file at the start of each process
that a test starts. Some of them run an older release, so the file imports only the standard library.
"""

import errno
import functools
import ipaddress
import os
import socket
import sys

# The network namespace in which pytest started. Any other namespace was made by a test.
NAMESPACE_VARIABLE = "QUORATE_TEST_NAMESPACE"
# The names and addresses of the servers that the contributor has chosen, separated by spaces.
HOSTS_VARIABLE = "QUORATE_TEST_HOSTS"
_RULE = "Tests may reach only loopback, Unix sockets and their own network namespaces."
# The methods of a socket that name a peer, and the number of arguments from which the last one is an address.
_METHODS = {"connect": 1, "connect_ex": 1, "sendto": 2, "sendmsg": 4}
_RESOLVERS = ("getaddrinfo", "gethostbyname", "gethostbyname_ex")


def install():
    """Make this process refuse connections to other hosts, and lookups of their names."""
    if hasattr(socket.getaddrinfo, "__wrapped__"):
        return
    for name, count in _METHODS.items():
        if hasattr(socket.socket, name):
            setattr(socket.socket, name, _guard_method(getattr(socket.socket, name), count))
    for name in _RESOLVERS:
        setattr(socket, name, _guard_resolver(getattr(socket, name)))


def current_namespace():
    """Return the identity of this thread's network namespace, or "" where it cannot be read."""
    try:
        return os.readlink("/proc/thread-self/ns/net")
    except OSError:
        return ""


def check_host(host):
    """Raise PermissionError unless a test may connect to this name or address."""
    if not _is_allowed(_as_text(host)):
        raise PermissionError(errno.EPERM, f"The connection to {host} was refused. {_RULE}")


def _guard_method(method, count):
    @functools.wraps(method)
    def guarded(self, *arguments):
        names_peer = len(arguments) >= count and isinstance(arguments[-1], tuple)
        if names_peer and self.family in (socket.AF_INET, socket.AF_INET6):
            check_host(arguments[-1][0])
        return method(self, *arguments)

    return guarded


def _guard_resolver(resolve):
    @functools.wraps(resolve)
    def guarded(host, *arguments, **options):
        name = _as_text(host)
        if _parse_address(name) is None and not _is_allowed(name):
            raise socket.gaierror(socket.EAI_NONAME, f"The name {name} was not looked up. {_RULE}")
        return resolve(host, *arguments, **options)

    return guarded


def _is_allowed(host):
    address = _parse_address(host)
    # Linux sends a connection to the unspecified address to loopback.
    if address is not None and (address.is_loopback or address.is_unspecified):
        return True
    return (
        host.lower().rstrip(".").rpartition(".")[2] == "localhost"
        or host in ("", *os.environ.get(HOSTS_VARIABLE, "").split())
        or current_namespace() not in ("", os.environ.get(NAMESPACE_VARIABLE))
        # The tests of installations get their packages from the configured index.
        or "pip._internal" in sys.modules
    )


def _parse_address(host):
    """Return the IP address that the text spells, in any form that the C library accepts, or else None."""
    try:
        address = ipaddress.ip_address(host if ":" in host else socket.inet_aton(host))
    except OSError, ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address


def _as_text(host):
    return host.decode(errors="replace") if isinstance(host, bytes | bytearray) else host or ""


if __name__ == "sitecustomize" and NAMESPACE_VARIABLE in os.environ:
    install()

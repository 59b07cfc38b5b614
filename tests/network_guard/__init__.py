"""The guard against connections to other hosts. Benchmarks import it in an environment without pytest.

It refuses connections and name lookups in pytest and in the Python processes that inherit its `PYTHONPATH`,
and Chromium gets the same rule. pip is exempt, because some tests install packages. The guard cannot see
Firefox, programs in other languages, or the sockets that libpq and uvloop open in a subprocess.
"""

# The guard's rule for Chromium, which also applies it to IP addresses.
CHROMIUM_ARGUMENT = "--host-resolver-rules=MAP * ~NOTFOUND, " + ", ".join(
    f"EXCLUDE {host}" for host in ("localhost", "*.localhost", "127.0.0.*", "::1")
)

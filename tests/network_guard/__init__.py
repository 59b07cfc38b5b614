"""The guard against connections to other hosts. Benchmarks import it in an environment without pytest."""

# The guard's rule for Chromium, which also applies it to IP addresses.
CHROMIUM_ARGUMENT = "--host-resolver-rules=MAP * ~NOTFOUND, " + ", ".join(
    f"EXCLUDE {host}" for host in ("localhost", "*.localhost", "127.0.0.*", "::1")
)

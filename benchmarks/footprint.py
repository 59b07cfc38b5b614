"""The memory and the TCP connections of a process, read from Linux's /proc."""

import contextlib
from pathlib import Path


def resident_megabytes(pid: int) -> float:
    """Return the process's resident memory, without shared memory such as Postgres's buffers."""
    status = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
    kibibytes = sum(int(status.get(name, "0").split()[0]) for name in ("RssAnon", "RssFile"))
    return kibibytes * 1024 / 1e6


def count_connections(pid: int, port: int) -> int:
    """Return the number of IPv4 connections that the process has opened to `port`."""
    files = set()
    for descriptor in Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            files.add(str(descriptor.readlink()))
    # The third column is the remote address in hex, and the tenth is the socket's inode.
    sockets = map(str.split, Path(f"/proc/{pid}/net/tcp").read_text().splitlines()[1:])
    return sum(row[2].endswith(f":{port:04X}") and f"socket:[{row[9]}]" in files for row in sockets)

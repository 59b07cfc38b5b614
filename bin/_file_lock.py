"""The lock with which installers in separate processes wait for each other."""

import fcntl
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path


@contextmanager
def hold(path: Path, *, shared: bool = False) -> Iterator[int]:
    """Hold the lock file `path`, and yield its descriptor. Only `shared` holders can run at the same time."""
    mode = fcntl.LOCK_SH if shared else fcntl.LOCK_EX
    # The kernel releases the lock when the last process with this descriptor exits, for whatever reason.
    with path.open("w") as lock:
        try:
            fcntl.flock(lock, mode | fcntl.LOCK_NB)
        except BlockingIOError:
            print("Waiting for another bin/ command to finish installing ...", file=sys.stderr, flush=True)
            fcntl.flock(lock, mode)
        yield lock.fileno()

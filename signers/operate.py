"""Running a node as a process: one per state folder, stopped by SIGTERM or SIGINT, no core dumps."""

import gc
import logging
import os
import resource
import signal
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import FrameType

from signers import __version__
from signers.errors import NodeError
from signers.store.sealing import Secret
from signers.store.store import Store
from signers.vault.node import Node

log = logging.getLogger("quorate.node")


class Stopped(BaseException):
    """A signal asked the node to stop. Safe anywhere: an unfinished transaction rolls back, as after a kill
    (R23)."""


def forbid_core_dumps() -> None:
    """A crash must not write shares to a file."""
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))


def log_to_stderr() -> None:
    """How every process of a node logs."""
    # The format shows none of these, and looking them up took half the time of a line.
    logging.logThreads = logging.logProcesses = logging.logMultiprocessing = False
    logging._srcfile = None  # as "Optimization" in Python's Logging HOWTO says
    logging.basicConfig(
        stream=sys.stderr,
        level=logging.INFO,
        format="%(asctime)s %(levelname)s %(name)s %(message)s",
        force=True,
    )


def run_node(store: Store, secret: Secret, state_dir: Path) -> None:
    """Serve requests until stopped. Raises NodeError already_running, and what unlocking raises."""
    with serving(store, state_dir):
        node = Node.unlock(store, secret, state_dir)
        log.info("event=started node=%s software=%s", node.identity.node_id, __version__)
        # The program itself lives as long as the process: no collection need go through it again.
        gc.freeze()
        node.run(time.sleep)


@contextmanager
def serving(store: Store, state_dir: Path) -> Iterator[None]:
    """Be the one process that serves this folder; a signal ends the block. Raises NodeError
    already_running."""
    log_to_stderr()
    if not store.database.lock():
        raise NodeError("already_running", "another process runs this node")
    pid_file = state_dir / "node.pid"
    try:
        with stopping():
            pid_file.write_text(f"{os.getpid()}\n")
            yield
    except Stopped:
        log.info("event=stopped_by_signal")
    finally:
        pid_file.unlink(missing_ok=True)


@contextmanager
def stopping() -> Iterator[None]:
    """SIGTERM and SIGINT raise Stopped inside."""

    def stop(signum: int, frame: FrameType | None) -> None:
        # A second signal must not interrupt the clean end.
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, signal.SIG_IGN)
        raise Stopped

    before = {number: signal.signal(number, stop) for number in (signal.SIGTERM, signal.SIGINT)}
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)

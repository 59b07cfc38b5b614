"""The node's process: one instance per state folder, and shutdown on SIGTERM or SIGINT."""

import gc
import logging
import os
import signal
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import FrameType

from signers import __version__
from signers.errors import NodeError
from signers.platforms import processes
from signers.store.engine.encryption import UnlockSecret
from signers.store.store import NodeStore
from signers.workflow.node import SignerNode

log = logging.getLogger("quorate.node")

LOG_FORMAT = "%(asctime)s %(levelname)s %(name)s %(message)s"


class StopSignal(BaseException):
    """The exception that SIGTERM and SIGINT raise to stop the node.

    It is safe at any point, because an unfinished transaction rolls back just as it does after a kill (R23).
    """


def log_to_stderr() -> None:
    """Configure logging to stderr in the format that all node processes use."""
    # The format uses none of these fields, and looking them up took half the time of logging a line.
    logging.logThreads = logging.logProcesses = logging.logMultiprocessing = False
    logging._srcfile = None  # See "Optimization" in Python's Logging HOWTO.
    logging.basicConfig(
        stream=sys.stderr,
        level=logging.INFO,
        format=LOG_FORMAT,
        force=True,
    )


def run_node(store: NodeStore, secret: UnlockSecret, state_dir: Path) -> None:
    """Unlock the node and process requests until it is stopped.

    Raises NodeError `already_running`, or the errors of `SignerNode.unlock`.
    """
    with node_process(store, state_dir):
        node = SignerNode.unlock(store, secret, state_dir)
        log.info("event=started node=%s software=%s", node.identity.node_id, __version__)
        # The objects created so far live as long as the process, so the garbage collector can skip them.
        gc.freeze()
        node.run(time.sleep)


@contextmanager
def node_process(store: NodeStore, state_dir: Path) -> Iterator[None]:
    """Run the block as the only process of this node, with logging and a PID file.

    SIGTERM or SIGINT ends the block cleanly. Raises NodeError `already_running`.
    """
    log_to_stderr()
    if not store.database.lock():
        raise NodeError("already_running", "another process is already running this node")
    pid_file = state_dir / "node.pid"
    try:
        with raise_on_stop_signal():
            pid_file.write_text(f"{os.getpid()}\n")
            yield
    except StopSignal:
        log.info("event=stopped_by_signal")
    finally:
        pid_file.unlink(missing_ok=True)


@contextmanager
def raise_on_stop_signal() -> Iterator[None]:
    """Make SIGTERM and SIGINT raise `StopSignal` inside the block."""

    def stop(signum: int, frame: FrameType | None) -> None:
        # A second signal must not interrupt the clean shutdown.
        for number in processes.STOP_SIGNALS:
            signal.signal(number, signal.SIG_IGN)
        raise StopSignal

    previous_handlers = {number: signal.signal(number, stop) for number in processes.STOP_SIGNALS}
    try:
        yield
    finally:
        for number, handler in previous_handlers.items():
            signal.signal(number, handler)

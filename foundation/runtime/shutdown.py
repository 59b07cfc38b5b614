"""Graceful shutdown: a flag that ends long polls and streams, for which the server would otherwise wait."""

import asyncio
import signal
import threading
from types import FrameType

from foundation.runtime import pubsub

_requested = threading.Event()


def is_requested() -> bool:
    """Return whether this process has received SIGTERM or SIGINT."""
    return _requested.is_set()


def install_signal_handlers() -> None:
    """Wrap the server's SIGTERM and SIGINT handlers. Call this in its event loop once they are installed."""
    loop = asyncio.get_running_loop()
    if threading.current_thread() is not threading.main_thread():
        return  # another program embeds the server and handles signals itself

    for number in (signal.SIGTERM, signal.SIGINT):
        handle = signal.getsignal(number)
        if not callable(handle):
            continue

        def stop(signum: int, frame: FrameType | None, handle: object = handle) -> None:
            # Defer this to the event loop, because the signal may have interrupted code that holds the
            # pub/sub lock.
            loop.call_soon_threadsafe(_begin_shutdown)
            if callable(handle):
                handle(signum, frame)

        signal.signal(number, stop)


def _begin_shutdown() -> None:
    _requested.set()
    pubsub.wake_all()

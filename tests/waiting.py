"""Polling for a condition that another thread or process brings about."""

import time
from contextlib import suppress


def wait_for(probe, what="a condition", seconds=180, *, ignoring=(), logs_of=None):
    """Return the first truthy result of `probe`. Raise AssertionError if there is none within `seconds`.

    The exceptions in `ignoring` count as no result, until the time is over. If `logs_of` is a
    `ProcessSupervisor`, the error includes the end of each of its processes' logs.
    """
    began = time.monotonic()
    while (waited := time.monotonic() - began) < seconds:
        with suppress(*ignoring):
            if value := probe():
                return value
        time.sleep(min(poll_interval(waited), seconds - waited))
    if value := probe():
        return value
    children = logs_of.children.values() if logs_of else ()
    logs = "".join(f"\n--- {each.name}\n{each.log_tail()}" for each in children)
    raise AssertionError(f"waited {seconds:g} s for {what}{logs}")


def poll_interval(waited: float) -> float:
    """Return the seconds until the next poll. The interval grows, because constant polling slows a busy
    machine.
    """
    return max(0.05, waited / 10)

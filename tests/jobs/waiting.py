"""Waiting for what another thread does."""

import time

PATIENCE_S = 60


def wait_until(condition):
    end = time.monotonic() + PATIENCE_S
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.02)

"""Requests keep to the operator's rate, and slow down after a rate limit."""

from types import SimpleNamespace

import pytest

from quorate.networks.providers import pacing


def test_a_rate_limit_slows_the_requests_down_once_and_successes_restore_the_set_rate(monkeypatch):
    sleeps = [1.0]
    monkeypatch.setattr(pacing, "time", SimpleNamespace(monotonic=lambda: sum(sleeps), sleep=sleeps.append))
    pacer = pacing.Pacer(10)

    def measure_interval():
        pacer.wait("eth_call")
        pacer.wait("eth_call")
        return sleeps[-1]

    assert measure_interval() == pytest.approx(0.1)
    for _ in range(8):
        pacer.slow_down(1.0)
    assert measure_interval() == pytest.approx(0.15)
    for _ in range(20):
        pacer.speed_up()
    assert measure_interval() == pytest.approx(0.1)

"""The rate limits in the production settings: 0 disables the limits of the API and of the web console."""

import runpy

import pytest
from django.core.exceptions import ImproperlyConfigured

from foundation.runtime import rate_limiter
from tests.config.settings.environments import VALID_ENVIRONMENT


def load_limits(monkeypatch, **changes):
    for name, value in (VALID_ENVIRONMENT | changes).items():
        monkeypatch.setenv(name, value)
    return runpy.run_module("config.settings.production")["QUORATE"]


@pytest.mark.parametrize("name", ["API_RATE", "PAGE_RATE"])
def test_a_rate_of_zero_disables_the_limit(monkeypatch, name):
    rate = load_limits(monkeypatch, **{name: "0"})[name]
    assert rate == 0
    assert not any(rate_limiter.consume(name, per_second=rate, burst=1) for _ in range(10))


@pytest.mark.parametrize("value", ["-1", "00", "1.5", "off"])
def test_an_invalid_rate_is_rejected(monkeypatch, value):
    with pytest.raises(ImproperlyConfigured, match=r"API_RATE .* or 0 for no limit"):
        load_limits(monkeypatch, API_RATE=value)


@pytest.mark.parametrize("name", ["API_BURST", "JOB_LEASE_S"])
def test_zero_is_refused_for_limits_that_are_not_rates(monkeypatch, name):
    with pytest.raises(ImproperlyConfigured, match=f"{name} .* greater than zero"):
        load_limits(monkeypatch, **{name: "0"})

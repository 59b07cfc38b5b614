"""Prometheus metrics. They are read from the database at scrape time, so that they cover all processes."""

from collections.abc import Callable, Iterable, Iterator
from importlib import import_module
from importlib.util import find_spec

from django.apps import apps
from prometheus_client import CollectorRegistry, generate_latest
from prometheus_client.core import Metric

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"


class _AppMetricsCollector:
    """A Prometheus collector that calls `collect()` in the `metrics` module of every app that has one."""

    def collect(self) -> Iterator[Metric]:
        for config in apps.get_app_configs():
            name = f"{config.name}.metrics"
            if not config.name.startswith("django.") and find_spec(name) is not None:
                collect: Callable[[], Iterable[Metric]] = import_module(name).collect
                yield from collect()


def render_metrics() -> bytes:
    """Return the current values of all metrics in Prometheus' text format."""
    registry = CollectorRegistry(auto_describe=False)
    registry.register(_AppMetricsCollector())
    return generate_latest(registry)

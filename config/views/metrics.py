"""Prometheus metrics. They are read from the database at scrape time, so that they cover all processes."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from importlib import import_module
from importlib.util import find_spec

from django.apps import apps
from django.db.models import Count, Min
from prometheus_client import CollectorRegistry, generate_latest
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from redis.exceptions import RedisError

from config.views.readiness import check_readiness_blocking
from foundation.runtime import db_clock, job_failures, jobs
from foundation.runtime.gauges import build_gauge

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"


class _AppMetricsCollector:
    """A Prometheus collector for readiness, jobs and `collect()` in each app's `metrics` module."""

    def collect(self) -> Iterator[Metric]:
        yield from _collect_readiness()
        yield from _collect_jobs()
        for config in apps.get_app_configs():
            name = f"{config.name}.metrics"
            if not config.name.startswith("django.") and find_spec(name) is not None:
                collect: Callable[[], Iterable[Metric]] = import_module(name).collect
                yield from collect()


def _collect_readiness() -> Iterator[Metric]:
    checks = check_readiness_blocking().checks
    yield build_gauge(
        "quorate_check_failed",
        "1 if this check of /readyz has failed in the web process that was scraped, otherwise 0.",
        "check",
        {name: result == "failed" for name, result in checks.items()},
    )
    yield GaugeMetricFamily(
        "quorate_access_gate_closed",
        "1 if no request is served, because a restore may have brought withdrawn access back.",
        value=checks.get("access") == "closed",
    )


def _collect_jobs() -> Iterator[Metric]:
    """Yield the same metrics for every kind of job."""
    labels, now = ["kind", "queue"], db_clock.now()
    due = GaugeMetricFamily("quorate_jobs_due", "Rows that are due and have no worker.", labels=labels)
    delay = GaugeMetricFamily(
        "quorate_jobs_delay_seconds",
        "Seconds for which the oldest of these rows has been due.",
        labels=labels,
    )
    failures = CounterMetricFamily(
        "quorate_job_failures",
        "Steps that raised an error, lost their lease or ran for more than JOB_STEP_S.",
        labels=[*labels, "reason"],
    )
    counts = None
    with suppress(RedisError):
        counts = job_failures.read_counts()
    for kind in jobs.list_kinds():
        found = kind.select_due().aggregate(count=Count("pk"), oldest=Min(kind.due_at, default=now))
        due.add_metric([kind.name, kind.queue], found["count"])
        delay.add_metric([kind.name, kind.queue], max(0.0, (now - found["oldest"]).total_seconds()))
        if counts is not None:
            for reason in job_failures.REASONS:
                failures.add_metric([kind.name, kind.queue, reason], counts[f"{kind.name} {reason}"])
    yield from (due, delay, failures)


def render_metrics() -> bytes:
    """Return the current values of all metrics in Prometheus' text format."""
    registry = CollectorRegistry(auto_describe=False)
    registry.register(_AppMetricsCollector())
    return generate_latest(registry)

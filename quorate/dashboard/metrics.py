"""Prometheus metrics for the backlogs of pruning and of the search index, and for keys at risk."""

from collections.abc import Iterator, Mapping

from django.utils import timezone
from prometheus_client.core import GaugeMetricFamily, Metric

from quorate.dashboard import retention
from quorate.search import index
from quorate.status.vault_health import count_keys_at_risk
from tss import retention as request_retention


def collect() -> Iterator[Metric]:
    """Yield how far pruning and the search index are behind, and how many keys are at risk."""
    now = timezone.now()
    yield _by_kind(
        "quorate_pruning_backlog_seconds",
        "Seconds for which the oldest expired row has been waiting for its deletion, or 0 if there is none.",
        request_retention.measure_backlog(now) | retention.measure_backlog(now),
    )
    yield _by_kind(
        "quorate_search_backlog_seconds",
        "Seconds of history that the search index lacks: new events, and requests from before the index.",
        index.measure_backlog(now),
    )
    yield GaugeMetricFamily(
        "quorate_vaults_at_risk",
        "Number of vaults that may hold money, and whose key one lost disk would cost.",
        count_keys_at_risk(),
    )


def _by_kind(name: str, description: str, seconds: Mapping[str, float]) -> Metric:
    gauge = GaugeMetricFamily(name, description, labels=["kind"])
    for kind, value in seconds.items():
        gauge.add_metric([kind], value)
    return gauge

"""Prometheus metrics for the backlogs of pruning and of the search index, and for keys at risk."""

from collections.abc import Iterator

from django.utils import timezone
from prometheus_client.core import GaugeMetricFamily, Metric

from foundation.runtime.gauges import build_gauge
from quorate.dashboard import retention
from quorate.search import index
from quorate.status.vault_health import count_keys_at_risk
from tss import retention as request_retention


def collect() -> Iterator[Metric]:
    """Yield how far pruning and the search index are behind, and how many keys are at risk."""
    now = timezone.now()
    yield build_gauge(
        "quorate_pruning_backlog_seconds",
        "Seconds for which the oldest expired row has been waiting for its deletion, or 0 if there is none.",
        "kind",
        request_retention.measure_backlog(now) | retention.measure_backlog(now),
    )
    yield build_gauge(
        "quorate_search_backlog_seconds",
        "Seconds of history that the search index lacks: new events, and requests from before the index.",
        "kind",
        index.measure_backlog(now),
    )
    yield GaugeMetricFamily(
        "quorate_vaults_at_risk",
        "Number of vaults that may hold money, and whose key one lost disk would cost.",
        count_keys_at_risk(),
    )

"""Prometheus metrics of webhook deliveries."""

from collections.abc import Iterator
from datetime import timedelta

from django.db.models import Count, Min
from django.utils import timezone
from prometheus_client.core import GaugeMetricFamily, Metric

from foundation.events.models import Attempt, Delivery, WebhookEndpoint
from foundation.runtime.gauges import build_gauge

# Only this many of the newest attempts are counted, which keeps the metric cheap on a busy coordinator.
_MAX_ATTEMPTS = 10_000
_HOUR = timedelta(hours=1)


def collect() -> Iterator[Metric]:
    """Yield metrics for open deliveries, the longest delay, endpoints by status and recent attempts."""
    # This reads only the few open deliveries, however many have been completed.
    open_deliveries = Delivery.objects.filter(next_attempt_at__isnull=False)
    totals = open_deliveries.aggregate(count=Count("pk"), oldest=Min("next_attempt_at"))
    yield GaugeMetricFamily(
        "quorate_deliveries_open", "Number of pending webhook deliveries.", totals["count"]
    )
    overdue_seconds = (timezone.now() - totals["oldest"]).total_seconds() if totals["oldest"] else 0.0
    yield GaugeMetricFamily(
        "quorate_delivery_oldest_due_seconds",
        "Seconds for which the oldest due webhook delivery has been waiting.",
        max(0.0, overdue_seconds),
    )
    counts = dict(WebhookEndpoint.objects.order_by().values_list("status").annotate(Count("pk")))
    yield build_gauge("quorate_webhook_endpoints", "Number of webhook endpoints by status.", "status", counts)
    yield _attempts_gauge()


def _attempts_gauge() -> Metric:
    newest = Attempt.objects.order_by("-pk").values_list("pk", flat=True).first() or 0
    recent = Attempt.objects.filter(pk__gt=newest - _MAX_ATTEMPTS, created_at__gte=timezone.now() - _HOUR)
    counts = dict(recent.order_by().values_list("success").annotate(Count("pk")))
    return build_gauge(
        "quorate_delivery_attempts_hour",
        f"Number of webhook delivery attempts in the last hour, counting at most the newest {_MAX_ATTEMPTS}.",
        "result",
        {"success": counts.get(True, 0), "failure": counts.get(False, 0)},
    )

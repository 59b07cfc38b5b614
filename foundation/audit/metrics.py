"""Prometheus metrics of the audit log."""

import time
from collections.abc import Iterator

from django.db.models import Count, Max, Q
from prometheus_client.core import GaugeMetricFamily, Metric

from foundation.audit.models import AuditCheckpoint, CheckpointWitness, PendingEvent
from foundation.audit.selectors import head
from wire.audit_checkpoint import SEEN


def collect() -> Iterator[Metric]:
    """Yield metrics for the log's length and delay, its checkpoints and countersignatures, and alarms."""
    newest = AuditCheckpoint.objects.order_by("-sequence").first()
    witnesses = CheckpointWitness.objects.aggregate(
        countersigned=Max("sequence", filter=Q(verdict=SEEN), default=0),
        alarms=Count("pk", filter=~Q(verdict=SEEN)),
    )
    yield GaugeMetricFamily("quorate_audit_rows", "Number of rows in the audit log.", head()[0])
    oldest_ms = PendingEvent.objects.order_by("pk").values_list("time", flat=True).first()
    yield GaugeMetricFamily(
        "quorate_audit_pending_oldest_seconds",
        "Age of the oldest audit event that is not in the hash chain yet, or 0 if there is none.",
        0 if oldest_ms is None else max(time.time() - oldest_ms / 1000, 0),
    )
    yield GaugeMetricFamily(
        "quorate_audit_checkpoint_rows",
        "Number of rows covered by the newest checkpoint.",
        newest.sequence if newest else 0,
    )
    if newest is not None:
        yield GaugeMetricFamily(
            "quorate_audit_checkpoint_timestamp_seconds",
            "Unix time at which the newest checkpoint was signed.",
            newest.made_at.timestamp(),
        )
    yield GaugeMetricFamily(
        "quorate_audit_countersigned_rows",
        "Number of rows covered by the newest checkpoint that a node has countersigned.",
        witnesses["countersigned"],
    )
    yield GaugeMetricFamily(
        "quorate_audit_alarms", "Number of audit log alarms raised by nodes.", witnesses["alarms"]
    )

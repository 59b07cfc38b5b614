"""Prometheus metrics about signer nodes and the coordinator's upgrade."""

from collections.abc import Iterator
from datetime import timedelta

from django.db.models import Count, Q
from django.utils import timezone
from prometheus_client.core import GaugeMetricFamily, Metric

from foundation.app_settings import app_settings
from product import VERSION
from vaults import upgrades
from vaults.models import Node
from vaults.selectors import retired_nodes


def collect() -> Iterator[Metric]:
    """Yield the number of enrolled nodes, by kind and by whether they are online, and the upgrade's state."""
    online = timezone.now() - timedelta(seconds=app_settings.NODE_ONLINE_S)
    nodes = GaugeMetricFamily(
        "quorate_nodes", "Number of enrolled nodes by kind and online status.", labels=["kind", "online"]
    )
    counts = (
        Node.objects.exclude(pk__in=retired_nodes())
        .order_by()
        .values("kind")
        .annotate(all=Count("pk"), online=Count("pk", filter=Q(last_seen_at__gte=online)))
    )
    for row in counts:
        nodes.add_metric([row["kind"], "yes"], row["online"])
        nodes.add_metric([row["kind"], "no"], row["all"] - row["online"])
    yield nodes
    yield GaugeMetricFamily(
        "quorate_upgrade_unfinished",
        "1 from the migration until `quorate manage upgrade finish`, otherwise 0.",
        not upgrades.is_finished(VERSION),
    )

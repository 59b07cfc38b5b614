"""Prometheus metrics for backups and restores."""

from collections.abc import Iterator

from django.db.models import Min
from prometheus_client.core import GaugeMetricFamily, Metric

from foundation.runtime import db_clock
from quorate.payments.models import CommitCounter, RestartWait
from quorate.restore.backups import has_keys
from quorate.restore.state import select_open
from vaults.models import Organisation


def collect() -> Iterator[Metric]:
    """Yield the age of the newest backup, and the numbers of vaults that wait for their nodes."""
    since = CommitCounter.objects.values_list("backed_up_at", flat=True).first()
    if since is None and has_keys():
        since = Organisation.objects.aggregate(first=Min("created_at"))["first"]
    yield GaugeMetricFamily(
        "quorate_database_backup_age_seconds",
        "Seconds since `backup make` last succeeded, or since the installation if keys lack a backup.",
        value=int((db_clock.now() - since).total_seconds()) if since else 0,
    )
    yield GaugeMetricFamily(
        "quorate_vaults_restored",
        "Vaults that wait for their nodes after a restore.",
        value=select_open().count(),
    )
    yield GaugeMetricFamily(
        "quorate_vaults_restarted",
        "Vaults that wait for a node's evidence after a restart or a failover of the database.",
        value=RestartWait.objects.count(),
    )

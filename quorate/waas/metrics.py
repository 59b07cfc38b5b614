"""Prometheus metrics of embedded wallets."""

from collections.abc import Iterator

from prometheus_client.core import GaugeMetricFamily, Metric

from quorate.waas.models import Environment
from wire.wallets.wallet_report import STORE_OK


def collect() -> Iterator[Metric]:
    yield GaugeMetricFamily(
        "quorate_wallet_second_store_failing",
        "Number of wallet environments whose signer has not reported a working second store.",
        Environment.objects.exclude(second_store=STORE_OK).count(),
    )

"""Prometheus metrics of embedded wallets."""

from collections.abc import Iterator

from prometheus_client.core import GaugeMetricFamily, Metric

from quorate.waas.models import Environment
from quorate.waas.services.second_copies import without_second_copy
from wire.wallets.wallet_report import STORE_OK


def collect() -> Iterator[Metric]:
    yield GaugeMetricFamily(
        "quorate_wallet_second_store_failing",
        "Number of wallet environments whose signer has not reported a working second store.",
        Environment.objects.exclude(second_store=STORE_OK).count(),
    )
    yield GaugeMetricFamily(
        "quorate_wallet_backups_without_second_copy",
        "Number of wallets whose backup files the wallet signer has not confirmed a copy of.",
        without_second_copy().count(),
    )

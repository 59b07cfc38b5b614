"""Prometheus metrics of embedded wallets."""

from collections.abc import Iterator

from prometheus_client.core import GaugeMetricFamily, Metric

from quorate.waas.models import Environment
from quorate.waas.services.second_copies import without_second_copy
from wire.software_version import parse_version
from wire.wallets.wallet_report import STORE_OK


def collect() -> Iterator[Metric]:
    # A signer that was rolled back leaves its last status behind.
    signers = Environment.objects.values_list("second_store", "signer__software")
    yield GaugeMetricFamily(
        "quorate_wallet_second_store_failing",
        "Number of wallet environments whose signer has not reported a working second store.",
        sum(status != STORE_OK or parse_version(software) < (0, 6) for status, software in signers),
    )
    yield GaugeMetricFamily(
        "quorate_wallet_backups_without_second_copy",
        "Number of wallets whose backup files the wallet signer has not confirmed a copy of.",
        without_second_copy().count(),
    )

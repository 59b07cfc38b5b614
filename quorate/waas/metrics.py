"""Prometheus metrics of embedded wallets."""

from collections.abc import Iterator

from prometheus_client.core import GaugeMetricFamily, Metric

from quorate.waas.models import Environment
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

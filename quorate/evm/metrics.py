"""Prometheus metrics of EVM chains. The coordinator imports this module by name."""

from collections.abc import Iterator

from prometheus_client.core import Metric

from quorate.evm.scanning import metrics as scanning
from quorate.evm.transfers import metrics as transfers


def collect() -> Iterator[Metric]:
    yield from transfers.collect()
    yield from scanning.collect()

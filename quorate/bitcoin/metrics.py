"""Prometheus metrics for Bitcoin, by network."""

from collections.abc import Iterator
from datetime import timedelta

from prometheus_client.core import GaugeMetricFamily, Metric

from chains.bitcoin.transfers import FIRST_CUSTOMER_INDEX
from foundation.runtime import db_clock
from quorate.bitcoin.models import BitcoinAccount, BitcoinTransfer, NetworkCursor
from quorate.bitcoin.provider import configured_networks
from quorate.bitcoin.scanning.rescans import load_header
from quorate.payments.models import OPEN_STATES
from quorate.restore import guard

# An hour without any block is common, so TRANSFER_STUCK_S would be too short.
_STUCK_AFTER = timedelta(hours=6)
_GAUGES = {
    "quorate_bitcoin_scan_delay_seconds": "Seconds since the scan last caught up with its RPC provider.",
    "quorate_bitcoin_block_age_seconds": "The age of the newest scanned block.",
    "quorate_bitcoin_halted": "1 while the network is stopped, because a reorg has removed a final block.",
    "quorate_bitcoin_deep_reorg": "1 for a day after the scan has followed a reorg of final blocks.",
    "quorate_bitcoin_transfers_stuck": "Transfers that were signed over six hours ago and are not mined.",
    "quorate_bitcoin_transfers_held": "Transfers that wait for a decision after a restore.",
    "quorate_bitcoin_allocation_stopped": "Vaults whose allocation has stopped after a restore or failover.",
}


def collect() -> Iterator[Metric]:
    gauges = [GaugeMetricFamily(name, text, labels=["network"]) for name, text in _GAUGES.items()]
    for cursor in NetworkCursor.objects.filter(pk__in=configured_networks()):
        for gauge, value in zip(gauges, _measure(cursor), strict=True):
            gauge.add_metric([cursor.network], value)
    yield from gauges


def _measure(cursor: NetworkCursor) -> Iterator[float]:
    """Yield the values in the order of `_GAUGES`."""
    now, tip = db_clock.now(), load_header(cursor.network, cursor.tip_number)
    for time in (cursor.caught_up_at, tip.time if tip else None):
        yield (now - time).total_seconds() if time else float("inf")
    yield int(cursor.is_halted)
    yield int(cursor.left_final_at is not None and now - cursor.left_final_at < timedelta(days=1))
    unmined = BitcoinTransfer.objects.filter(
        account__network=cursor.network, state__in=OPEN_STATES, outcome=""
    )
    yield unmined.filter(attempts__signed_at__lt=now - _STUCK_AFTER).values("pk").distinct().count()
    yield unmined.filter(held=True).count()
    used = BitcoinAccount.objects.filter(network=cursor.network, next_index__gt=FIRST_CUSTOMER_INDEX)
    yield used.exclude(database_identity=guard.database_identity()).count()

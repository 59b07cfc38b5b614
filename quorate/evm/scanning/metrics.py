"""Prometheus metrics for the scan for deposits, and for the allocation of addresses."""

from collections.abc import Iterator

from django.db.models import Count, OuterRef, Subquery
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

from foundation.runtime import db_clock
from foundation.runtime.gauges import build_gauge
from quorate.deposits.models import AddressBalance, BalanceReading
from quorate.evm import addresses
from quorate.evm.scanning.selectors import followed_chains, select_cursors
from quorate.payments.models import AddressCounter
from quorate.restore import guard


def collect() -> Iterator[Metric]:
    """Yield how far the scan of each chain is behind, and what needs an administrator."""
    differing = (
        BalanceReading.objects.filter(chain_id=OuterRef("pk")).exclude(difference=0).values("chain_id")
    )
    rows = select_cursors().annotate(unattributed=Subquery(differing.annotate(n=Count("pk")).values("n")))
    cursors, now = list(rows.filter(chain_id__in=followed_chains())), db_clock.now()
    yield _by_chain(
        "quorate_deposit_scan_delay_seconds",
        "The age of the newest block with which the scan for deposits has caught up without an error.",
        {each.chain_id: (now - (each.caught_up_at or each.starts_at)).total_seconds() for each in cursors},
    )
    yield _by_chain(
        "quorate_deposit_scan_backlog_blocks",
        "Blocks that the provider is known to have, and that are not scanned for deposits yet.",
        {each.chain_id: max(0, each.head_number - each.tip[0]) for each in cursors},
    )
    counts = dict(AddressBalance.objects.exclude(unexplained=0).values_list("chain_id").annotate(Count("pk")))
    yield _by_chain(
        "quorate_balances_unexplained",
        "Balances of watched addresses that differ from their deposits less their payments and fees.",
        {each.chain_id: counts.get(each.chain_id, 0) for each in cursors},
    )
    yield _by_chain(
        "quorate_deposits_held",
        "Deposits in final blocks that cannot be confirmed.",
        {each.chain_id: each.held for each in cursors},
    )
    yield _by_chain(
        "quorate_deposit_scan_untraced_blocks",
        "Scanned blocks whose traces have failed so far, so that payments from contracts may be missing.",
        {each.chain_id: each.untraced for each in cursors},
    )
    yield _by_chain(
        "quorate_balance_changes_unattributed",
        "Changes of watched balances for which the scan has found no deposit or payment.",
        {each.chain_id: each.unattributed or 0 for each in cursors},
    )
    requests = CounterMetricFamily(
        "quorate_deposit_scan_requests",
        "Requests that the scan for deposits has sent to RPC providers.",
        labels=["chain_id", "method"],
    )
    for cursor in cursors:
        for method, count in sorted(cursor.requests.items()):
            requests.add_metric([str(cursor.chain_id), method], count)
    yield requests
    used = AddressCounter.objects.filter(next_index__gt=addresses.FIRST_INDEX)
    yield GaugeMetricFamily(
        "quorate_vaults_allocation_stopped",
        "Vaults that have allocated addresses, and have stopped after a restore or failover of the database.",
        value=used.exclude(database_identity=guard.database_identity()).count(),
    )


def _by_chain(name: str, description: str, values: dict[int, float]) -> Metric:
    return build_gauge(name, description, "chain_id", dict(sorted(values.items())))

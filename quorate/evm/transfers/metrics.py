"""Prometheus metrics for transfers and RPC providers."""

from collections import Counter
from collections.abc import Iterator

from django.db.models import Count, Min, QuerySet
from prometheus_client.core import Metric

from foundation.runtime import db_clock
from foundation.runtime.gauges import build_gauge
from quorate.evm.provider import configured_chains
from quorate.evm.transfers import selectors
from quorate.payments.models import OPEN_STATES, Account, Transfer


def collect() -> Iterator[Metric]:
    """Yield the metrics for open transfers, failing providers and the backlog of tracking."""
    open_rows = Transfer.objects.filter(state__in=OPEN_STATES)
    counts = dict.fromkeys(OPEN_STATES, 0) | dict(open_rows.values_list("state").annotate(Count("pk")))
    yield build_gauge("quorate_transfers_open", "Transfers that are not final.", "state", counts)
    yield _by_chain(
        "quorate_transfers_stuck",
        "Transfers that were signed more than TRANSFER_STUCK_S ago and are not mined.",
        _count_by_chain(selectors.stuck_transfers()),
    )
    yield _by_chain(
        "quorate_transfers_unsettled",
        "Mined transfers without evidence of whether they paid.",
        _count_by_chain(selectors.unsettled_transfers()),
    )
    yield _by_chain(
        "quorate_transfers_not_final",
        "Transfers that were mined more than TRANSFER_FINAL_S ago and are not final.",
        _count_by_chain(selectors.overdue_transfers()),
    )
    held = _count_by_chain(open_rows.filter(held=True))
    yield _by_chain("quorate_transfers_held", "Transfers that wait for a decision after a restore.", held)
    failing = Account.objects.filter(look_at__isnull=False, failures__gt=0)
    yield _by_chain(
        "quorate_accounts_provider_failing",
        "Accounts with open transfers whose last query to the RPC provider failed.",
        Counter(failing.values_list("chain_id", flat=True)),
    )
    now = db_clock.now()
    due = Account.objects.filter(look_at__lt=now).order_by().values_list("chain_id").annotate(Min("look_at"))
    yield _by_chain(
        "quorate_transfer_tracking_backlog_seconds",
        "Seconds for which the most overdue account has been waiting for a worker to track its transfers.",
        Counter({chain_id: int((now - oldest).total_seconds()) for chain_id, oldest in due}),
    )


def _count_by_chain(transfers: QuerySet[Transfer]) -> Counter[int]:
    return Counter(chain_id for _, chain_id in transfers.values_list("pk", "account__chain_id"))


def _by_chain(name: str, description: str, counts: Counter[int]) -> Metric:
    chains = sorted({*configured_chains(), *counts})
    return build_gauge(name, description, "chain_id", {each: counts[each] for each in chains})

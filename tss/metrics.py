"""Prometheus metrics for requests, ceremonies, jobs and backups. Every query uses an index."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta
from itertools import pairwise

from django.db.models import Count, Exists, Max, Min, OuterRef, Q, QuerySet, Subquery
from django.db.models.functions import Coalesce
from django.utils import timezone
from prometheus_client.core import GaugeMetricFamily, HistogramMetricFamily, Metric
from redis.exceptions import RedisError

from foundation.runtime import heartbeats
from foundation.runtime.gauges import build_gauge
from tss import compaction, job_queue
from tss.ceremonies.presence import online_window
from tss.models import (
    OPEN_STATES,
    Approval,
    Ceremony,
    CeremonyState,
    Message,
    RequestEvent,
    RequestType,
    State,
    TssRequest,
)
from tss.nodes import backup_status
from tss.reports.pending_erasures import OVERDUE, list_pending_erasures
from tss.selectors import select_open_requests
from vaults.models import Vault
from vaults.selectors import groups_in_use
from wire.ceremonies.envelope import ROUND_MESSAGE

_HOUR, _DAY = timedelta(hours=1), timedelta(days=1)
# Only this many of the last hour's ceremonies are measured, so that metrics stay cheap on a busy coordinator.
_MAX_CEREMONIES = 500
_SIGNING_WINDOW = timedelta(minutes=5)
_BUCKETS = (0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 300.0, 3600.0)


def collect() -> Iterator[Metric]:
    """Yield the metrics for heartbeats, jobs, requests, signing, backups, conflicts, decisions and phases."""
    yield _collect_heartbeats()
    yield from _collect_jobs()
    yield from _collect_requests()
    yield from _collect_signing()
    yield from _collect_backups()
    yield _collect_erasures()
    yield _collect_conflicts()
    yield _collect_decisions()
    yield _collect_phases()


def _collect_heartbeats() -> Metric:
    try:
        alive = heartbeats.check_alive()
    except RedisError:
        alive = dict.fromkeys(heartbeats.list_components(), False)
    return build_gauge(
        "quorate_alive",
        "1 if there is a recent heartbeat from the part (worker, worker_QUEUE, beat or sweep), otherwise 0.",
        "part",
        alive,
    )


def _collect_jobs() -> Iterator[Metric]:
    yield GaugeMetricFamily("quorate_jobs_open", "Number of unfinished jobs.", job_queue.count_open_jobs())
    oldest = job_queue.oldest_due_s()
    yield GaugeMetricFamily(
        "quorate_job_oldest_due_seconds",
        "Time in seconds for which the oldest due job has been waiting.",
        oldest or 0,
    )
    yield GaugeMetricFamily(
        "quorate_compaction_backlog_seconds",
        "Seconds for which the oldest request that is due for compaction has been waiting, or 0.",
        compaction.measure_backlog(timezone.now()),
    )


def _collect_requests() -> Iterator[Metric]:
    yield _count_by_state(
        "quorate_requests_open", "Number of open requests, by state.", select_open_requests(), OPEN_STATES
    )
    recent = TssRequest.objects.filter(pk__gte=_lowest_request_id(_DAY))
    yield _count_by_state(
        "quorate_requests_day",
        "Number of requests created in the last 24 hours, by state.",
        recent,
        tuple(State),
    )


def _collect_signing() -> Iterator[Metric]:
    """Yield how long signing takes from the last approval, including the attempts that failed."""
    now = timezone.now()
    # The first ceremony opens with the last approval. A request without a ceremony is waiting to start.
    first_start = Ceremony.objects.filter(request=OuterRef("pk")).order_by("attempt").values("started_at")[:1]
    since = Coalesce(Subquery(first_start), "updated_at")
    # A request may wait for a sleeping laptop for days, which must not raise a critical alert.
    asleep = Approval.objects.filter(request=OuterRef("pk"), node__last_seen_at__lte=now - online_window())
    unfinished = select_open_requests().filter(type=RequestType.SIGN).exclude(state=State.AWAITING_APPROVAL)
    oldest = unfinished.exclude(Exists(asleep), state=State.APPROVED).aggregate(oldest=Min(since))["oldest"]
    yield GaugeMetricFamily(
        "quorate_signing_oldest_seconds",
        "Time in seconds since the oldest unfinished Sign request was approved, or 0 if there is none. A "
        "request that waits while an approver's node is offline does not count.",
        max(0.0, (now - oldest).total_seconds()) if oldest else 0,
    )
    signed = TssRequest.objects.filter(
        type=RequestType.SIGN,
        pk__gte=_lowest_request_id(_HOUR),
        state=State.SUCCEEDED,
        updated_at__gte=now - _SIGNING_WINDOW,
    )
    times = signed.order_by("-pk").values_list(since, "updated_at")[:_MAX_CEREMONIES]
    durations = sorted(max(0.0, (end - start).total_seconds()) for start, end in times)
    yield GaugeMetricFamily(
        "quorate_signing_p90_seconds",
        "90th percentile of the seconds from approval to signature in the last 5 minutes, or 0 without any.",
        durations[len(durations) * 9 // 10] if durations else 0,
    )


def _collect_backups() -> Iterator[Metric]:
    keyed = groups_in_use().values("vault").distinct().count()
    safe = backup_status.select_recoverable_groups().values("vault").distinct().count()
    yield build_gauge(
        "quorate_vaults",
        "Number of vaults with a key, by whether the key can be recovered from backups.",
        "recoverable",
        {"yes": safe, "no": keyed - safe},
    )
    late = Q(drilled_at=None) | Q(drilled_at__lt=backup_status.get_restore_test_cutoff())
    counts = backup_status.select_holders_with_drills().aggregate(
        missing=Count("pk", filter=Q(backed_up_at=None)), late=Count("node", filter=late, distinct=True)
    )
    yield GaugeMetricFamily(
        "quorate_shares_without_backup",
        "Number of active key shares with no reported backup.",
        counts["missing"],
    )
    yield GaugeMetricFamily(
        "quorate_drills_overdue",
        "Number of nodes with key shares whose restore test is overdue.",
        counts["late"],
    )


def _collect_erasures() -> Metric:
    return GaugeMetricFamily(
        "quorate_erasures_overdue",
        "Number of retired share sets that are still usable seven days after their grace period.",
        sum(each.is_overdue for each in list_pending_erasures(min_age=OVERDUE)),
    )


def _collect_conflicts() -> Metric:
    return GaugeMetricFamily(
        "quorate_vaults_in_conflict",
        "Number of vaults whose history has a conflict that the holders must settle.",
        Vault.objects.filter(history_conflict=True).count(),
    )


def _count_by_state(name: str, help_text: str, rows: QuerySet[TssRequest], states: Iterable[State]) -> Metric:
    counts = dict(rows.order_by().values_list("state").annotate(Count("pk")))
    return build_gauge(name, help_text, "state", {state: counts.get(state, 0) for state in states})


def _collect_decisions() -> Metric:
    recent = Approval.objects.filter(request_id__gte=_lowest_request_id(_DAY)).order_by()
    return build_gauge(
        "quorate_decisions_day",
        "Number of holders' decisions on requests created in the last 24 hours.",
        "decision",
        dict(recent.values_list("decision").annotate(Count("pk"))),
    )


def _collect_phases() -> Metric:
    """Return a histogram of the phase durations of recent successful ceremonies.

    `approval` lasts from creation to approval, and `queue` until the ceremony starts. `round_k` lasts until
    the round's messages have arrived, and `certificate` from the last round until success.
    """
    family = HistogramMetricFamily(
        "quorate_phase_seconds",
        "Duration in seconds of each phase of successful ceremonies, for requests created in the last hour.",
        labels=["phase"],
    )
    for phase, seconds in sorted(_measure_phases().items()):
        buckets = [(str(limit), sum(each <= limit for each in seconds)) for limit in _BUCKETS]
        family.add_metric([phase], [*buckets, ("+Inf", len(seconds))], sum(seconds))
    return family


def _measure_phases() -> dict[str, list[float]]:
    """Return the durations in seconds of each phase of recent successful ceremonies, by phase name."""
    recent = Ceremony.objects.filter(request_id__gte=_lowest_request_id(_HOUR), state=CeremonyState.SUCCEEDED)
    ceremonies = list(recent.order_by("-request_id").select_related("request")[:_MAX_CEREMONIES])
    ids = [row.request_id for row in ceremonies]
    approved = dict(
        RequestEvent.objects.filter(request__in=ids, state=State.APPROVED)
        .order_by()
        .values_list("request")
        .annotate(Max("time"))
    )
    rounds: defaultdict[str, list[tuple[str, datetime]]] = defaultdict(list)
    messages = Message.objects.filter(ceremony__in=ceremonies, type=ROUND_MESSAGE).order_by("round")
    for ceremony, number, time in messages.values_list("ceremony", "round").annotate(Max("received_at")):
        rounds[ceremony].append((f"round_{number}", time))
    durations: defaultdict[str, list[float]] = defaultdict(list)
    for row in ceremonies:
        moments = [
            ("", row.request.created_at),
            ("approval", approved.get(row.request_id, row.started_at)),
            ("queue", row.started_at),
        ]
        # The later phases are unknown once the messages have been deleted.
        if round_ends := rounds[row.session_id]:
            moments += [*round_ends, ("certificate", row.finished_at or row.progress_at)]
        for (_, before), (phase, after) in pairwise(moments):
            durations[phase].append(max(0.0, (after - before).total_seconds()))
    return durations


def _lowest_request_id(age: timedelta) -> str:
    """Return the lower bound of the ids of requests that are younger than `age`.

    A request id starts with its creation time, so the primary key serves as an index by time.
    """
    return (timezone.now() - age).strftime("%Y%m%d%H%M%S")

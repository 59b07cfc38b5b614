"""The search index, which a worker fills after requests are created and signed.

The signing path writes nothing for the index. The worker follows the audit log instead, whose rows are
committed in the order of their numbers, so it cannot miss a request. The requests that existed before the
index are added from the newest to the oldest. Every step is safe to repeat, even concurrently.
"""

from collections import defaultdict
from datetime import datetime
from typing import Any

from django.db.models import BigIntegerField, Exists, OuterRef, Q, QuerySet, Subquery, Value
from django.db.models.functions import Coalesce

from foundation.audit import selectors as audit
from foundation.audit.models import AuditRow, PendingEvent
from foundation.audit.sequencer import append_pending
from quorate.dashboard.models import SearchProgress, SearchTerm
from quorate.payments.drivers import list_drivers
from quorate.search.terms import request_terms
from quorate.search.untracked_requests import mark_next_requests, select_unmarked
from tss.models import TssRequest
from vaults.models import Vault

# A request gets its terms when it is created, and its transaction hashes when it succeeds.
_INDEXED_EVENTS = ("tss_request.created", "tss_request.succeeded")
# These sizes keep one step short, because the same workers start ceremonies.
_EVENTS_PER_STEP, _OLD_REQUESTS_PER_STEP = 500, 100
_REQUESTS_PER_SEARCH = 200


def select_backlog() -> list[QuerySet[Any]]:
    """Select rows of which there is one whenever `index_next_requests` has work."""
    position = Coalesce(
        Subquery(SearchProgress.objects.values("audit_sequence")), -1, output_field=BigIntegerField()
    )
    return [
        PendingEvent.objects.all(),
        AuditRow.objects.filter(sequence__gt=position).order_by("sequence"),
        SearchProgress.objects.filter(backfilled=False),
        select_unmarked(Coalesce(Subquery(SearchProgress.objects.values("marked_request_id")), Value(""))),
    ]


def index_next_requests() -> bool:
    """Add one batch of new requests and one of old requests to the index. Return whether more are waiting."""
    append_pending(wait=False)
    progress = SearchProgress.objects.filter(pk=1).first()
    if progress is None:
        progress, _ = SearchProgress.objects.get_or_create(pk=1, defaults={"audit_sequence": audit.head()[0]})
    more_new = _index_new_requests(progress)
    more_old = not progress.backfilled and _index_old_requests(progress)
    # This comes last, because `index_newest_requests` takes a request with any term for an indexed one.
    return more_new or more_old or mark_next_requests(progress)


def is_up_to_date(visible: Q) -> bool:
    """Return whether the index has all old requests, and those of the audit events that match `visible`.

    It does not run the sequencer, so a search waits neither for its lock nor for a backlog.
    """
    progress = SearchProgress.objects.filter(backfilled=True).first()
    events = visible & Q(act__in=_INDEXED_EVENTS)
    # The pending events are read first, so that an event is not missed while the sequencer moves it.
    return (
        progress is not None
        and not PendingEvent.objects.filter(events).exists()
        and not AuditRow.objects.filter(events, sequence__gt=progress.audit_sequence).exists()
    )


def index_newest_requests(vault: Vault) -> None:
    """Add those of a vault's newest requests that no worker has indexed yet, so that a search finds them."""
    newest = vault.tss_requests.order_by("-created_at").values("pk")[:_REQUESTS_PER_SEARCH]
    has_terms = Exists(SearchTerm.objects.filter(request=OuterRef("pk")))
    _store_terms(TssRequest.objects.filter(~has_terms, pk__in=newest))


def measure_backlog(now: datetime) -> dict[str, float]:
    """Return the age of the oldest unread audit event, and the time that the unindexed old requests span."""
    progress = SearchProgress.objects.first() or SearchProgress(audit_sequence=0)
    unread = AuditRow.objects.filter(sequence__gt=progress.audit_sequence).order_by("sequence")
    unread_ms = unread.values_list("time", flat=True).first()
    backlog = {"new": max(0.0, now.timestamp() - unread_ms / 1000) if unread_ms else 0.0, "old": 0.0}
    if not progress.backfilled:
        times = TssRequest.objects.order_by("pk").values_list("created_at", flat=True)
        reached = times.filter(pk=progress.oldest_request_id).first() or now
        backlog["old"] = max(0.0, (reached - (times.first() or reached)).total_seconds())
    return backlog


def _index_new_requests(progress: SearchProgress) -> bool:
    rows = AuditRow.objects.filter(sequence__gt=progress.audit_sequence).order_by("sequence")
    events = list(rows.values_list("sequence", "act", "subject")[:_EVENTS_PER_STEP])
    if not events:
        return False
    ids = {subject.removeprefix("tss_request:") for _, act, subject in events if act in _INDEXED_EVENTS}
    _store_terms(TssRequest.objects.filter(pk__in=ids))
    unchanged = SearchProgress.objects.filter(audit_sequence=progress.audit_sequence)
    # The worker that loses the compare-and-swap stops, so that only one works through a backlog.
    return bool(unchanged.update(audit_sequence=events[-1][0])) and len(events) == _EVENTS_PER_STEP


def _index_old_requests(progress: SearchProgress) -> bool:
    rows = TssRequest.objects.order_by("-pk")
    if progress.oldest_request_id:
        rows = rows.filter(pk__lt=progress.oldest_request_id)
    ids = _store_terms(rows[:_OLD_REQUESTS_PER_STEP])
    unchanged = SearchProgress.objects.filter(oldest_request_id=progress.oldest_request_id)
    if len(ids) < _OLD_REQUESTS_PER_STEP:
        unchanged.update(backfilled=True)
        return False
    return bool(unchanged.update(oldest_request_id=ids[-1]))


def _store_terms(rows: QuerySet[TssRequest]) -> list[str]:
    """Store the missing terms of the requests, and return the requests' ids in the order of `rows`."""
    requests = list(rows)
    texts = defaultdict[str, list[str]](list)
    for driver in list_drivers():
        attempts = driver.attempts.filter(request__in=requests)
        for each in attempts.select_related("transfer").defer("unsigned", "signed"):
            texts[each.request_id] += each.transfer.description, *each.transfer.external_ids
    # Two workers that insert the same rows in the same order cannot deadlock.
    pairs = sorted((each.pk, term) for each in requests for term in request_terms(each, texts[each.pk]))
    terms = [SearchTerm(request_id=request_id, term=term) for request_id, term in pairs]
    SearchTerm.objects.bulk_create(terms, batch_size=1000, ignore_conflicts=True)
    return [request.pk for request in requests]

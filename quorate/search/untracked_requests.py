"""The Sign requests that have no transfer, which a vault's Transactions tab must decode to filter them.

A worker gives them a search term in the order of their ids, which begin with their time. A filter then need
not read the requests of all transfers.
"""

from datetime import timedelta
from uuid import UUID

from django.db.models import OuterRef, Q, QuerySet
from django.utils import timezone

from quorate.dashboard.models import SearchProgress, SearchTerm
from quorate.evm.transfers.selectors import has_attempt
from quorate.payments.drivers import list_drivers
from tss.models import RequestType, TssRequest

_REQUESTS_PER_STEP = 2000
# A request's transaction has been committed by this time after the time in its id.
_COMMIT_MARGIN = timedelta(minutes=10)


def has_transfer(**lookups: object) -> Q:
    """Return the condition that a request has such an attempt, on any kind of network."""
    found = (has_attempt(each.attempts, request=OuterRef("pk"), **lookups) for each in list_drivers())
    return Q(*found, _connector=Q.OR)


def select_unmarked(after: object) -> QuerySet[TssRequest]:
    before = f"{timezone.now() - _COMMIT_MARGIN:%Y%m%d%H%M%S}"
    return TssRequest.objects.filter(pk__gt=after, pk__lt=before).order_by("pk")


def mark_next_requests(progress: SearchProgress) -> bool:
    """Give the term to the next requests without a transfer, and return whether more are waiting."""
    rows = select_unmarked(progress.marked_request_id)
    ids = list(rows.values_list("pk", flat=True)[:_REQUESTS_PER_STEP])
    if not ids:
        return False
    found = rows.filter(~has_transfer(), pk__lte=ids[-1], type=RequestType.SIGN)
    terms = [SearchTerm(request_id=pk, term=_term(vault)) for pk, vault in found.values_list("pk", "vault")]
    SearchTerm.objects.bulk_create(terms, ignore_conflicts=True)
    unchanged = SearchProgress.objects.filter(marked_request_id=progress.marked_request_id)
    return bool(unchanged.update(marked_request_id=ids[-1])) and len(ids) == _REQUESTS_PER_STEP


def list_conditions(vault_id: UUID) -> list[Q]:
    """Return conditions that each have an index, and together match all such requests of the vault."""
    last = SearchProgress.objects.values_list("marked_request_id", flat=True).first()
    marked = SearchTerm.objects.filter(term=_term(vault_id)).values("request")
    return [Q(pk__gt=last), Q(pk__in=marked)] if last else [Q()]


def _term(vault_id: UUID) -> str:
    # No search text gives a term with this first character.
    return f"!{vault_id.hex}"

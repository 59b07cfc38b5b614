"""Automatic endings of waiting requests: expiry, and invalidation after a change to the vault."""

import logging

from django.db.models import QuerySet
from django.utils import timezone

from tss.models import State, TssRequest
from tss.requests.lifecycle import CANCELLABLE_STATES, transition
from tss.requests.locking import retry_on_conflict, retry_transaction
from tss.requests.preconditions import find_unsatisfiable_reason, is_past_commit_point
from tss.requests.replaced_nodes import recount_votes, update_exclusions
from tss.signals import waits_for_restore
from tss.sync import notify_nodes
from tss.vault_snapshot import load_vault_snapshots
from vaults.actors import Actor
from vaults.models import Vault

logger = logging.getLogger(__name__)

_RECHECK = Actor.system("recheck")


def expire_request(request_id: str) -> None:
    """Expire the request if it is overdue and has not started. Otherwise do nothing."""

    retry_on_conflict(request_id, expire_if_overdue)


def expire_if_overdue(fresh: TssRequest) -> bool:
    """Expire the request if it is overdue and has not started, and return whether it was expired.

    Call it in the transaction in which `fresh` was just read, for example as the step of `retry_on_conflict`.
    """
    if (
        fresh.state not in CANCELLABLE_STATES
        or timezone.now() < fresh.expires_at
        or is_past_commit_point(fresh)
        or waits_for_restore(fresh)
    ):
        return False
    missing_votes = "" if fresh.state == State.APPROVED else " before enough holders had approved"
    notify_nodes.wake_holders(fresh)
    transition(
        request=fresh, to=State.EXPIRED, actor=Actor.system("expiry"), reason=f"expired{missing_votes}"
    )
    return True


def select_overdue() -> QuerySet[TssRequest]:
    rows = TssRequest.objects.filter(state__in=CANCELLABLE_STATES, expires_at__lte=timezone.now())
    return rows.order_by("expires_at")


def expire_overdue(limit: int = 200) -> None:
    """Expire up to `limit` overdue requests that have not started."""
    ids = select_overdue().values_list("pk", flat=True)
    _expire_each(oldest := list(ids[:limit]))
    # Requests that cannot expire yet must not hold up the others. A random order reads all overdue rows.
    if len(oldest) == limit and (waiting := ids.filter(pk__in=oldest).count()):
        _expire_each(list(ids.exclude(pk__in=oldest).order_by("?")[:waiting]))


def _expire_each(request_ids: list[str]) -> None:
    for request_id in request_ids:
        try:
            expire_request(request_id)
        except Exception:  # A request that cannot be expired must not stop the sweeper.
            logger.exception("request %s could not be expired", request_id)


def recheck_requests(*vaults: Vault) -> None:
    """Update whose approvals count, and end the vaults' waiting requests whose preconditions fail.

    Call it last in the transaction that changed the vaults, before the audit event.
    """
    changed = update_exclusions([each.pk for each in vaults])
    stoppable = TssRequest.objects.filter(vault__in=vaults, state__in=CANCELLABLE_STATES)
    stoppable = stoppable.select_related("target_group", "vault").prefetch_related("approvals", "voters")

    def recheck() -> None:
        snapshots = load_vault_snapshots(waiting := list(stoppable.order_by("pk")))
        for request in waiting:
            if reason := find_unsatisfiable_reason(request, snapshots[request.vault_id]):
                notify_nodes.wake_holders(request)
                transition(request=request, to=State.UNSATISFIABLE, actor=_RECHECK, reason=reason)
            elif request.pk in changed and not is_past_commit_point(request):
                recount_votes(request, _RECHECK)

    retry_transaction(recheck)

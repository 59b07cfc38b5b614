"""Automatic endings of waiting requests: expiry, and invalidation after a change to the vault."""

import logging

from django.db import transaction
from django.utils import timezone

from tss.errors import Stale
from tss.models import State, TssRequest
from tss.requests.lifecycle import STOPPABLE, changes, transition, with_fresh
from tss.requests.preconditions import must_go_on, obstacle
from tss.sync import notify_nodes
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError
from vaults.models import Vault

logger = logging.getLogger(__name__)

_MAX_TRIES = 64
_RECHECK = Actor.system("recheck")


def expire(request_id: str) -> None:
    """Expire the request if it is overdue and has not started. Otherwise do nothing."""

    with_fresh(request_id, expired)


def expired(fresh: TssRequest) -> bool:
    """Expire the request if it is overdue and has not started, and return whether it was expired.

    Call it in the transaction in which `fresh` was just read, for example as the step of `with_fresh`.
    """
    if fresh.state not in STOPPABLE or timezone.now() < fresh.expires_at or must_go_on(fresh):
        return False
    missing_votes = "" if fresh.state == State.APPROVED else " before enough holders had approved"
    notify_nodes.wake_holders(fresh)
    transition(
        request=fresh, to=State.EXPIRED, actor=Actor.system("expiry"), reason=f"expired{missing_votes}"
    )
    return True


def expire_overdue(limit: int = 200) -> None:
    """Expire up to `limit` overdue requests that have not started."""
    overdue = TssRequest.objects.filter(state__in=STOPPABLE, expires_at__lte=timezone.now())
    for request_id in list(overdue.order_by("expires_at").values_list("pk", flat=True)[:limit]):
        try:
            expire(request_id)
        except Exception:  # A request that cannot be expired must not stop the sweeper.
            logger.exception("request %s could not be expired", request_id)


def recheck(vault: Vault) -> None:
    """Mark the vault's waiting requests Unsatisfiable if their preconditions no longer hold (P12, P13).

    Call it last in the transaction that changed the vault, before the audit event.
    """
    stoppable = TssRequest.objects.filter(vault=vault, state__in=STOPPABLE).select_related("target_group")
    for _ in range(_MAX_TRIES):
        if not (waiting := list(stoppable.order_by("pk"))):
            return
        try:
            with transaction.atomic(), changes():
                for request in waiting:
                    if reason := obstacle(request):
                        notify_nodes.wake_holders(request)
                        transition(request=request, to=State.UNSATISFIABLE, actor=_RECHECK, reason=reason)
        except Stale:
            continue
        return
    raise ServiceError(ErrorCode.INTERNAL, "the requests of the vault change too fast, try again")

"""Cancellation of a request that has not started, and manual retry of a failed request."""

import logging

from django.db import IntegrityError, transaction
from django.utils import timezone

from tss import waking
from tss.errors import Stale
from tss.models import State, TssRequest
from tss.requests.lifecycle import STOPPABLE, changes, transition, with_fresh
from tss.requests.obstacles import must_go_on, obstacle
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, wrong_state
from vaults.models import Vault

logger = logging.getLogger(__name__)

_MAX_TRIES = 64
_RECHECK = Actor.system("recheck")


def cancel_request(*, actor: Actor, request: TssRequest) -> TssRequest:
    """Cancel a request that has not started. Raises ServiceError 2029 if it is running or has ended."""

    def step(fresh: TssRequest) -> TssRequest:
        if fresh.state not in STOPPABLE:
            raise wrong_state(f"a request that is {fresh.state} cannot be cancelled")
        if must_go_on(fresh):
            raise wrong_state("all holders have prepared their new shares: the request can only be completed")
        waking.wake_holders(fresh)
        reason = f"cancelled by {actor.label}"
        return transition(request=fresh, to=State.CANCELLED, actor=actor, reason=reason)

    return with_fresh(request.id, step)


def retry_request(*, actor: Actor, request: TssRequest) -> TssRequest:
    """Retry a failed request with the approvals that it already has (R20, R21, R26).

    Raises ServiceError 2029 if the request has not failed, its failure is final, it has no attempts left, it
    has expired, its intent is no longer valid, or its group has another open request.
    """

    def step(fresh: TssRequest) -> TssRequest:
        if fresh.state != State.FAILED:
            raise wrong_state(f"a request that is {fresh.state} cannot be retried")
        if not fresh.retryable:
            raise wrong_state(f"a retry cannot help: {fresh.state_reason}")
        resumes = must_go_on(fresh)
        if not resumes and timezone.now() >= fresh.expires_at:
            raise wrong_state("the request has expired: make a new one")
        if reason := obstacle(fresh):
            raise wrong_state(f"{reason}: make a new request")
        waking.wake_holders(fresh)
        return transition(
            request=fresh,
            to=State.APPROVED,
            actor=actor,
            reason=f"retried by {actor.label}",
            same_attempt=resumes,
        )

    try:
        return with_fresh(request.id, step)
    except IntegrityError:
        raise wrong_state("the group has another open request meanwhile") from None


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
    waking.wake_holders(fresh)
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
                        waking.wake_holders(request)
                        transition(request=request, to=State.UNSATISFIABLE, actor=_RECHECK, reason=reason)
        except Stale:
            continue
        return
    raise ServiceError(ErrorCode.INTERNAL, "the requests of the vault change too fast, try again")

"""Cancellation of a request that has not started, and manual retry of a failed request."""

from django.db import IntegrityError
from django.utils import timezone

from foundation.audit.display_names import name_actors
from tss.models import State, TssRequest
from tss.requests.lifecycle import CANCELLABLE_STATES, transition
from tss.requests.locking import retry_on_conflict
from tss.requests.preconditions import find_unsatisfiable_reason, is_past_commit_point
from tss.services.comments import add_comment
from tss.sync import notify_nodes
from vaults.actors import Actor
from vaults.errors import wrong_state
from vaults.revocations import changes


def cancel_request(*, actor: Actor, request: TssRequest, reason: str = "", comment: str = "") -> TssRequest:
    """Cancel a request that has not started. Raises ServiceError 2029 if it is running or has ended.

    A `reason` marks the cancellation as the result of a restore, which the next restore need not repeat.
    `comment` is the user's reason, which stays out of `state_reason`, because other messages copy that.
    """

    def step(fresh: TssRequest) -> TssRequest:
        if fresh.state not in CANCELLABLE_STATES:
            raise wrong_state(f"The request cannot be cancelled, because its state is {fresh.state}.")
        if is_past_commit_point(fresh):
            raise wrong_state(
                "The request cannot be cancelled, because all holders have already stored their new key "
                "shares. It can only be completed."
            )
        notify_nodes.wake_holders(fresh)
        if not reason:
            changes.note("tss_request", fresh.pk)
        text = reason or name_actors(f"cancelled by {actor.label}")
        transition(request=fresh, to=State.CANCELLED, actor=actor, reason=text)
        if comment:
            add_comment(actor=actor, request=fresh, text=comment, is_reason=True)
        return fresh

    return retry_on_conflict(request.id, step)


def retry_request(*, actor: Actor, request: TssRequest) -> TssRequest:
    """Retry a failed request with the approvals that it already has (R20, R21, R26).

    Raises ServiceError 2029 if the request has not failed, its failure is final, it has no attempts left, it
    has expired, its intent is no longer valid, or its group has another open request.
    """

    def step(fresh: TssRequest) -> TssRequest:
        if fresh.state != State.FAILED:
            raise wrong_state(
                f"Only a failed request can be retried. The state of this request is {fresh.state}."
            )
        if not fresh.retryable:
            raise wrong_state(f"The request cannot be retried: {fresh.state_reason}. Create a new request.")
        resumes = is_past_commit_point(fresh)
        if not resumes and timezone.now() >= fresh.expires_at:
            raise wrong_state("The request has expired. Create a new request.")
        if reason := find_unsatisfiable_reason(fresh):
            raise wrong_state(f"The request cannot be retried: {reason}. Create a new request.")
        notify_nodes.wake_holders(fresh)
        return transition(
            request=fresh,
            to=State.APPROVED,
            actor=actor,
            reason=name_actors(f"retried by {actor.label}"),
            same_attempt=resumes,
        )

    try:
        return retry_on_conflict(request.id, step)
    except IntegrityError:
        raise wrong_state(
            "The group now has another open request. Wait until that request ends, or cancel it."
        ) from None

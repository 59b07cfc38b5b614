"""Vote counting: the effect of a verified decision on its request, whether a node or a passkey signed it."""

import logging
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import timedelta
from itertools import compress
from typing import Any

from django.db.models import Q
from django.utils import timezone

from foundation.db import batched_writes
from tss import job_queue, webhook_events
from tss.approval_cache import cache_approvals, get_approvals
from tss.ceremonies import startup
from tss.documents import get_outside_voters, parse_intent
from tss.errors import ITEM_ERRORS, ItemRefused
from tss.models import Approval, Decision, RequestType, SignedBy, State, TssRequest, Voter
from tss.representation import milliseconds
from tss.requests.lifecycle import CANCELLABLE_STATES, record_event, transition
from tss.requests.locking import lock_and_retry
from tss.requests.preconditions import find_unsatisfiable_reason, is_past_commit_point
from tss.requests.writes import defer_insert, defer_update
from tss.sync import notify_nodes, push_events
from tss.vote_tally import has_approved_otherwise, list_awaited, tally_votes
from vaults.actors import Actor
from vaults.models import Holder, HolderStatus
from wire.intents.intent import GOVERNANCE_TYPES
from wire.node_api.node_request_signature import MAX_SKEW_MS
from wire.policy.required_approvals import OUTSIDE

logger = logging.getLogger(__name__)

# These fields hold a passkey's proof. A different proof of the same vote is not a second vote.
_PASSKEY_PROOF_FIELDS = {"authenticator_data", "client_data", "signature"}
# A withdrawal or rejection overwrites these fields of the approval.
_WITHDRAWAL_FIELDS = ("decision", "reason", "signed", "early", "received_at")


@dataclass(frozen=True)
class VerifiedDecision:
    """A holder's decision whose signature has been verified.

    `kind` is a `SignedBy` value, `time` is in Unix milliseconds, and `signed` is the wire form. `early` has
    the early messages that came with it (`Approval.early`).
    """

    actor: Actor
    kind: str
    decision: str
    time: int
    reason: str
    signed: dict[str, Any]
    early: str = ""

    def is_same_as(self, signed: dict[str, Any]) -> bool:
        """Return whether the wire form `signed` is the same decision, ignoring a passkey's proof."""
        if self.kind == SignedBy.NODE:
            return signed == self.signed
        names = self.signed.keys() - _PASSKEY_PROOF_FIELDS
        return all(signed[name] == self.signed[name] for name in names)


class _StartFailedError(Exception):
    """Starting an approved Sign request failed. The approval is then stored without starting the request."""


def count_decision(voter: Voter, ballot: VerifiedDecision, on_counted: Callable[[], None]) -> None:
    """Count one decision, and call `on_counted` in the same transaction.

    Raises the errors that `count_decisions` returns.
    """

    def step() -> None:
        _apply_decision(voter.request, voter, ballot)
        on_counted()

    _run_and_start_approved([voter], step)


def count_decisions(votes: Sequence[tuple[Voter, VerifiedDecision]]) -> list[Exception | None]:
    """Count decisions in one transaction, and return for each of them None or the error that refused it.

    Repeating a decision changes nothing, and the last approval of a Sign starts its ceremony. Voters of the
    same request must share one `TssRequest` instance. The codes of ItemRefused are `already_decided`,
    `closed`, `bad_time`, `no_vote` and `own_request`.
    """

    def outcome(voter: Voter, ballot: VerifiedDecision) -> Exception | None:
        try:
            with batched_writes():  # The queued writes of a refused decision are dropped.
                _apply_decision(voter.request, voter, ballot)
        except ITEM_ERRORS as refusal:
            return refusal
        return None

    voters = [voter for voter, _ in votes]
    outcomes = _run_and_start_approved(voters, lambda: [outcome(*each) for each in votes])
    for voter in compress(voters, outcomes):
        cache_approvals(voter.request, None)  # The cache may contain the refused decision.
    return outcomes


def _run_and_start_approved[T](voters: Sequence[Voter], step: Callable[[], T]) -> T:
    """Lock the voters' requests, run `step`, and start the Sign requests that it has approved."""
    requests = list(dict.fromkeys(voter.request for voter in voters))
    sign_requests = [request for request in requests if request.type == RequestType.SIGN]
    # A request that was already running or had ended is left to a worker, should it be approved again.
    waiting = [request for request in sign_requests if request.state in CANCELLABLE_STATES]

    def step_and_start(contexts: Sequence[startup.StartContext]) -> T:
        not_yet_approved = [each for each in contexts if each.request.state != State.APPROVED]
        outcome = step()
        _start_approved([each for each in not_yet_approved if each.request.state == State.APPROVED])
        return outcome

    try:
        vault_ids = {request.vault_id for request in sign_requests}
        return lock_and_retry(
            requests, step_and_start, lambda: startup.read_start_contexts(waiting), shared_vaults=vault_ids
        )
    except _StartFailedError:
        return lock_and_retry(requests, step)


def _start_approved(approved: Sequence[startup.StartContext]) -> None:
    try:
        for context in approved:
            startup.start_approved(context)
    except Exception as error:
        # A worker retries the start until the request expires.
        ids = ", ".join(each.request.pk for each in approved)
        logger.exception(
            "these requests could not start with their last approval, and a worker will retry: %s", ids
        )
        raise _StartFailedError from error


def _apply_decision(request: TssRequest, voter: Voter, ballot: VerifiedDecision) -> None:
    """Validate and store one decision, and make the transition that it causes. Raises ItemRefused."""
    holder_rows = (
        row for row in get_approvals(request) if (row.voter_id, row.kind) == (voter.node_id, ballot.kind)
    )
    earlier = next(holder_rows, None)
    if earlier is not None and ballot.is_same_as(earlier.signed):
        return
    if earlier is not None and not _can_replace(earlier, ballot):
        raise ItemRefused("already_decided", f"this holder has already voted (decision: {earlier.decision})")
    _check_open(request, ballot.decision)
    _check_time(request, ballot.time)
    if ballot.decision == Decision.APPROVE and not voter.may_approve:
        raise ItemRefused(
            "own_request", "the requester's own approval does not count for this request"
        )  # R14
    if (
        ballot.decision == Decision.APPROVE
        and voter.outside
        and has_approved_otherwise(request, voter.node_id)
    ):
        raise ItemRefused(
            "already_decided",
            "you have already approved with another node or passkey, and you count only once",
        )
    if ballot.decision == Decision.REJECT and has_lost_veto(request, voter):
        raise ItemRefused("no_vote", "this node is being replaced, so it cannot reject this change")
    _store_decision(request, voter, ballot, earlier)
    if voter.outside:
        _announce_outside_vote(request)
    elif ballot.kind == SignedBy.PASSKEY and ballot.decision == Decision.APPROVE:
        # The holder's node may be configured to follow the passkey's vote.
        notify_nodes.wake_nodes(
            [voter.node_id], push_events.build_passkey_events(voter.node_id, ballot.signed)
        )
    match ballot.decision:
        case Decision.APPROVE:
            _approve(request, voter, ballot)
        case Decision.REJECT:
            notify_nodes.wake_holders(request)
            transition(
                request=request,
                to=State.REJECTED,
                actor=ballot.actor,
                reason=_format_reason(voter, "rejected", ballot.reason),
            )
        case _:
            _withdraw(request, voter, ballot)


def _announce_outside_vote(request: TssRequest) -> None:
    """Record who is still awaited, and make the nodes fetch the vote, which their rules may need (R42)."""
    request.awaited_outside = " ".join(
        list_awaited([x for x in tally_votes(request) if x.vote.side == OUTSIDE])
    )
    defer_update(TssRequest, {"id": request.pk}, {"awaited_outside": request.awaited_outside})
    notify_nodes.wake_holders(request)


def _can_replace(earlier: Approval, ballot: VerifiedDecision) -> bool:
    """Return whether the decision is stronger than the holder's earlier one, which then ends (R13)."""
    if ballot.decision == Decision.REJECT:
        return ballot.kind == SignedBy.NODE and earlier.decision != Decision.REJECT
    return (earlier.decision, ballot.decision) == (Decision.APPROVE, Decision.WITHDRAW)


def has_lost_veto(request: TssRequest, voter: Voter) -> bool:
    """Return whether the voter is being replaced, and the request may be one that must come before that.

    A stolen node could otherwise reject every settlement of the conflict that forbids its removal.
    """
    if request.type not in GOVERNANCE_TYPES or parse_intent(request.intent).history is None:
        return False
    groups = (request.source_group_id, request.target_group_id)
    return Holder.objects.filter(group__in=groups, node=voter.node_id, status=HolderStatus.CHANGED).exists()


def _approve(request: TssRequest, voter: Voter, ballot: VerifiedDecision) -> None:
    """Approve the request if this approval wins its last vote, and otherwise only record the approval."""
    # The tally may miss an approval that commits concurrently. The compare-and-swap below then fails and the
    # step is retried, so the later of two concurrent decisions always counts both.
    if request.state == State.AWAITING_APPROVAL and all(tally.won for tally in tally_votes(request)):
        # The actor of a node's vote is the node, so only a passkey's vote has to name the holder.
        vote = _describe_vote(voter, ballot) if ballot.kind == SignedBy.PASSKEY else None
        transition(request=request, to=State.APPROVED, actor=ballot.actor, vote=vote)
    else:
        _record_decision_event(request, "approved", voter, ballot)
        if request.state == State.APPROVED and request.look_at is not None:
            # The request is waiting, and this holder may be able to replace a holder who is offline.
            job_queue.enqueue_waiting_on_commit(Q(pk=request.pk))


def _withdraw(request: TssRequest, voter: Voter, ballot: VerifiedDecision) -> None:
    """Apply a withdrawal, which takes effect immediately as long as the request has not started."""
    actor, reason = ballot.actor, _format_reason(voter, "approval withdrawn", ballot.reason)
    notify_nodes.wake_holders(request)
    if problem := find_unsatisfiable_reason(request):
        transition(request=request, to=State.UNSATISFIABLE, actor=actor, reason=f"{reason}; {problem}")
    elif request.state == State.APPROVED and not all(tally.won for tally in tally_votes(request)):
        transition(request=request, to=State.AWAITING_APPROVAL, actor=actor, reason=reason)
    else:
        _record_decision_event(request, "withdrawn", voter, ballot)


def _record_decision_event(request: TssRequest, kind: str, voter: Voter, ballot: VerifiedDecision) -> None:
    record_event(request=request, kind=kind, actor=ballot.actor, detail=_describe_vote(voter, ballot))


def _describe_vote(voter: Voter, ballot: VerifiedDecision) -> dict[str, str]:
    detail = {"node": voter.node_id}
    if ballot.decision == Decision.WITHDRAW:
        detail["reason"] = ballot.reason
    if ballot.kind == SignedBy.PASSKEY:
        detail["passkey"] = ballot.signed["credential_id"]
    return detail


def _check_open(request: TssRequest, decision: str) -> None:
    """Raise ItemRefused if the request no longer accepts this decision.

    After a ceremony has started, nobody can reject or withdraw. Further approvals are still accepted,
    because their holders may replace a dealer in the next attempt (R21).
    """
    may_be_retried = request.state == State.RUNNING or (request.state == State.FAILED and request.retryable)
    is_accepted = request.state in CANCELLABLE_STATES or (may_be_retried and decision == Decision.APPROVE)
    if not is_accepted:
        raise ItemRefused("closed", f"the request no longer accepts this decision (state: {request.state})")
    if timezone.now() >= request.expires_at:
        raise ItemRefused("closed", "the request has expired")
    if decision != Decision.APPROVE and is_past_commit_point(request):
        raise ItemRefused(
            "closed",
            "the request can no longer be stopped, because all holders have stored their new key shares",
        )


def _store_decision(
    request: TssRequest, voter: Voter, ballot: VerifiedDecision, earlier: Approval | None
) -> None:
    """Queue the write of the decision, which overwrites `earlier`, and update the cached approvals."""
    others = [each for each in get_approvals(request) if each is not earlier]
    is_listed = voter.node_id in get_outside_voters(request).approvers
    owner = {"approver" if is_listed else "node_id": voter.node_id}
    row = earlier or Approval(request_id=request.pk, kind=ballot.kind, **owner)
    row.decision, row.reason, row.signed = ballot.decision, ballot.reason, ballot.signed
    # Only a Sign request uses early messages, and only its transitions delete them.
    accepts_early = request.type == RequestType.SIGN and request.state == State.AWAITING_APPROVAL
    row.early = ballot.early if accepts_early else ""
    row.received_at = timezone.now()
    if earlier is None:
        defer_insert(row)
    # Otherwise the row is from this batch, and its queued INSERT will write the new values.
    elif not row._state.adding:
        row_key = {
            "request": request.pk,
            "approver" if is_listed else "node": voter.node_id,
            "kind": row.kind,
        }
        defer_update(Approval, row_key, {name: getattr(row, name) for name in _WITHDRAWAL_FIELDS})
    cache_approvals(request, [*others, row])
    webhook_events.emit_decision(request, row, voter.name)


def _check_time(request: TssRequest, time: int) -> None:
    """Raise ItemRefused if the decision's time is before the request or in the future, beyond clock skew."""
    skew = timedelta(milliseconds=MAX_SKEW_MS)
    intent = parse_intent(request.intent)
    if not intent.not_before - MAX_SKEW_MS <= time <= milliseconds(timezone.now() + skew):
        raise ItemRefused(
            "bad_time",
            "the decision is dated before the request was created or in the future; check the clock",
        )


def _format_reason(voter: Voter, verb: str, reason: str) -> str:
    return f"{verb} by {voter.name}" + (f": {reason}" if reason else "")

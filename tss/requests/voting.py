"""What a verified decision of a holder does to its request, whoever signed it: node or passkey."""

import logging
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import timedelta
from itertools import compress
from typing import Any, TypeVar

from django.utils import timezone

from quorate.db import batched_writes
from tss import waking, webhook_events
from tss.ceremonies import opening
from tss.documents import intent_of
from tss.errors import REFUSALS, ItemRefused
from tss.models import Approval, Decision, RequestType, SignedBy, State, TssRequest, Voter
from tss.representation import milliseconds
from tss.requests.approvals import approvals_of, know_approvals
from tss.requests.lifecycle import STOPPABLE, add, alter, note, transition, with_all
from tss.requests.obstacles import must_go_on, obstacle
from tss.votes import tallies
from vaults.actors import Actor
from wire.node_request import MAX_SKEW_MS

T = TypeVar("T")
logger = logging.getLogger(__name__)

# What proves a passkey's vote. Another proof of the same vote is no second vote (P18).
_PROOF = {"authenticator_data", "client_data", "signature"}
# Of an approval, by its withdrawal.
_REPLACED = ("decision", "reason", "signed", "early", "received_at")


@dataclass(frozen=True)
class Ballot:
    """A decision whose signature is verified.

    kind: SignedBy; time: Unix milliseconds; signed: wire form; early: what came with it (Approval.early).
    """

    actor: Actor
    kind: str
    decision: str
    time: int
    reason: str
    signed: dict[str, Any]
    early: str = ""

    def says_the_same_as(self, signed: dict[str, Any]) -> bool:
        if self.kind == SignedBy.NODE:
            return signed == self.signed
        names = self.signed.keys() - _PROOF
        return all(signed[name] == self.signed[name] for name in names)


class _NotBegun(Exception):
    """A fault that must not cost the approval."""


def cast(voter: Voter, ballot: Ballot, then: Callable[[], None]) -> None:
    """Count one ballot, and do `then` in the same transaction. Raises what `cast_all` gives."""

    def step() -> None:
        _count(voter.request, voter, ballot)
        then()

    _for_each([voter], step)


def cast_all(votes: Sequence[tuple[Voter, Ballot]]) -> list[Exception | None]:
    """Count ballots in one transaction.

    The same ballot again changes nothing, and the last approval of a Sign begins it. Those about one request
    share its object. Gives for each None or why it was refused. ItemRefused: already_decided, closed,
    bad_time, own_request.
    """

    def outcome(voter: Voter, ballot: Ballot) -> Exception | None:
        try:
            with batched_writes():  # what a refused one was about to write is dropped
                _count(voter.request, voter, ballot)
        except REFUSALS as refusal:
            return refusal
        return None

    voters = [voter for voter, _ in votes]
    outcomes = _for_each(voters, lambda: [outcome(*each) for each in votes])
    for voter in compress(voters, outcomes):
        know_approvals(voter.request, None)  # a refused one may be among them
    return outcomes


def _for_each(voters: Sequence[Voter], step: Callable[[], T]) -> T:
    coming = Counter(voter.request for voter in voters)
    signs = [each for each in coming if each.type == RequestType.SIGN]
    # Only a guess, which saves a message.
    likely = [
        each
        for each in signs
        if each.state == State.AWAITING_APPROVAL
        and len(approvals_of(each)) + coming[each] >= each.approvals_needed
    ]

    def begin_too() -> T:
        waited = [each for each in signs if each.state != State.APPROVED]
        outcome = step()
        if approved := [each for each in waited if each.state == State.APPROVED]:
            _begin(approved)
        return outcome

    try:
        sharing = {each.vault_id for each in signs}
        return with_all(coming, begin_too, sharing=sharing, asking=opening.queries(likely))
    except _NotBegun:
        return with_all(coming, step)


def _begin(approved: Sequence[TssRequest]) -> None:
    try:
        opening.begin(approved)
    except Exception as error:
        # A worker tries it again, until the request expires.
        ids = ", ".join(each.pk for each in approved)
        logger.exception("requests that could not begin with their last approval: %s", ids)
        raise _NotBegun from error


def _count(request: TssRequest, voter: Voter, ballot: Ballot) -> None:
    mine = (row for row in approvals_of(request) if (row.node_id, row.kind) == (voter.node_id, ballot.kind))
    earlier = next(mine, None)
    if earlier is not None and ballot.says_the_same_as(earlier.signed):
        return
    withdrawn = ballot.decision == Decision.WITHDRAW
    # R13: a rejection or withdrawal binds for ever, an approval until it is withdrawn.
    if earlier is not None and not (withdrawn and earlier.decision == Decision.APPROVE):
        raise ItemRefused("already_decided", f"this holder's decision was {earlier.decision}")
    _check_open(request, ballot.decision)
    _check_time(request, ballot.time)
    if ballot.decision == Decision.APPROVE and not voter.target and not voter.counts_as_source:
        raise ItemRefused("own_request", "the requester's own approval does not count here (R14)")
    _store(request, voter, ballot, earlier)
    if ballot.kind == SignedBy.PASSKEY:
        waking.wake_holders(request)  # the holder's node may follow its passkey
    match ballot.decision:
        case Decision.APPROVE:
            _approve(request, voter, ballot)
        case Decision.REJECT:
            waking.wake_holders(request)
            transition(
                request=request,
                to=State.REJECTED,
                actor=ballot.actor,
                reason=_sentence(voter, "rejected", ballot.reason),
            )
        case _:
            _withdraw(request, voter, ballot)


def _approve(request: TssRequest, voter: Voter, ballot: Ballot) -> None:
    # Counting may miss an approval that commits at this moment; then the swap below fails and the whole step
    # is done again, so of two decisions at once the later one always counts both.
    if request.state == State.AWAITING_APPROVAL and all(tally.won for tally in tallies(request)):
        transition(request=request, to=State.APPROVED, actor=ballot.actor)
    else:
        _note(request, "approved", voter, ballot)


def _withdraw(request: TssRequest, voter: Voter, ballot: Ballot) -> None:
    """P15: before the start it takes effect at once."""
    actor, reason = ballot.actor, _sentence(voter, "withdrew", ballot.reason)
    waking.wake_holders(request)
    if lost := obstacle(request):
        transition(request=request, to=State.UNSATISFIABLE, actor=actor, reason=f"{reason}; {lost}")
    elif request.state == State.APPROVED and not all(tally.won for tally in tallies(request)):
        transition(request=request, to=State.AWAITING_APPROVAL, actor=actor, reason=reason)
    else:
        _note(request, "withdrawn", voter, ballot)


def _note(request: TssRequest, kind: str, voter: Voter, ballot: Ballot) -> None:
    detail = {"node": voter.node_id}
    if ballot.decision == Decision.WITHDRAW:
        detail["reason"] = ballot.reason
    if ballot.kind == SignedBy.PASSKEY:
        detail["passkey"] = ballot.signed["credential_id"]
    note(request=request, kind=kind, actor=ballot.actor, detail=detail)


def _check_open(request: TssRequest, decision: str) -> None:
    """P15: once a ceremony began nobody is called back. Another source holder's approval is still welcome: it
    may stand in for a dealer in the next attempt (R21)."""
    retried = request.state == State.RUNNING or (request.state == State.FAILED and request.retryable)
    welcome = request.state in STOPPABLE or (retried and decision == Decision.APPROVE)
    if not welcome:
        raise ItemRefused("closed", f"the request is {request.state}")
    if timezone.now() >= request.expires_at:
        raise ItemRefused("closed", "the request has expired")
    if decision != Decision.APPROVE and must_go_on(request):
        raise ItemRefused("closed", "all holders have prepared their new shares")


def _store(request: TssRequest, voter: Voter, ballot: Ballot, earlier: Approval | None) -> None:
    others = [each for each in approvals_of(request) if each is not earlier]
    row = earlier or Approval(request_id=request.pk, node_id=voter.node_id, kind=ballot.kind)
    row.decision, row.reason, row.signed = ballot.decision, ballot.reason, ballot.signed
    row.early = ballot.early if request.state == State.AWAITING_APPROVAL else ""
    row.received_at = timezone.now()
    if earlier is None:
        add(row)
    elif not row._state.adding:  # else it came in the same call, and waits to be written as it is by then
        place = {"request": request.pk, "node": row.node_id, "kind": row.kind}
        alter(Approval, place, {name: getattr(row, name) for name in _REPLACED})
    know_approvals(request, [*others, row])
    webhook_events.decided(request, row)


def _check_time(request: TssRequest, time: int) -> None:
    skew = timedelta(milliseconds=MAX_SKEW_MS)
    intent = intent_of(request.intent)
    if not intent.not_before - MAX_SKEW_MS <= time <= milliseconds(timezone.now() + skew):
        raise ItemRefused("bad_time", "the decision's time is outside the request's life or in the future")


def _sentence(voter: Voter, did: str, words: str) -> str:
    return f"{voter.name} {did}" + (f": {words}" if words else "")

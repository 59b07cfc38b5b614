"""The start of an approved request: a ceremony opens, goes on, or a decree takes effect.

Whoever hands in the last approval begins a Sign; for the rest, which holds the vault, a worker is called.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import chain
from typing import Any

from django.conf import settings
from django.db import IntegrityError, transaction
from django.db.models import Q

from mpc.signing import EARLY
from quorate.db import BoundQuery, CompiledQuery, preload
from runtime import clock
from tss import jobs, proofs, services, waking
from tss.ceremonies import attempts, rounds
from tss.ceremonies.early import FirstRound, first_round
from tss.documents import intent_of, session_context, signing_context
from tss.errors import Stale
from tss.models import (
    Ceremony,
    CeremonyState,
    Participant,
    RequestType,
    State,
    TssRequest,
    Voter,
)
from tss.nodes import letters, reconcile
from tss.requests import decrees, obstacles
from tss.requests.approvals import approvals_of, voters_of, voters_queries
from tss.requests.lifecycle import add, transition, with_fresh
from tss.requests.obstacles import obstacle
from vaults import services as vaults
from vaults.actors import Actor
from vaults.models import Vault
from wire.canonical import CanonicalError
from wire.fields import WireError
from wire.session import MAX_ATTEMPTS

_DRIVER = Actor.system("driver")
# How long an approved request waits for another ceremony of its vault, or for a share set that the database
# lacks, before it looks again; the end of that ceremony rings it earlier.
_WAIT_S = 5
# Those of the request, and what changes shares of the vault now.
_BESIDE = CompiledQuery(
    lambda request, vault: Ceremony.objects.filter(
        Q(request=request) | Q(vault=vault, state=CeremonyState.OPEN, changes_shares=True)
    )
)
_NOW = CompiledQuery(
    lambda vault: Vault.objects.filter(pk=vault).annotate(now=clock.in_query()).values_list("now", flat=True)
)


def start(request_id: str) -> datetime | None:
    """Begin what an approved request is for and call its nodes; returns when to try again, or None."""
    [(vault_id, type)] = TssRequest.objects.filter(pk=request_id).values_list("vault", "type")
    # A decree of the vault comes before what is read here or after the start, never in between (P12).
    lock = vaults.sharing_vault if type == RequestType.SIGN else vaults.holding_vault
    return with_fresh(request_id, _start, locks=lock(vault_id))


def begin(requests: Sequence[TssRequest]) -> None:
    """Begin Signs that their last approvals have just approved, in the same transaction.

    The caller shares their vaults and has locked the requests' rows.
    """
    for request, facts in zip(requests, _facts(requests), strict=True):
        _go_on(request, facts)


def next_check(ceremony: Ceremony) -> datetime:
    """When to look after an open ceremony again, if nothing happens before."""
    timeout = timedelta(seconds=settings.QUORATE["ROUND_TIMEOUT_S"])
    return min(ceremony.deadline, ceremony.progress_at + timeout)


def wait_again(ceremony: Ceremony, now: datetime) -> datetime:
    """Give an open ceremony its whole time once more, from `now`; returns when to look after it."""
    ceremony.progress_at, ceremony.deadline = now, _deadline(now)
    still_open = Ceremony.objects.filter(pk=ceremony.pk, state=CeremonyState.OPEN)
    still_open.update(progress_at=now, deadline=ceremony.deadline)
    return next_check(ceremony)


def _start(request: TssRequest) -> datetime | None:
    return _go_on(request, _facts([request])[0]) if request.state == State.APPROVED else None


@dataclass(frozen=True)
class _Facts:
    """What decides how an approved request goes on.

    now: the time of the database; earlier: its ceremonies; busy: whether it has to wait for others; problem:
    why it cannot come true any more; documents: what participants are shown.
    """

    now: datetime
    voters: Mapping[str, Voter]
    earlier: Sequence[Ceremony]
    busy: bool
    problem: str
    documents: Mapping[str, Any]

    @property
    def stalled(self) -> Ceremony | None:
        return next((each for each in self.earlier if each.state == CeremonyState.STALLED), None)


def _facts(requests: Sequence[TssRequest]) -> list[_Facts]:
    """Of each; all is asked at once, before anything is changed."""
    with preload(*queries(requests)):
        return [_facts_of(request) for request in requests]


def queries(requests: Sequence[TssRequest]) -> list[BoundQuery]:
    """Return the queries that starting these requests will run, or none if an intent is damaged."""
    try:
        return list(chain.from_iterable(map(_queries, requests)))
    except (CanonicalError, WireError):
        return []


def _queries(request: TssRequest) -> list[BoundQuery]:
    intent = intent_of(request.intent)
    return [
        _BESIDE.bind(request=request.pk, vault=request.vault_id),
        _NOW.bind(vault=request.vault_id),
        *voters_queries(request),
        reconcile.query(request.vault_id),
        proofs.query(request, proofs.proved_with(request)),
        *obstacles.queries(request, intent),
    ]


def _facts_of(request: TssRequest) -> _Facts:
    intent = intent_of(request.intent)
    ceremonies = _BESIDE(request=request.pk, vault=request.vault_id)
    [now] = _NOW(vault=request.vault_id)
    earlier = [ceremony for ceremony in ceremonies if ceremony.request_id == request.pk]
    stalled = any(each.state == CeremonyState.STALLED for each in earlier)
    # R24: signing goes on with the active set. A decree waits like a change of shares, as does an Erase.
    waits = intent.makes_shares or not intent.runs_ceremony or intent.type == RequestType.ERASE
    busy = waits and any(each.state == CeremonyState.OPEN for each in ceremonies)
    problem = "" if stalled else obstacle(request)
    shown = (
        {} if problem or not intent.runs_ceremony else proofs.documents(request, proofs.proved_with(request))
    )
    return _Facts(
        now,
        voters_of(request),
        earlier,
        busy=busy or bool(reconcile.problem(request.vault_id)),
        problem=problem,
        documents=shown,
    )


def _go_on(request: TssRequest, facts: _Facts) -> datetime | None:
    stalled = facts.stalled
    if stalled is None:
        if services.expired(request):
            return None
        if facts.problem:
            _unsatisfiable(request, facts.problem)
            return None
    if facts.busy:
        return facts.now + timedelta(seconds=_WAIT_S)
    if stalled is not None:
        _reopen(request, stalled, facts.now)
    elif intent_of(request.intent).runs_ceremony:
        _attempt(request, facts)
    else:
        _decree(request)
    return None


def _attempt(request: TssRequest, facts: _Facts) -> None:
    early = None if facts.earlier else first_round(request)
    dealers = early.signers if early else attempts.dealers_for(request, attempts.blamed_in(facts.earlier))
    # R20: attempts only rise, also where the one that was to go on was given up meanwhile.
    last = max((ceremony.attempt for ceremony in facts.earlier), default=0)
    if dealers is None:
        _unsatisfiable(request, "too few source holders that approved are left to deal")
    elif last >= MAX_ATTEMPTS:
        _unsatisfiable(request, f"it has had its {MAX_ATTEMPTS} attempts")
    else:
        if last >= request.attempt:
            request.attempt = last + 1
            TssRequest.objects.filter(pk=request.pk).update(attempt=request.attempt)
        _open(request, dealers, facts, early)


def _open(
    request: TssRequest,
    dealers: tuple[str, ...],
    facts: _Facts,
    early: FirstRound | None,
) -> None:
    makes_shares = intent_of(request.intent).makes_shares
    context_for = session_context if makes_shares else signing_context
    context = context_for(request, EARLY if early else request.attempt, dealers)
    now = facts.now
    ceremony = Ceremony(
        session_id=context.session_id().hex(),
        request=request,
        vault_id=request.vault_id,
        attempt=request.attempt,
        early=early is not None,
        protocol=context.protocol,
        changes_shares=makes_shares,
        dealers=list(dealers),
        participants=len(context.participants),
        rounds=len(rounds.DELIVERIES[context.protocol]),
        round=1 if early else 0,
        started_at=now,
        progress_at=now,
        deadline=_deadline(now),
    )
    members = {each.node_id: each.index for each in context.participants}
    participants = [
        Participant(
            ceremony_id=ceremony.pk,
            node_id=node_id,
            index=index,
            name=facts.voters[node_id].name,
        )
        for node_id, index in members.items()
    ]
    first = early.envelopes if early else ()

    def rows() -> None:
        if makes_shares:
            try:
                ceremony.save(force_insert=True)
                Participant.objects.bulk_create(participants)
            except IntegrityError:  # R24: another ceremony of this key opened first
                raise Stale from None
        else:
            for each in (ceremony, *participants, *(rounds.row(ceremony, each) for each in first)):
                add(each)
        if intent_of(request.intent).export is not None:
            vaults.mark_exported(request.vault)
        waking.wake(members, letters.begun(ceremony, facts.documents, members))
        for approval in approvals_of(request):
            approval.early = ""  # for rows that this transaction has yet to write
        if first:
            waking.wake(members, letters.messages(ceremony.session_id, 0, first, members))

    transition(request=request, to=State.RUNNING, actor=_DRIVER, rows=rows)


def _reopen(request: TssRequest, ceremony: Ceremony, now: datetime) -> None:
    """R26: what all have prepared is completed and never replaced, however late it is."""

    def rows() -> None:
        stalled = Ceremony.objects.filter(pk=ceremony.pk, state=CeremonyState.STALLED)
        try:
            with transaction.atomic():
                reopened = stalled.update(
                    state=CeremonyState.OPEN,
                    reason="",
                    blamed_node_ids=[],
                    proven=False,
                    progress_at=now,
                    deadline=_deadline(now),
                    finished_at=None,
                    look_at=now,
                    looks=0,
                )
        except IntegrityError:  # R24
            raise Stale from None
        if reopened != 1:
            raise Stale
        jobs.ring(jobs.JobKind.DRIVE_CEREMONY, ceremony.session_id)

    waking.wake_holders(request)
    transition(request=request, to=State.RUNNING, actor=_DRIVER, reason="goes on where it stopped", rows=rows)


def _decree(request: TssRequest) -> None:
    def rows() -> None:
        decrees.apply(request)
        services.recheck(request.vault)

    waking.wake_holders(request)
    transition(request=request, to=State.RUNNING, actor=_DRIVER)
    transition(request=request, to=State.SUCCEEDED, actor=_DRIVER, rows=rows)


def _unsatisfiable(request: TssRequest, problem: str) -> None:
    waking.wake_holders(request)
    transition(request=request, to=State.UNSATISFIABLE, actor=_DRIVER, reason=problem)


def _deadline(now: datetime) -> datetime:
    # R15: a hard end, whatever progress is made.
    return now + timedelta(seconds=settings.QUORATE["CEREMONY_DEADLINE_S"])

"""The start of an approved request, which opens or resumes a ceremony, or applies a governance change.

A Sign starts in the process that receives its last approval. A worker starts all other types, because they
lock the vault.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import chain
from typing import Any

from django.db import IntegrityError, transaction
from django.db.models import Q

from foundation.app_settings import app_settings
from foundation.db import BoundQuery, CompiledQuery, preload
from foundation.runtime import db_clock
from mpc.signing import EARLY
from tss import job_queue, proofs
from tss.approval_cache import get_approvals, get_voters, voters_queries
from tss.ceremonies import presence, rounds
from tss.ceremonies.early_round import FirstRound, find_early_round
from tss.documents import build_dealing_context, build_signing_context, parse_intent
from tss.errors import StaleRowError
from tss.models import (
    Ceremony,
    CeremonyState,
    Participant,
    RequestType,
    State,
    TssRequest,
    Voter,
)
from tss.requests import expiry, governance_changes, preconditions
from tss.requests.lifecycle import defer_insert, retry_on_conflict, transition
from tss.requests.preconditions import find_unsatisfiable_reason
from tss.sync import notify_nodes, push_events, reported_epochs
from vaults import services as vaults
from vaults.actors import Actor
from vaults.models import Vault
from wire.ceremonies.ceremony_context import MAX_ATTEMPTS
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.intents.intent import Intent

_DRIVER = Actor.system("driver")
# An approved request waits this long between checks while another ceremony of its vault runs, or while the
# database lacks a share set. The end of that ceremony triggers an earlier check.
_WAIT_S = 5
# A request may wait for an offline node for days. That node's return triggers an earlier check.
_OFFLINE_WAIT_S = 30
# This selects the request's own ceremonies, and any open ceremony that changes the vault's shares.
_RELATED_CEREMONIES = CompiledQuery(
    lambda request, vault: Ceremony.objects.filter(
        Q(request=request) | Q(vault=vault, state=CeremonyState.OPEN, changes_shares=True)
    )
)
_DATABASE_TIME = CompiledQuery(
    lambda vault: (
        Vault.objects.filter(pk=vault).annotate(now=db_clock.now_column()).values_list("now", flat=True)
    )
)


def start_request(request_id: str) -> datetime | None:
    """Start an approved request and notify its nodes. Return the time of the next try if it must wait."""
    [(vault_id, type)] = TssRequest.objects.filter(pk=request_id).values_list("vault", "type")
    # The lock orders a governance change either before these reads or after the start, never between them
    # (P12).
    lock = vaults.lock_vault_shared_sql if type == RequestType.SIGN else vaults.lock_vault_sql
    return retry_on_conflict(request_id, _start_if_approved, locks=lock(vault_id))


def start_sign_requests(requests: Sequence[TssRequest]) -> None:
    """Start Sign requests in the transaction that stores their last approvals.

    The caller must hold shared locks on their vaults, and must have locked the request rows.
    """
    for request, conditions in zip(requests, _load_all_conditions(requests), strict=True):
        _proceed(request, conditions)


def waits_for_share_changes(intent: Intent) -> bool:
    """Return whether the request must wait while a ceremony changes the vault's shares (R24).

    Signing continues with the active set. A governance change or an Erase waits, like a change of shares.
    """
    return intent.makes_shares or not intent.runs_ceremony or intent.type == RequestType.ERASE


def get_next_check_time(ceremony: Ceremony) -> datetime:
    """Return when an open ceremony times out: at its round timeout or its deadline, whichever is earlier."""
    timeout = timedelta(seconds=app_settings.ROUND_TIMEOUT_S)
    return min(ceremony.deadline, ceremony.progress_at + timeout)


def restart_timeouts(ceremony: Ceremony, now: datetime) -> datetime:
    """Restart an open ceremony's round timeout and deadline from `now`, and return its next check time."""
    ceremony.progress_at, ceremony.deadline = now, _compute_deadline(now)
    still_open = Ceremony.objects.filter(pk=ceremony.pk, state=CeremonyState.OPEN)
    still_open.update(progress_at=now, deadline=ceremony.deadline)
    return get_next_check_time(ceremony)


def _start_if_approved(request: TssRequest) -> datetime | None:
    return _proceed(request, _load_all_conditions([request])[0]) if request.state == State.APPROVED else None


@dataclass(frozen=True)
class _StartConditions:
    """The state that decides how an approved request starts.

    `now` is the database's time, and `earlier` has the request's previous ceremonies. `busy` is true if the
    request must wait. `problem` is the reason why it can no longer succeed, or "". `documents` are sent to
    the participants.
    """

    now: datetime
    voters: Mapping[str, Voter]
    earlier: Sequence[Ceremony]
    busy: bool
    problem: str
    documents: Mapping[str, Any]

    @property
    def stalled(self) -> Ceremony | None:
        """Return the request's stalled ceremony, or None if it has none."""
        return next((each for each in self.earlier if each.state == CeremonyState.STALLED), None)


def _load_all_conditions(requests: Sequence[TssRequest]) -> list[_StartConditions]:
    """Load the start conditions of all requests in one batch of queries, before anything is changed."""
    with preload(*start_queries(requests)):
        return [_load_conditions(request) for request in requests]


def start_queries(requests: Sequence[TssRequest]) -> list[BoundQuery]:
    """Return the queries that starting these requests will run, or none if an intent is damaged."""
    try:
        return list(chain.from_iterable(map(_request_queries, requests)))
    except (CanonicalError, WireError):
        return []


def _request_queries(request: TssRequest) -> list[BoundQuery]:
    """Return the queries that `_load_conditions` runs, for `preload`."""
    intent = parse_intent(request.intent)
    return [
        _RELATED_CEREMONIES.bind(request=request.pk, vault=request.vault_id),
        _DATABASE_TIME.bind(vault=request.vault_id),
        *voters_queries(request),
        reported_epochs.missing_sets_query(request.vault_id),
        proofs.governance_changes_query(request, proofs.history_verified_with(request)),
        *preconditions.precondition_queries(request, intent),
    ]


def _load_conditions(request: TssRequest) -> _StartConditions:
    intent = parse_intent(request.intent)
    ceremonies = _RELATED_CEREMONIES(request=request.pk, vault=request.vault_id)
    [now] = _DATABASE_TIME(vault=request.vault_id)
    earlier = [ceremony for ceremony in ceremonies if ceremony.request_id == request.pk]
    stalled = any(other.state == CeremonyState.STALLED for other in earlier)
    busy = waits_for_share_changes(intent) and any(other.state == CeremonyState.OPEN for other in ceremonies)
    problem = "" if stalled else find_unsatisfiable_reason(request)
    documents = (
        {}
        if problem or not intent.runs_ceremony
        else proofs.build_documents(request, proofs.history_verified_with(request))
    )
    return _StartConditions(
        now,
        get_voters(request),
        earlier,
        busy=busy or bool(reported_epochs.explain_database_behind(request.vault_id)),
        problem=problem,
        documents=documents,
    )


def _proceed(request: TssRequest, conditions: _StartConditions) -> datetime | None:
    """Start, expire or end the request as its conditions require. Return a retry time if it must wait."""
    stalled = conditions.stalled
    if stalled is None:
        if expiry.expire_if_overdue(request):
            return None
        if conditions.problem:
            _mark_unsatisfiable(request, conditions.problem)
            return None
    if conditions.busy:
        return conditions.now + timedelta(seconds=_WAIT_S)
    if stalled is not None:
        _reopen_ceremony(request, stalled, conditions.now)
    elif parse_intent(request.intent).runs_ceremony:
        return _start_attempt(request, conditions)
    else:
        _apply_governance_change(request)
    return None


def _start_attempt(request: TssRequest, conditions: _StartConditions) -> datetime | None:
    """Open the next ceremony or mark the request Unsatisfiable. Return a retry time if a node is offline."""
    early = None if conditions.earlier else find_early_round(request)
    lineup = (
        presence.Lineup(early.signers, awaited=())
        if early
        else presence.choose_lineup(request, conditions.earlier, conditions.now)
    )
    # R20: the attempt number only increases, even if the ceremony that was to be resumed has been abandoned.
    last = max((ceremony.attempt for ceremony in conditions.earlier), default=0)
    if lineup.dealers is None:
        _mark_unsatisfiable(request, "too few of the holders who approved can still take part")
    elif last >= MAX_ATTEMPTS:
        _mark_unsatisfiable(request, f"the request has used all of its {MAX_ATTEMPTS} attempts")
    elif lineup.awaited:
        return conditions.now + timedelta(seconds=_OFFLINE_WAIT_S)
    else:
        if last >= request.attempt:
            request.attempt = last + 1
            TssRequest.objects.filter(pk=request.pk).update(attempt=request.attempt)
        _open_ceremony(request, lineup.dealers, conditions, early)
    return None


def _open_ceremony(
    request: TssRequest,
    dealers: tuple[str, ...],
    conditions: _StartConditions,
    early: FirstRound | None,
) -> None:
    """Create the ceremony and its participants, move the request to Running, and notify the nodes."""
    makes_shares = parse_intent(request.intent).makes_shares
    context_for = build_dealing_context if makes_shares else build_signing_context
    context = context_for(request, EARLY if early else request.attempt, dealers)
    now = conditions.now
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
        deadline=_compute_deadline(now),
    )
    members = {each.node_id: each.index for each in context.participants}
    participants = [
        Participant(
            ceremony_id=ceremony.pk,
            node_id=node_id,
            index=index,
            name=conditions.voters[node_id].name,
        )
        for node_id, index in members.items()
    ]
    first_envelopes = early.envelopes if early else ()

    def write_rows() -> None:
        if makes_shares:
            try:
                ceremony.save(force_insert=True)
                Participant.objects.bulk_create(participants)
            except IntegrityError:  # R24: another ceremony of this key opened first.
                raise StaleRowError from None
        else:
            for each in (
                ceremony,
                *participants,
                *(rounds.build_message_row(ceremony, each) for each in first_envelopes),
            ):
                defer_insert(each)
        if parse_intent(request.intent).export is not None:
            vaults.mark_exported(request.vault)
        notify_nodes.wake_nodes(
            members, push_events.build_start_events(ceremony, conditions.documents, members)
        )
        for approval in get_approvals(request):
            approval.early = ""  # This clears the approvals that this transaction has not written yet.
        if first_envelopes:
            notify_nodes.wake_nodes(
                members, push_events.build_round_events(ceremony.session_id, 0, first_envelopes, members)
            )

    transition(request=request, to=State.RUNNING, actor=_DRIVER, rows=write_rows)


def _reopen_ceremony(request: TssRequest, ceremony: Ceremony, now: datetime) -> None:
    """Resume a stalled ceremony. Shares that all have prepared are completed and never replaced (R26)."""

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
                    deadline=_compute_deadline(now),
                    finished_at=None,
                    look_at=now,
                    looks=0,
                )
        except IntegrityError:  # R24: another ceremony of this key is open.
            raise StaleRowError from None
        if reopened != 1:
            raise StaleRowError
        job_queue.enqueue_on_commit(job_queue.JobKind.DRIVE_CEREMONY, ceremony.session_id)

    notify_nodes.wake_holders(request)
    transition(
        request=request,
        to=State.RUNNING,
        actor=_DRIVER,
        reason="the ceremony resumes where it stopped",
        rows=rows,
    )


def _apply_governance_change(request: TssRequest) -> None:
    def rows() -> None:
        governance_changes.apply_governance_change(request)
        expiry.recheck_requests(request.vault)

    notify_nodes.wake_holders(request)
    transition(request=request, to=State.RUNNING, actor=_DRIVER)
    transition(request=request, to=State.SUCCEEDED, actor=_DRIVER, rows=rows)


def _mark_unsatisfiable(request: TssRequest, problem: str) -> None:
    notify_nodes.wake_holders(request)
    transition(request=request, to=State.UNSATISFIABLE, actor=_DRIVER, reason=problem)


def _compute_deadline(now: datetime) -> datetime:
    # R15: the deadline is fixed, however much progress the ceremony makes.
    return now + timedelta(seconds=app_settings.CEREMONY_DEADLINE_S)

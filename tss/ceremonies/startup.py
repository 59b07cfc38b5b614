"""The start of an approved request, which opens or resumes a ceremony, or applies a governance change.

A Sign starts in the process that receives its last approval. A worker starts all other types, because they
lock the vault.
"""

import uuid
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import starmap
from typing import Any

from django.db import IntegrityError, transaction
from django.db.models import Q

from foundation.app_settings import app_settings
from foundation.db import Batched, CompiledQuery, gather, run_batched
from mpc.signing import EARLY
from tss import job_queue, proofs
from tss.approval_cache import get_approvals, get_voters
from tss.ceremonies import node_room, presence, rounds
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
)
from tss.requests import entries, expiry, governance_changes
from tss.requests.lifecycle import record_event, transition
from tss.requests.locking import retry_on_conflict
from tss.requests.preconditions import find_unsatisfiable_reason
from tss.requests.replaced_nodes import recount_votes
from tss.requests.stalled import Stall, list_contradicting
from tss.requests.writes import defer_insert
from tss.signals import starts_read, waits_for_restore
from tss.sync import notify_nodes, push_events
from tss.vault_snapshot import VaultSnapshot, read_vault_snapshot
from vaults import services as vaults
from vaults.actors import Actor
from wire.ceremonies.ceremony_context import MAX_ATTEMPTS
from wire.history.entry import EntryError
from wire.intents.intent import Intent

_DRIVER = Actor.system("driver")
# An approved request waits this long between checks while another ceremony of its vault runs, or while the
# database lacks a share set. The end of that ceremony triggers an earlier check.
_WAIT_S = 5
# A request may wait for an offline node for days. That node's return triggers an earlier check.
_OFFLINE_WAIT_S = 30
# The end of a ceremony triggers an earlier check (`node_room`).
_FULL_NODE_WAIT_S = 60
_RELATED_CEREMONIES = CompiledQuery(
    lambda request, vault: Ceremony.objects.filter(
        Q(request=request) | Q(vault=vault, state=CeremonyState.OPEN, changes_shares=True)
    )
)


@dataclass(frozen=True)
class StartContext:
    """A request with the rows that decide how it starts.

    `ceremonies` has the request's own ceremonies, and any open ceremony that changes the vault's shares.
    `is_waiting` is true if the vault signs nothing after a restart of the database.
    """

    request: TssRequest
    vault: VaultSnapshot
    ceremonies: Sequence[Ceremony]
    is_waiting: bool

    @property
    def earlier(self) -> list[Ceremony]:
        """Return the request's previous ceremonies."""
        return [each for each in self.ceremonies if each.request_id == self.request.pk]


def read_start_contexts(requests: Sequence[TssRequest]) -> Batched[list[StartContext]]:
    """Read the start context of each request. The caller must have locked their vaults."""
    by_vault: dict[uuid.UUID, list[TssRequest]] = {}
    for request in requests:
        by_vault.setdefault(request.vault_id, []).append(request)

    def read_ceremonies() -> Batched[list[list[Ceremony]]]:
        return (yield [_RELATED_CEREMONIES.bind(request=each.pk, vault=each.vault_id) for each in requests])

    answers: list[Any] = starts_read.send(TssRequest, vault_ids=list(by_vault))
    waits = gather(*(read for _, read in answers))
    ceremonies, waiting, *states = yield from gather(
        read_ceremonies(), waits, *starmap(read_vault_snapshot, by_vault.items())
    )
    state_of = dict(zip(by_vault, states, strict=True))
    return [
        StartContext(
            request, state_of[request.vault_id], related, any(request.vault_id in x for x in waiting)
        )
        for request, related in zip(requests, ceremonies, strict=True)
    ]


def start_request(request_id: str) -> datetime | None:
    """Start an approved request and notify its nodes. Return the time of the next try if it must wait."""
    [(vault_id, type)] = TssRequest.objects.filter(pk=request_id).values_list("vault", "type")
    # The lock orders a governance change either before these reads or after the start, never between them.
    lock = vaults.lock_vault_shared_sql if type == RequestType.SIGN else vaults.lock_vault_sql
    return retry_on_conflict(request_id, _start_if_approved, locks=lock(vault_id))


def start_approved(start: StartContext) -> datetime | None:
    """Start, expire or end an approved request, and return a retry time if it must wait.

    Call it in the transaction that has read the context.
    """
    request, vault = start.request, start.vault
    intent = parse_intent(request.intent)
    stalled = next((each for each in start.earlier if each.state == CeremonyState.STALLED), None)
    if stalled is None:
        if expiry.expire_if_overdue(request):
            return None
        if problem := find_unsatisfiable_reason(request, vault):
            _mark_unsatisfiable(request, problem)
            return None
        if request.excluded_nodes and recount_votes(request, _DRIVER):
            return None
    is_busy = any(each.state == CeremonyState.OPEN for each in start.ceremonies)
    # Holders of the losing side may report a later epoch until the settlement has dropped their set.
    is_behind = vault.is_behind and not (intent.history and intent.history.settles)
    rivals = list_contradicting(request)
    is_blocked = any(each.blocks(request) for each in rivals)
    is_blocked = is_blocked or waits_for_restore(request, is_waiting=start.is_waiting)
    if is_behind or is_blocked or (is_busy and waits_for_share_changes(intent)):
        return vault.now + timedelta(seconds=_WAIT_S)
    if stalled is not None:
        _reopen_ceremony(request, stalled, vault.now)
    elif intent.runs_ceremony:
        return _start_attempt(start, rivals)
    else:
        _apply_governance_change(request, rivals)
    return None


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
    if request.state != State.APPROVED:
        return None
    [start] = run_batched(read_start_contexts([request]))
    return start_approved(start)


def _start_attempt(start: StartContext, rivals: Sequence[Stall]) -> datetime | None:
    """Open the next ceremony or mark the request Unsatisfiable. Return a retry time if it must wait."""
    request, earlier, now = start.request, start.earlier, start.vault.now
    early = None if earlier or request.excluded_nodes else find_early_round(request)
    lineup = (
        presence.Lineup(early.signers, awaited=()) if early else presence.choose_lineup(request, earlier, now)
    )
    # R20: the attempt number only increases, even if the ceremony that was to be resumed has been abandoned.
    last = max((ceremony.attempt for ceremony in earlier), default=0)
    if lineup.dealers is None:
        _mark_unsatisfiable(request, "too few of the holders who approved can still take part")
    elif last >= MAX_ATTEMPTS:
        _mark_unsatisfiable(request, f"the request has used all of its {MAX_ATTEMPTS} attempts")
    elif lineup.awaited:
        return now + timedelta(seconds=_OFFLINE_WAIT_S)
    elif parse_intent(request.intent).makes_shares and node_room.needs_full_node(request, lineup.dealers):
        return now + timedelta(seconds=_FULL_NODE_WAIT_S)
    else:
        if last >= request.attempt:
            request.attempt = last + 1
            TssRequest.objects.filter(pk=request.pk).update(attempt=request.attempt)
        _close_stalled(rivals, request)
        _open_ceremony(start, lineup.dealers, early)
    return None


def _open_ceremony(start: StartContext, dealers: tuple[str, ...], early: FirstRound | None) -> None:
    """Create the ceremony and its participants, move the request to Running, and notify the nodes."""
    request, now, voters = start.request, start.vault.now, get_voters(start.request)
    documents = proofs.build_documents(
        request, proofs.history_verified_with(request), start.vault.last_change
    )
    makes_shares = parse_intent(request.intent).makes_shares
    context_for = build_dealing_context if makes_shares else build_signing_context
    context = context_for(request, EARLY if early else request.attempt, dealers)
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
            name=voters[node_id].name,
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
        notify_nodes.wake_nodes(members, push_events.build_start_events(ceremony, documents, members))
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


def _close_stalled(rivals: Sequence[Stall], successor: TssRequest) -> None:
    """Fail stalled ceremonies for good. Raises `StaleRowError` if a last message arrives concurrently.

    Nodes receive the last round only once it is complete, so a node that returns later gets no certificate.
    """
    for stall in rivals:
        ceremony, request = stall.ceremony, stall.ceremony.request
        reason = f"request {successor.pk} went ahead without waiting for {stall.awaited_names}"[:500]
        request.retryable, request.state_reason = False, reason
        detail = {"session_id": ceremony.pk, "reason": reason}
        record_event(request=request, kind="abandoned", actor=_DRIVER, detail=detail)
        as_read = Ceremony.objects.filter(pk=ceremony.pk, state=CeremonyState.STALLED, round=ceremony.round)
        if not as_read.update(state=CeremonyState.FAILED, reason=reason, look_at=None):
            raise StaleRowError
        TssRequest.objects.filter(pk=request.pk).update(retryable=False, state_reason=reason)
        notify_nodes.wake_participants(ceremony)
        if request.state == State.APPROVED:
            _mark_unsatisfiable(request, reason)


def _apply_governance_change(request: TssRequest, rivals: Sequence[Stall]) -> None:
    try:
        entry = entries.build_entry(request)
    except EntryError as error:
        _mark_unsatisfiable(request, entries.describe_entry_error(error))
        return

    def rows() -> None:
        entries.record_entry(request, entry)
        governance_changes.apply_governance_change(request)
        expiry.recheck_requests(request.vault)

    _close_stalled(rivals, request)
    notify_nodes.wake_holders(request)
    transition(request=request, to=State.RUNNING, actor=_DRIVER)
    transition(request=request, to=State.SUCCEEDED, actor=_DRIVER, rows=rows)


def _mark_unsatisfiable(request: TssRequest, problem: str) -> None:
    notify_nodes.wake_holders(request)
    transition(request=request, to=State.UNSATISFIABLE, actor=_DRIVER, reason=problem)


def _compute_deadline(now: datetime) -> datetime:
    # R15: the deadline is fixed, however much progress the ceremony makes.
    return now + timedelta(seconds=app_settings.CEREMONY_DEADLINE_S)

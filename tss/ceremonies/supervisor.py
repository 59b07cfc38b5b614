"""Ceremony supervision: timeouts, success and failure. The MPC protocol itself runs only on the nodes.

The coordinator checks only public data: the certificate against the request, and the transcript for blame.
"""

import logging
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from functools import partial

from django.db.models import Q
from django.utils import timezone

from foundation.app_settings import app_settings
from foundation.db import RawSql
from foundation.runtime import db_clock
from mpc.certificate import Certificate
from mpc.dealing_messages import ROUND_PREPARED
from mpc.errors import MPCError, ProtocolAbort
from mpc.signing import EXPORT, KEY_PROOF, RoundDelivery, Signature
from tss import job_queue
from tss.approval_cache import get_voters
from tss.ceremonies import (
    attempts,
    blame,
    certificates,
    node_room,
    outages,
    presence,
    publish,
    rounds,
    signatures,
)
from tss.ceremonies.attempts import NextAttempt
from tss.ceremonies.failure_reasons import STALLED_PREFIX
from tss.ceremonies.startup import get_next_check_time, restart_timeouts
from tss.documents import load_participant_ids, load_participant_names, parse_intent
from tss.errors import ITEM_ERRORS, ItemRefused, StaleRowError
from tss.models import Ceremony, CeremonyState, State, TssRequest
from tss.requests import entries, erase_result
from tss.requests.lifecycle import record_event, transition
from tss.requests.locking import lock_and_retry, retry_on_conflict
from tss.requests.writes import defer_sql, defer_update
from tss.sync import notify_nodes, push_events
from vaults import services as vaults
from vaults.actors import Actor
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.history.entry import EntryError

logger = logging.getLogger(__name__)

_DRIVER = Actor.system("driver")
_UNREACHABLE = "the ceremony reached its deadline while no node could reach the coordinator"
# A worker tries this many times to handle an overdue ceremony that raises errors, and then fails it.
_MAX_TRIES = 5
# A request can be in these states when its certificate arrives. Failed and Approved occur when the last
# message of a stalled ceremony is late (R26). A Failed request must not pass through an open state, because
# its group may have another open request by then.
_COMPLETED_FROM = (State.RUNNING, State.FAILED, State.APPROVED)
_SUCCEEDED: dict[str, object] = {
    "state": CeremonyState.SUCCEEDED,
    "reason": "",
    "blamed_node_ids": [],
    "proven": False,
}
_DELETE_PAIRWISE = "DELETE FROM tss_message WHERE ceremony_id = %s AND recipient <> 0"


def supervise_ceremony(session_id: str) -> datetime | None:
    """Complete the ceremony if it has all messages, or fail it if it was aborted or is overdue.

    Returns the time of the next check if the ceremony is still waiting, else None.
    """
    [ceremony] = Ceremony.objects.select_related("request__target_group").filter(pk=session_id)
    if ceremony.state not in rounds.ACCEPTING_STATES:
        return None
    try:
        return _supervise(ceremony)
    except Exception:
        # The cause is corrupt rows or a bug. The step is retried, but no request may hang forever.
        if db_clock.now() < ceremony.deadline or ceremony.looks < _MAX_TRIES:
            raise
        logger.exception("ceremony %s is marked as failed after repeated internal errors", session_id)
        reason = "the coordinator had an internal error; see its log for details"
        fail_ceremony(ceremony, actor=_DRIVER, reason=reason, blamed=[], final=True)
        return None


def _supervise(ceremony: Ceremony) -> datetime | None:
    """Do the work of `supervise_ceremony`, without its handling of unexpected errors."""
    # A web process may have died after storing a message and before advancing the round.
    if rounds.advance_round(ceremony) and not ceremony.changes_shares:
        (_conclude_locked if locks_vault(ceremony) else conclude_signing)(ceremony)
        return None
    certificate = certificates.build_certificate(ceremony)
    if certificate is not None:
        _finish_dealing(ceremony, certificate)
        return None
    if ceremony.state == CeremonyState.STALLED:
        return None
    # After the point of no return, an abort counts only as silence, and the deadline ends the wait.
    verdict = blame.check_first_abort(ceremony) if ceremony.round <= ROUND_PREPARED else None
    now = db_clock.now()
    due = get_next_check_time(ceremony)
    if verdict is None and now < due:
        return due
    verdict = verdict or blame.find_proven_fault(ceremony)
    if verdict is None and db_clock.has_jumped_since(since=ceremony.progress_at):
        # The clock has jumped, so the participants were not silent for as long as it seems.
        return restart_timeouts(ceremony, now)
    if verdict is None and now < ceremony.deadline and blame.have_all_prepared(ceremony):
        return ceremony.deadline
    if verdict is None and outages.is_unreachable():
        return _wait_out_outage(ceremony, now)
    if verdict is None:
        return _time_out(ceremony, now)
    fail_with_verdict(ceremony, verdict, actor=_DRIVER)
    return None


def _wait_out_outage(ceremony: Ceremony, now: datetime) -> datetime | None:
    """Return when to look again, or fail the ceremony without blame once the nodes have given it up."""
    if now < ceremony.deadline:
        return min(ceremony.deadline, now + timedelta(seconds=app_settings.ROUND_TIMEOUT_S))
    fail_ceremony(ceremony, actor=_DRIVER, reason=_UNREACHABLE, blamed=[], offline=True)
    return None


def resume_after_outage() -> None:
    """Give every open ceremony a whole round again, if this is the first call of a node after an outage.

    The call must be recorded afterwards, or a worker could blame the nodes that have yet to reconnect.
    """
    if not outages.is_unreachable():
        return
    now, running = db_clock.now(), Ceremony.objects.filter(state=CeremonyState.OPEN)
    running.update(progress_at=now)
    # The deadline cannot move, because the nodes have their own.
    for ceremony in running.filter(deadline__lt=now + timedelta(seconds=app_settings.ROUND_TIMEOUT_S)):
        fail_ceremony(ceremony, actor=_DRIVER, reason=_UNREACHABLE, blamed=[], offline=True)


def _time_out(ceremony: Ceremony, now: datetime) -> datetime | None:
    """Fail an overdue ceremony, without blame if its silent nodes are offline, or return when to decide."""
    verdict = _explain_timeout(ceremony, now)
    offline_at = None if _may_be_activated(ceremony) else presence.find_offline_time(ceremony)
    # A node that fell asleep just after the round began counts as online for a little longer than the round.
    grace = timedelta(seconds=app_settings.ROUND_TIMEOUT_S / 4)
    if offline_at is None or offline_at > max(
        now, min(get_next_check_time(ceremony) + grace, ceremony.deadline)
    ):
        fail_with_verdict(ceremony, verdict, actor=_DRIVER)
    elif offline_at > now:
        return offline_at
    else:
        reason = f"{verdict.reason}, who went offline"
        fail_ceremony(ceremony, actor=_DRIVER, reason=reason, blamed=[], offline=True)
    return None


def locks_vault(ceremony: Ceremony) -> bool:
    """Return whether the ceremony's success locks the vault, so that a worker must conclude it."""
    if ceremony.changes_shares or ceremony.protocol == KEY_PROOF:
        return True
    return ceremony.protocol == EXPORT and parse_intent(ceremony.request.intent).history is not None


def _conclude_locked(ceremony: Ceremony) -> None:
    """Complete an Erase with the Main group's proof, or a proved Export, or fail it and name the cause."""
    try:
        proof = b"".join(each.signature for each in signatures.combine_signatures(ceremony))
    except ProtocolAbort as error:
        fail_with_verdict(ceremony, blame.explain_protocol_abort(ceremony, error), actor=_DRIVER)
        return

    def step(fresh: TssRequest) -> None:
        def rows() -> None:
            _end_ceremony(ceremony, **_SUCCEEDED)
            entries.record_entry(fresh, entry)
            if ceremony.protocol == KEY_PROOF:
                erase_result.apply_erase(fresh, proof, _DRIVER)
            else:
                notify_nodes.wake_holders(fresh)

        if fresh.state == State.RUNNING and fresh.attempt == ceremony.attempt:
            entry = entries.build_entry(fresh, proof)
            transition(request=fresh, to=State.SUCCEEDED, actor=_DRIVER, rows=rows)

    try:
        retry_on_conflict(ceremony.request_id, step, locks=vaults.lock_vault_sql(ceremony.vault_id))
    except EntryError as error:
        fail_ceremony(
            ceremony, actor=_DRIVER, reason=entries.describe_entry_error(error), blamed=[], final=True
        )


def conclude_signing(ceremony: Ceremony) -> None:
    """Conclude one signing ceremony as `conclude_signings` does, and raise its error if there is one."""
    for fault in conclude_signings({ceremony: ()}).values():
        raise fault


def conclude_signings(ceremonies: Mapping[Ceremony, Sequence[bytes]]) -> dict[str, Exception]:
    """Conclude signing ceremonies that have all their messages: store the signatures, or fail with a reason.

    Each ceremony is given with its `Mailbox.broadcasts`. Returns the errors by session id.
    """
    results: dict[Ceremony, tuple[Signature, ...]] = {}
    aborts: dict[str, ProtocolAbort] = {}
    faults: dict[str, Exception] = {}
    # All processes lock ceremony rows in this order, which prevents deadlocks.
    for each in sorted(ceremonies, key=lambda each: each.pk):
        try:
            results[each] = signatures.combine_signatures(each, ceremonies[each])
        except ProtocolAbort as error:
            aborts[each.pk] = error
        except ITEM_ERRORS as error:
            faults[each.pk] = error

    def step() -> None:
        for ceremony, combined in results.items():
            request = ceremony.request
            # Checking the request is enough, because anything that ends the ceremony also ends the request.
            if request.state == State.RUNNING and request.attempt == ceremony.attempt:
                transition(
                    request=request,
                    to=State.SUCCEEDED,
                    actor=_DRIVER,
                    rows=partial(_store_signing_result, ceremony, combined),
                )
                voters = get_voters(request)
                notify_nodes.wake_nodes(
                    voters, push_events.build_success_events(ceremony.session_id, request, voters)
                )

    if requests := [each.request for each in results]:
        lock_and_retry(requests, step)
    for ceremony in ceremonies:
        if ceremony.pk in aborts:
            try:
                verdict = blame.explain_protocol_abort(ceremony, aborts[ceremony.pk])
                fail_with_verdict(ceremony, verdict, actor=_DRIVER)
            except ITEM_ERRORS as error:
                faults[ceremony.pk] = error
    return faults


def _store_signing_result(ceremony: Ceremony, combined: tuple[Signature, ...]) -> None:
    """Queue the writes that mark the ceremony as succeeded and store its signatures."""
    as_read = {"session_id": ceremony.session_id, "state": ceremony.state, "round": ceremony.round}
    defer_update(Ceremony, as_read, {**_SUCCEEDED, "finished_at": timezone.now()})
    # Pairwise messages are no longer needed, and those of ECDSA take 50 kB for each signature and signer.
    if RoundDelivery.PAIRWISE in rounds.DELIVERIES[ceremony.protocol]:
        defer_sql(RawSql(_DELETE_PAIRWISE, [ceremony.session_id]))
    signatures.store_signatures(ceremony.request, combined)


def fail_with_verdict(ceremony: Ceremony, verdict: blame.BlameVerdict, *, actor: Actor) -> None:
    """Fail a ceremony with the reason and the blame of a verdict. See `fail_ceremony`."""
    fail_ceremony(
        ceremony,
        actor=actor,
        reason=verdict.reason,
        blamed=verdict.blamed,
        proven=verdict.proven,
        accuser=verdict.accuser,
    )


def fail_ceremony(
    ceremony: Ceremony,
    *,
    actor: Actor,
    reason: str,
    blamed: Sequence[int],
    proven: bool = False,
    accuser: int = 0,
    only_dealing: bool = False,
    final: bool = False,
    offline: bool = False,
) -> bool:
    """Fail a ceremony and its request, and retry automatically if that is safe.

    Returns False if nothing was changed; the first recorded reason is never overwritten. `reason` is shown to
    users. `blamed` has the indices of the participants at fault, if any are known. `proven` means that their
    signed messages prove the fault; otherwise `accuser` is the index of the accusing participant.
    `only_dealing` means that the blamed nodes cannot deal but can receive shares. `final` means that the
    coordinator can never use the result, whatever the participants hold. `offline` means that the silent
    participants went offline.

    Once all messages are present and valid, the participants have the key, so only a `final` failure is
    possible (R25). Once all shares are prepared, the ceremony stalls instead, and the missing messages can
    still complete it (R26).
    """
    blamed_ids = load_participant_ids(ceremony, blamed)
    accused_by = "".join(load_participant_ids(ceremony, [accuser])) if accuser else ""
    failure = attempts.AttemptFailure(tuple(blamed_ids), proven=proven, accuser=accused_by, offline=offline)

    def step(fresh: TssRequest) -> bool:
        ceremony.refresh_from_db(fields=["state", "round"])
        if fresh.state != State.RUNNING or ceremony.state != CeremonyState.OPEN:
            return False
        if not final and _is_certified(ceremony):
            return False
        stalled = not final and _may_be_activated(ceremony)
        full_reason = STALLED_PREFIX + reason if stalled else reason
        retry = NextAttempt(False)
        if not final:
            retry = _plan_retry(fresh, ceremony, failure, stalled=stalled, only_dealing=only_dealing)

        def rows() -> None:
            _end_ceremony(
                ceremony,
                state=CeremonyState.STALLED if stalled else CeremonyState.FAILED,
                reason=full_reason[:500],
                blamed_node_ids=blamed_ids,
                proven=proven,
                accuser_node_id=accused_by,
            )

        notify_nodes.wake_participants(ceremony)
        transition(
            request=fresh,
            to=State.FAILED,
            actor=actor,
            reason=full_reason,
            failed_node_ids=blamed_ids,
            retryable=retry.retryable,
            rows=rows,
        )
        if retry.automatic:
            members = ceremony.members.filter(node__tss_node_id__in=retry.leaves_out).order_by("index")
            names = ", ".join(members.values_list("name", flat=True))
            retry_reason = f"retrying automatically without {names}" if names else "retrying automatically"
            transition(request=fresh, to=State.APPROVED, actor=Actor.system("retry"), reason=retry_reason)
        return True

    return retry_on_conflict(ceremony.request_id, step)


def abandon_ceremony(ceremony: Ceremony, *, actor: Actor, reason: str, blamed: Sequence[int]) -> None:
    """Fail a ceremony for good, even if it is stalled, because a participant will never activate its share.

    Another attempt may then follow (R26).
    """
    fail_ceremony(ceremony, actor=actor, reason=reason, blamed=blamed)
    blamed_ids = load_participant_ids(ceremony, blamed)

    def step(fresh: TssRequest) -> None:
        # This does not apply once all messages are present, including that of the abandoning node, because
        # participants may then have the certificate.
        stalled = Ceremony.objects.filter(
            pk=ceremony.pk, state=CeremonyState.STALLED, round__lt=ceremony.rounds
        )
        if not stalled.exists():
            return
        detail = {"session_id": ceremony.session_id, "reason": reason}
        record_event(request=fresh, kind="abandoned", actor=actor, detail=detail)
        if stalled.update(state=CeremonyState.FAILED, reason=reason[:500], blamed_node_ids=blamed_ids) != 1:
            raise StaleRowError
        retry = _plan_retry(
            fresh, ceremony, attempts.AttemptFailure(tuple(blamed_ids)), stalled=False, only_dealing=False
        )
        TssRequest.objects.filter(pk=fresh.pk).update(retryable=retry.retryable)

    retry_on_conflict(ceremony.request_id, step)


def _finish_dealing(ceremony: Ceremony, certificate: Certificate) -> None:
    """Publish the certificate under the vault's lock, or fail the ceremony if there is a conflict."""
    step = partial(_publish_and_succeed, ceremony, certificate)
    problem = retry_on_conflict(ceremony.request_id, step, locks=vaults.lock_vault_sql(ceremony.vault_id))
    if problem and not fail_ceremony(ceremony, actor=_DRIVER, reason=problem, blamed=[], final=True):
        stalled = Ceremony.objects.filter(pk=ceremony.pk, state=CeremonyState.STALLED)
        stalled.update(state=CeremonyState.FAILED, reason=problem[:500])


def _publish_and_succeed(ceremony: Ceremony, certificate: Certificate, fresh: TssRequest) -> str:
    """Publish the certificate and move the request to Succeeded. Return a conflict if any, else ""."""
    ceremony.refresh_from_db(fields=["state", "round"])
    if ceremony.state not in rounds.ACCEPTING_STATES:
        return ""
    problem = publish.find_conflict(fresh, certificate)
    if problem:
        return problem
    try:
        entry = entries.build_entry(fresh, certificate.encode(), certificates.load_share_proofs(ceremony))
    except EntryError as error:
        return entries.describe_entry_error(error)

    def rows() -> None:
        _end_ceremony(ceremony, **_SUCCEEDED)
        entries.record_entry(fresh, entry)
        publish.publish_share_set(ceremony, fresh, certificate)

    notify_nodes.wake_holders(fresh)
    if fresh.state not in _COMPLETED_FROM:
        # The request ended while it waited for a retry, but its holders completed the ceremony anyway.
        record_event(
            request=fresh, kind="completed_late", actor=_DRIVER, detail={"session_id": ceremony.session_id}
        )
        rows()
        return ""
    late = "" if fresh.state == State.RUNNING else "the missing messages have arrived"
    if fresh.state == State.APPROVED:
        transition(request=fresh, to=State.RUNNING, actor=_DRIVER, reason=late)
    transition(request=fresh, to=State.SUCCEEDED, actor=_DRIVER, reason=late, rows=rows)
    return ""


def _end_ceremony(ceremony: Ceremony, **changes: object) -> None:
    """End the ceremony by compare-and-swap. Raises `StaleRowError` if its state or round has changed."""
    # The round is compared too: a concurrent message may complete it, and that decides whether the ceremony
    # stalls.
    as_read = {"session_id": ceremony.session_id, "state": ceremony.state, "round": ceremony.round}
    changes |= {"finished_at": timezone.now(), "look_at": None}
    if not Ceremony.objects.filter(**as_read).update(**changes):
        raise StaleRowError
    if ceremony.changes_shares:  # R24: other requests of the vault may be waiting for this ceremony.
        job_queue.enqueue_waiting_on_commit(Q(vault=ceremony.vault_id))
        node_room.offer_room_on_commit(ceremony)


def _plan_retry(
    request: TssRequest, ceremony: Ceremony, failure: attempts.AttemptFailure, **options: bool
) -> NextAttempt:
    """Plan the next attempt from the blame of all attempts. Corrupt documents rule out a retry."""
    earlier = attempts.collect_blame(request.ceremonies.exclude(pk=ceremony.pk))
    try:
        return attempts.plan_next_attempt(
            request, ceremony, earlier.with_failure(ceremony, failure), failure, **options
        )
    except CanonicalError, WireError:
        return NextAttempt(False)


def _may_be_activated(ceremony: Ceremony) -> bool:
    """Return whether any participant may already have activated its new share (R26)."""
    try:
        return blame.have_all_prepared(ceremony)
    except CanonicalError, WireError, MPCError, ItemRefused:
        # Corrupt rows prove nothing, so no other attempt may replace this one.
        return ceremony.round > ROUND_PREPARED


def _is_certified(ceremony: Ceremony) -> bool:
    """Return whether the ceremony's messages yield a valid certificate."""
    try:
        return certificates.build_certificate(ceremony) is not None
    except CanonicalError, WireError, MPCError, ItemRefused:  # The rows are corrupt.
        return False


def _explain_timeout(ceremony: Ceremony, now: datetime) -> blame.BlameVerdict:
    """Return the verdict for a ceremony that timed out, which blames its silent participants."""
    cause = "reached its deadline" if now >= ceremony.deadline else "timed out"
    silent = rounds.find_silent_participants(ceremony)
    if not silent:
        return blame.BlameVerdict(
            f"the ceremony {cause}, and its messages do not produce a valid certificate", []
        )
    names = load_participant_names(ceremony)
    waiting_for = ", ".join(names[index] for index in silent)
    if ceremony.round > ROUND_PREPARED:
        return blame.BlameVerdict(
            f"the coordinator is still waiting for {waiting_for} to activate the new shares", silent
        )
    reason = (
        f"the ceremony {cause} in round {ceremony.round + 1} of {ceremony.rounds} while waiting for "
        f"{waiting_for}"
    )
    return blame.BlameVerdict(reason, silent)

"""Ceremonies from outside: watch one, end it, fail it. The protocol itself runs on the nodes only.

The coordinator checks what everybody can check: the certificate against the request, and the public
transcript for whom to blame.
"""

import logging
from collections.abc import Sequence
from datetime import datetime
from functools import partial
from itertools import chain

from django.utils import timezone

from mpc.certificate import Certificate
from mpc.dealing_messages import ROUND_PREPARED
from mpc.errors import MPCError, ProtocolAbort
from mpc.signing import KEY_PROOF, Delivery, Signature
from quorate.db import RawSql
from runtime import clock
from tss import jobs, waking
from tss.ceremonies import attempts, blame, certificates, publish, rounds, signatures
from tss.ceremonies.attempts import NextAttempt
from tss.ceremonies.opening import next_check, wait_again
from tss.documents import names_of, node_ids
from tss.errors import REFUSALS, Stale
from tss.models import Ceremony, CeremonyState, ShareSet, State, TssRequest
from tss.nodes import letters
from tss.requests import erasing
from tss.requests.approvals import voters_of, voters_queries
from tss.requests.lifecycle import also, alter, note, transition, with_all, with_fresh
from vaults import services as vaults
from vaults.actors import Actor
from wire.canonical import CanonicalError
from wire.fields import WireError

logger = logging.getLogger(__name__)

_DRIVER = Actor.system("driver")
# How often a worker takes an overdue ceremony that it cannot handle before it gives up.
_MAX_TRIES = 5
# In which states a request can be when its certificate comes: all but the first where the last message of a
# ceremony that had stalled came late (R26). A Failed one may not become open on its way, for its group may
# have another open request by then.
_COMPLETED_FROM = (State.RUNNING, State.FAILED, State.APPROVED)
_SUCCEEDED: dict[str, object] = {
    "state": CeremonyState.SUCCEEDED,
    "reason": "",
    "blamed_node_ids": [],
    "proven": False,
}
_PAIRWISE = "DELETE FROM tss_message WHERE ceremony_id = %s AND recipient <> 0"


def drive(session_id: str) -> datetime | None:
    """Look at a ceremony: finish it with its certificate, fail it when it is overdue, or wait."""
    [ceremony] = Ceremony.objects.select_related("request__target_group").filter(pk=session_id)
    if ceremony.state not in rounds.LISTENING:
        return None
    try:
        return _drive(ceremony)
    except Exception:
        # Rows that somebody spoilt, or a fault of ours: it is tried again, but no request hangs for ever.
        if clock.now() < ceremony.deadline or ceremony.looks < _MAX_TRIES:
            raise
        logger.exception("ceremony %s cannot be driven", session_id)
        reason = "internal error of the coordinator; its log has it"
        fail(ceremony, actor=_DRIVER, reason=reason, blamed=[], final=True)
        return None


def _drive(ceremony: Ceremony) -> datetime | None:
    # A web process may have died between storing a message and drawing its consequences.
    if rounds.advance(ceremony) and not ceremony.changes_shares:
        (_conclude_erase if ceremony.protocol == KEY_PROOF else conclude_signing)(ceremony)
        return None
    certificate = certificates.of_messages(ceremony)
    if certificate is not None:
        _finish(ceremony, certificate)
        return None
    if ceremony.state == CeremonyState.STALLED:
        return None
    # Past the point of no return leaving is only silence: the deadline ends the wait.
    verdict = blame.left(ceremony) if ceremony.round <= ROUND_PREPARED else None
    now = clock.now()
    due = next_check(ceremony)
    if verdict is None and now < due:
        return due
    verdict = verdict or blame.proven(ceremony)
    if verdict is None and clock.jumped(since=ceremony.progress_at):
        # Nobody was silent for as long as it seems.
        return wait_again(ceremony, now)
    if verdict is None and now < ceremony.deadline and blame.all_prepared(ceremony):
        return ceremony.deadline
    verdict = verdict or _overdue(ceremony, now)
    judged(ceremony, verdict, actor=_DRIVER)
    return None


def _conclude_erase(ceremony: Ceremony) -> None:
    """Combine the Main group's proof and complete the Erase, or fail it and name the cause."""
    try:
        proof = b"".join(each.signature for each in signatures.combined(ceremony))
    except ProtocolAbort as error:
        judged(ceremony, blame.broken(ceremony, error), actor=_DRIVER)
        return

    def step(fresh: TssRequest) -> None:
        def rows() -> None:
            _end(ceremony, **_SUCCEEDED)
            erasing.apply(fresh, proof, _DRIVER)

        if fresh.state == State.RUNNING and fresh.attempt == ceremony.attempt:
            transition(request=fresh, to=State.SUCCEEDED, actor=_DRIVER, rows=rows)

    with_fresh(ceremony.request_id, step, locks=vaults.holding_vault(ceremony.vault_id))


def conclude_signing(ceremony: Ceremony) -> None:
    """`conclude_all` for one; raises what went wrong."""
    for fault in conclude_all([ceremony]).values():
        raise fault


def conclude_all(ceremonies: Sequence[Ceremony]) -> dict[str, Exception]:
    """End signing ceremonies whose messages are all in: with signatures, or without and with a reason.

    Returns what went wrong with one, by its id.
    """
    made: dict[Ceremony, tuple[Signature, ...]] = {}
    broken: dict[str, ProtocolAbort] = {}
    faults: dict[str, Exception] = {}
    # In the order in which all lock their rows.
    for each in sorted(ceremonies, key=lambda each: each.pk):
        try:
            made[each] = signatures.combined(each)
        except ProtocolAbort as error:
            broken[each.pk] = error
        except REFUSALS as error:
            faults[each.pk] = error

    def step() -> None:
        for ceremony, signed in made.items():
            request = ceremony.request
            # Whatever ends the ceremony ends the request with it.
            if request.state == State.RUNNING and request.attempt == ceremony.attempt:
                transition(
                    request=request, to=State.SUCCEEDED, actor=_DRIVER, rows=partial(_keep, ceremony, signed)
                )
                told = voters_of(request)
                waking.wake(told, letters.succeeded(ceremony.session_id, request, told))

    if requests := [each.request for each in made]:
        with_all(requests, step, asking=list(chain.from_iterable(map(voters_queries, requests))))
    for ceremony in ceremonies:
        if ceremony.pk in broken:
            try:
                verdict = blame.broken(ceremony, broken[ceremony.pk])
                judged(ceremony, verdict, actor=_DRIVER)
            except REFUSALS as error:
                faults[ceremony.pk] = error
    return faults


def _keep(ceremony: Ceremony, made: tuple[Signature, ...]) -> None:
    as_read = {"session_id": ceremony.session_id, "state": ceremony.state, "round": ceremony.round}
    alter(Ceremony, as_read, {**_SUCCEEDED, "finished_at": timezone.now()})
    # Everybody has answered them, and ECDSA's are 50 kB a signature and signer.
    if Delivery.PAIRWISE in rounds.DELIVERIES[ceremony.protocol]:
        also(RawSql(_PAIRWISE, [ceremony.session_id]))
    signatures.keep(ceremony.request, made)


def judged(ceremony: Ceremony, verdict: blame.Verdict, *, actor: Actor) -> None:
    """End a ceremony as the verdict says; see `fail`."""
    fail(
        ceremony,
        actor=actor,
        reason=verdict.reason,
        blamed=verdict.blamed,
        proven=verdict.proven,
        accuser=verdict.accuser,
    )


def fail(
    ceremony: Ceremony,
    *,
    actor: Actor,
    reason: str,
    blamed: Sequence[int],
    proven: bool = False,
    accuser: int = 0,
    only_dealing: bool = False,
    final: bool = False,
) -> bool:
    """End a ceremony and its request; whether this call did it, since the first reason stands.

    reason: a sentence for people; blamed: indices of the participants at fault, if any can be named; proven:
    what they signed proves it; accuser: whose word it is otherwise; only_dealing: they cannot deal, but would
    receive; final: whatever the members hold, nothing can come of it here.

    R25: once all messages are in and good the members have the key, so only what publishes it may still fail
    it. R26: once all shares are prepared the ceremony stalls, and what is missing can still complete it.
    """
    ids = node_ids(ceremony, blamed)
    accused_by = "".join(node_ids(ceremony, [accuser])) if accuser else ""
    failure = attempts.Failure(tuple(ids), proven=proven, accuser=accused_by)

    def step(fresh: TssRequest) -> bool:
        ceremony.refresh_from_db(fields=["state", "round"])
        if fresh.state != State.RUNNING or ceremony.state != CeremonyState.OPEN:
            return False
        if not final and _is_certified(ceremony):
            return False
        stalled = not final and _may_be_activated(ceremony)
        words = f"all shares are prepared; {reason}" if stalled else reason
        after = NextAttempt(False)
        if not final:
            after = _next_attempt(fresh, ceremony, failure, stalled=stalled, only_dealing=only_dealing)

        def rows() -> None:
            _end(
                ceremony,
                state=CeremonyState.STALLED if stalled else CeremonyState.FAILED,
                reason=words[:500],
                blamed_node_ids=ids,
                proven=proven,
                accuser_node_id=accused_by,
            )

        waking.wake_participants(ceremony)
        transition(
            request=fresh,
            to=State.FAILED,
            actor=actor,
            reason=words,
            failed_node_ids=ids,
            retryable=after.retryable,
            rows=rows,
        )
        if after.automatic:
            members = ceremony.members.filter(node__tss_node_id__in=after.leaves_out).order_by("index")
            names = ", ".join(members.values_list("name", flat=True))
            again = f"another attempt without {names}" if names else "another attempt"
            transition(request=fresh, to=State.APPROVED, actor=Actor.system("retry"), reason=again)
        return True

    return with_fresh(ceremony.request_id, step)


def give_up(ceremony: Ceremony, *, actor: Actor, reason: str, blamed: Sequence[int]) -> None:
    """What a participant will never activate cannot be completed: another attempt may follow (R26)."""
    fail(ceremony, actor=actor, reason=reason, blamed=blamed)
    ids = node_ids(ceremony, blamed)

    def step(fresh: TssRequest) -> None:
        # Not once all messages are in, among them one of whoever says that it gave up: then members may have
        # the certificate.
        stalled = Ceremony.objects.filter(
            pk=ceremony.pk, state=CeremonyState.STALLED, round__lt=ceremony.rounds
        )
        if not stalled.exists():
            return
        detail = {"session_id": ceremony.session_id, "reason": reason}
        note(request=fresh, kind="abandoned", actor=actor, detail=detail)
        if stalled.update(state=CeremonyState.FAILED, reason=reason[:500], blamed_node_ids=ids) != 1:
            raise Stale
        after = _next_attempt(
            fresh, ceremony, attempts.Failure(tuple(ids)), stalled=False, only_dealing=False
        )
        TssRequest.objects.filter(pk=fresh.pk).update(retryable=after.retryable)

    with_fresh(ceremony.request_id, step)


def _finish(ceremony: Ceremony, certificate: Certificate) -> None:
    step = partial(_succeed, ceremony, certificate)
    problem = with_fresh(ceremony.request_id, step, locks=vaults.holding_vault(ceremony.vault_id))
    if problem and not fail(ceremony, actor=_DRIVER, reason=problem, blamed=[], final=True):
        stalled = Ceremony.objects.filter(pk=ceremony.pk, state=CeremonyState.STALLED)
        stalled.update(state=CeremonyState.FAILED, reason=problem[:500])


def _succeed(ceremony: Ceremony, certificate: Certificate, fresh: TssRequest) -> str:
    """Publish the certificate with the transitions that it brings; or why that cannot be."""
    ceremony.refresh_from_db(fields=["state", "round"])
    if ceremony.state not in rounds.LISTENING:
        return ""
    problem = publish.conflict(fresh, certificate)
    if problem:
        return problem

    def rows() -> None:
        _end(ceremony, **_SUCCEEDED)
        publish.publish(ceremony, fresh, certificate)

    waking.wake_holders(fresh)
    if fresh.state not in _COMPLETED_FROM:
        # Called off while it waited to be retried; its holders have completed it all the same.
        note(request=fresh, kind="completed_late", actor=_DRIVER, detail={"session_id": ceremony.session_id})
        rows()
        return ""
    late = "" if fresh.state == State.RUNNING else "what was missing has come"
    if fresh.state == State.APPROVED:
        transition(request=fresh, to=State.RUNNING, actor=_DRIVER, reason=late)
    transition(request=fresh, to=State.SUCCEEDED, actor=_DRIVER, reason=late, rows=rows)
    return ""


def _end(ceremony: Ceremony, **changes: object) -> None:
    """End the ceremony as it was read. Raises Stale."""
    # The round too: a message that completes one may come at this moment, and decides whether this stalls.
    as_read = {"session_id": ceremony.session_id, "state": ceremony.state, "round": ceremony.round}
    changes |= {"finished_at": timezone.now(), "look_at": None}
    if not Ceremony.objects.filter(**as_read).update(**changes):
        raise Stale
    if ceremony.changes_shares:  # R24: others waited for it
        jobs.ring_waiting(ceremony.vault_id)


def _next_attempt(
    request: TssRequest, ceremony: Ceremony, failure: attempts.Failure, **facts: bool
) -> NextAttempt:
    earlier = attempts.blamed_in(request.ceremonies.exclude(pk=ceremony.pk))
    try:
        return attempts.outlook(request, ceremony, earlier.after(ceremony, failure), failure, **facts)
    except (CanonicalError, WireError):
        return NextAttempt(False)


def _may_be_activated(ceremony: Ceremony) -> bool:
    try:
        return blame.all_prepared(ceremony)
    except (CanonicalError, WireError, MPCError, ShareSet.DoesNotExist):
        # Rows that somebody spoilt prove nothing, so no other attempt takes the place of this one.
        return ceremony.round > ROUND_PREPARED


def _is_certified(ceremony: Ceremony) -> bool:
    try:
        return certificates.of_messages(ceremony) is not None
    except (CanonicalError, WireError, MPCError, ShareSet.DoesNotExist):  # rows that somebody spoilt
        return False


def _overdue(ceremony: Ceremony, now: datetime) -> blame.Verdict:
    what = "reached its deadline" if now >= ceremony.deadline else "timed out"
    silent = rounds.silent(ceremony)
    if not silent:
        return blame.Verdict(f"{what}: the messages make no certificate", [])
    names = names_of(ceremony)
    waiting_for = ", ".join(names[index] for index in silent)
    if ceremony.round > ROUND_PREPARED:
        return blame.Verdict(f"waiting for {waiting_for} to activate", silent)
    reason = f"{what} in round {ceremony.round + 1} of {ceremony.rounds} waiting for {waiting_for}"
    return blame.Verdict(reason, silent)

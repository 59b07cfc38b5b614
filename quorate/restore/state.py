"""Entering the state "Restored", and asking whether a vault is in it."""

import logging
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime
from typing import Any
from uuid import UUID, uuid4

from django.db import transaction
from django.db.models import F, Min, Q, QuerySet, Value
from django.db.models.functions import Least
from django.utils import timezone

from foundation.app_settings import app_settings
from foundation.events import renumbering
from foundation.runtime import db_clock
from quorate.payments.drivers import list_drivers
from quorate.payments.errors import DatabaseRestarted, VaultRestored
from quorate.payments.models import CommitCounter, RestartWait, RestoreCause, VaultRestore
from quorate.restore import access, cancellations, detection, guard, progress, restarts
from tss.ceremonies.supervisor import fail_ceremony
from tss.models import Ceremony, CeremonyState, TssRequest
from vaults.actors import Actor
from vaults.errors import ServiceError, wrong_state
from vaults.models import Node, Vault
from vaults.revocations import kinds
from wire.codec.fields import WireError

logger = logging.getLogger(__name__)

ACTOR = Actor.system("restore")


def select_open() -> QuerySet[VaultRestore]:
    return VaultRestore.objects.filter(ended_at=None)


def is_restored(vault_id: UUID) -> bool:
    """Return whether the vault is in the state, or may enter it once the evidence has been seen."""
    # The wait comes first, because entering the state ends it.
    return restarts.is_waiting(vault_id) or _has_lost_commits(vault_id)


def require_not_restored(vault_id: UUID, *, to_allocate: bool = False) -> None:
    is_waiting = restarts.is_waiting(vault_id, to_allocate=to_allocate)
    if _has_lost_commits(vault_id):
        raise VaultRestored
    if is_waiting:
        raise DatabaseRestarted


def _has_lost_commits(vault_id: UUID) -> bool:
    # The evidence comes first, because entering the state removes it.
    return detection.find_evidence() is not None or select_open().filter(vault=vault_id).exists()


@contextmanager
def refusals_postponed(vault: Vault) -> Iterator[None]:
    """Raise `VaultRestored` in place of a new transfer's refusal while the vault is restored.

    The database may lack the sender or the token of a paid transfer, whose refusal would cause a refund.
    """
    try:
        yield
    except ServiceError, WireError:
        require_not_restored(vault.pk)
        raise


def must_wait(request: TssRequest, is_waiting: bool | None = None, **_: Any) -> bool:
    """Return whether a Sign request must wait for the nodes' answers. This receives a Django signal."""
    is_waiting = restarts.is_waiting(request.vault_id) if is_waiting is None else is_waiting
    # Until the nodes have answered, a key that was revoked after a snapshot could request any signature.
    return is_waiting or any(
        each.attempts.filter(request__in=[request.pk, request.replaces_id]).exists()
        for each in list_drivers()
        if each.may_sign(request) and _has_lost_commits(request.vault_id)
    )


def notice_evidence() -> None:
    """Enter the state if the coordinator has its own evidence. Workers call this before they emit events.

    Raises ServiceError 2029 while a load is unfinished, because its next attempt deletes this data.
    """
    if detection.find_evidence():
        if guard.is_loading():
            raise wrong_state(access.UNFINISHED)
        with transaction.atomic():
            lock_counter()
            if cause := detection.find_evidence():
                enter_all(ACTOR, cause)


def notice_evidence_on_any_queue(**_: Any) -> None:
    """Check in place of `rpc.tasks.sweep`, whose worker may be stopped. This receives a Django signal."""
    if app_settings.SEPARATE_QUEUES:
        notice_evidence()


@transaction.atomic
def notice_lost_commit(time: datetime, **_: Any) -> None:
    """Enter the state because a node has proved a lost commit of this time. This receives a Django signal."""
    counter = lock_counter()
    # Otherwise a node could stop all transfers again and again with what an earlier restore has lost.
    if counter.restored_at is None or time > counter.restored_at:
        enter_all(ACTOR, RestoreCause.LOST_COMMITS)
    # The first restore after the commit has lost it. Nodes keep uploading lost Sign requests for a long time.
    later = VaultRestore.objects.filter(Q(entered_at__gt=time) | Q(ended_at=None))
    affected = VaultRestore.objects.filter(
        pk__in=later.values("vault").annotate(first=Min("pk")).values("first")
    )
    unsettled = affected.filter(Q(ended_at=None) | Q(cause=RestoreCause.MOVED), complete_until__gt=time)
    unsettled.update(complete_until=time)
    if (moves := affected.filter(cause=RestoreCause.MOVED)).exists():
        apply_cause(moves, RestoreCause.LOST_COMMITS)


@transaction.atomic
def apply_cause(restores: QuerySet[VaultRestore], cause: RestoreCause) -> None:
    """Give open or ended restores a cause, with all its effects. Nothing else may change a cause.

    A move is the weakest cause, and the only one that is replaced or that the operator can dismiss. Any other
    cause stops allocation until an administrator states the first free index, and ends the Sign requests.
    """
    lock_counter()
    rows = VaultRestore.objects.filter(pk__in=list(restores.values_list("pk", flat=True)))
    rows.filter(cause=RestoreCause.MOVED).update(cause=cause)
    for driver in list_drivers():
        driver.stop_allocation(Vault.objects.filter(pk__in=rows.values("vault")), cause)
    # A move has probably lost nothing, and must leave the requests alone.
    for restore in rows.order_by("pk") if cause != RestoreCause.MOVED else ():
        cancellations.end_sign_requests(restore)


@transaction.atomic
def enter_all(actor: Actor, cause: RestoreCause, *, is_record_complete: bool | None = None) -> int:
    """Put all vaults into the state, and return their number.

    A caller that passes `is_record_complete` has applied the record of withdrawn access itself.
    """
    counter = lock_counter()
    if is_record_complete is None:
        is_record_complete = access.catch_up_after_restore()[1]
    until = counter.counted_at
    if cause == RestoreCause.COMMAND:
        # A Redis that was full or cut off cannot know what it has missed, so the operator always looks.
        access.close_gate()
        # A restored machine starts its coordinator, which has gone on counting before the command.
        until = min(until, access.find_recent_restart() or until)
    for drop in kinds.DROP:
        drop()
    count = enter(actor, cause, Vault.objects.all(), until, is_record_complete=is_record_complete)
    # The new key starts a new mark. The old mark stays as evidence against all older backups.
    guard.raise_mark(counter.key, counter.count + 1)
    counter.key, counter.count = uuid4(), 0
    counter.database_identity, counter.restored_at = guard.copy_identity(), timezone.now()
    counter.save()
    progress.ask_nodes(Node.objects.all())
    return count


@transaction.atomic
def enter(
    actor: Actor,
    cause: RestoreCause,
    vaults: QuerySet[Vault],
    complete_until: datetime,
    *,
    is_record_complete: bool = False,
) -> int:
    """Put these vaults into the state, and return their number. Earlier answers of nodes no longer count."""
    lock_counter()
    renumbering.skip_lost_numbers()
    values = {"entered_at": timezone.now(), "look_at": db_clock.now()}
    # The counter has gone on while these vaults waited.
    waits = RestartWait.objects.filter(vault__in=vaults)
    earlier = dict(waits.values_list("vault", "complete_until"))
    waits.delete()
    for vault in (rows := list(vaults.order_by("pk"))):
        until = min(complete_until, earlier.get(vault.pk, complete_until))
        if (
            not select_open()
            .filter(vault=vault)
            .update(complete_until=Least("complete_until", Value(until)), **values)
        ):
            VaultRestore.objects.create(vault=vault, cause=cause, complete_until=until, **values)
        actor.record_change("vault.restored", vault, {"cause": cause.value})
    apply_cause(select_open().filter(vault__in=vaults), cause)
    if not is_record_complete:
        access.close_gate()
    transaction.on_commit(lambda: _stop_ceremonies(), robust=True)
    logger.warning(
        "%d vaults are Restored, and their transfers wait for the nodes. %s", len(rows), cause.label
    )
    return len(rows)


def lock_counter() -> CommitCounter:
    detection.load_counter()
    return CommitCounter.objects.select_for_update().get()


def _stop_ceremonies() -> None:
    """Fail the unfinished signing of transfers. The next attempt waits like any other (`must_wait`)."""
    running = Ceremony.objects.filter(
        state=CeremonyState.OPEN,
        round__lt=F("rounds"),
        vault__in=select_open().values("vault"),
    )
    for driver in list_drivers():
        for ceremony in running.filter(request__in=driver.attempts.values("request")):
            fail_ceremony(ceremony, actor=ACTOR, reason="the database was restored", blamed=[], offline=True)

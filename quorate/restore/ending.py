"""The end of the state "Restored": by a worker once nothing is unknown, or by an administrator."""

from contextlib import suppress
from datetime import timedelta

from django.db import transaction
from django.dispatch import Signal
from django.utils import timezone

from foundation.runtime.jobs import Job
from foundation.runtime.leases import Lease
from foundation.runtime.task_queue import Queue
from quorate.payments.errors import ProviderUnavailable
from quorate.payments.models import (
    CommitCounter,
    RestartWait,
    RestoreCause,
    RestoreFinding,
    Sweep,
    SweepSender,
    VaultRestore,
)
from quorate.restore import access, detection, guard, progress, rebuild, state
from tss.errors import StaleRowError
from tss.representation import milliseconds
from vaults.actors import Actor
from vaults.errors import ServiceError, wrong_state
from vaults.models import Node
from vaults.services import lock_vault
from vaults.text_validation import validate_name

# This is sent with the argument `restore` in the transaction that ends the state, before the vault is locked.
restore_ending = Signal()
MAX_REASON = 500
_PAUSE = timedelta(seconds=30)


def _advance(lease: Lease[VaultRestore]) -> timedelta:
    """End the vault's state, or record what it waits for."""
    restore = VaultRestore.objects.select_related("vault").get(pk=lease.row.pk)
    [answers] = progress.load_answers([restore])
    # A service signer is asked too, because its reports bring transfers back.
    silent = Node.objects.filter(pk__in=[node_id for each in answers.quorums for node_id in each.unanswered])
    progress.ask_nodes(silent.filter(restore_question__lt=milliseconds(restore.entered_at)))
    try:
        waits_for = answers.silence or progress.explain_unknown(restore)
        if not waits_for:
            _end(state.ACTOR, restore, RestoreFinding.UNSIGNED)
    except ServiceError as error:
        waits_for = error.message
    state.select_open().filter(pk=restore.pk).update(waits_for=waits_for)
    return _PAUSE


JOB = Job("restores", Queue.CHAINS, state.select_open, _advance, threads=lambda: 4)


def end_by_hand(*, actor: Actor, restore: VaultRestore, reason: str) -> None:
    """End the state although something is unknown. Raises ServiceError 2006 or 2029.

    The caller must have checked that the actor is an administrator.
    """
    reason = validate_name(reason, field="reason", max_length=MAX_REASON)
    silence = progress.load_answers([restore])[0].silence
    with suppress(ProviderUnavailable):
        restore.waits_for = f"{silence} {progress.explain_unknown(restore)}".strip()
    _end(actor, restore, RestoreFinding.UNKNOWN if silence else RestoreFinding.UNREPORTED, reason)


@transaction.atomic
def dismiss_move(actor: Actor) -> None:
    """Record the operator's word that a move or a restart has lost no commit. Raises ServiceError 2029."""
    proved = state.select_open().filter(cause=RestoreCause.LOST_COMMITS)
    if detection.find_evidence() == RestoreCause.LOST_COMMITS or proved.exists():
        raise wrong_state(
            "The database has lost commits, so state the first free index of each vault instead."
        )
    CommitCounter.objects.update(database_identity=guard.copy_identity())
    for restore in state.select_open().filter(cause=RestoreCause.MOVED):
        lock_vault(restore.vault)
        if rebuild.select_reported(restore.vault).exists():
            raise wrong_state(f"The database has lost signatures of the vault {restore.vault_id}.")
        CommitCounter.objects.update(restored_at=None)
        _close(actor, restore, "The move of the database has lost no commit.")
    # A restart that nobody has judged yet would begin its waits afterwards.
    access.find_obstacle()
    if RestartWait.objects.all().delete()[0]:
        actor.record_audit_event("database.restart_dismissed", "coordinator", {})


def _end(actor: Actor, restore: VaultRestore, finding: RestoreFinding, reason: str = "") -> None:
    """Apply the nodes' reports. `finding` is what the absence of a report means for an open request."""
    vault, restore.is_incomplete = restore.vault, finding != RestoreFinding.UNSIGNED
    try:
        with transaction.atomic():
            # The reports are deleted below, and the operator must not dismiss what they have shown.
            if restore.cause == RestoreCause.MOVED and rebuild.select_reported(vault).exists():
                state.apply_cause(VaultRestore.objects.filter(pk=restore.pk), RestoreCause.LOST_COMMITS)
            # Workers lock their orders and sweeps before the vault.
            restore_ending.send(VaultRestore, restore=restore)
            sweeps = Sweep.objects.filter(vault=vault, look_at__isnull=False)
            list(sweeps.select_for_update().order_by("pk"))
            lock_vault(vault)
            _close(actor, restore, reason)
            rebuild.apply_reports(vault, finding)
            senders = SweepSender.objects.filter(SweepSender.IS_PENDING, sweep__in=sweeps)
            senders.update(skip_reason="The sweep stopped, because the database was restored.")
    except StaleRowError:
        raise wrong_state("A transfer has changed in the meantime. Try again.") from None


def _close(actor: Actor, restore: VaultRestore, reason: str) -> None:
    row = state.select_open().filter(pk=restore.pk, entered_at=restore.entered_at)
    unknown = restore.waits_for if restore.is_incomplete else ""
    if not row.update(ended_at=timezone.now(), is_incomplete=restore.is_incomplete, waits_for=unknown):
        raise wrong_state("The vault's state has changed in the meantime. Look at it again.")
    detail = {"reason": reason, "unknown": unknown[:2000]}
    actor.record_change("vault.restore_ended", restore.vault, detail)

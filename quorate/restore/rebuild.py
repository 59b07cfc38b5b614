"""The transfers of a restored vault, brought in line with the nodes' reports. The vault must be locked.

Nodes keep no complete signature, so a reported attempt is `LOST` until the tracker finds it in a block.
Nothing is signed because of a report, and only the chain gives a reported transfer its final state.
"""

from collections.abc import Collection
from typing import Any
from uuid import UUID, uuid4

from django.db.models import QuerySet

from quorate.payments import external_ids, lifecycle
from quorate.payments.drivers import Driver, get_driver, list_drivers
from quorate.payments.models import (
    OPEN_STATES,
    AttemptState,
    BaseTransfer,
    ReportedRequest,
    RestoreFinding,
    TransferState,
)
from quorate.restore.state import ACTOR
from tss.models import State, TssRequest
from tss.requests.lifecycle import CANCELLABLE_STATES, transition
from tss.restore.records import SIGNED_REASON
from tss.services import cancel_request
from tss.sync.notify_nodes import wake_holders
from vaults.errors import wrong_state
from vaults.models import Vault

_NEXT_STEP = (
    "Repeat its creation or resume it in the web console if it should still be paid, or else cancel it."
)
_HELD_UNSIGNED = (
    "The database was restored. No node signed this transfer, but it may have been cancelled since the"
    f" backup. {_NEXT_STEP}"
)
_HELD_SIGNED = (
    "The database was restored. This transfer may be signed, so do not pay it under another id. It"
    f" continues if its transaction is found in a block. {_NEXT_STEP}"
)
_HELD_CANCELLING = (
    "The database was restored, and has lost the signed cancellation of this transfer. If neither"
    " transaction is found in a block, cancel the transfer again."
)


def select_reported(vault: Vault) -> QuerySet[TssRequest]:
    return vault.tss_requests.filter(pk__in=ReportedRequest.objects.values("request")).order_by("pk")


def apply_reports(vault: Vault, finding: RestoreFinding | None = None) -> None:
    """Rebuild the reported transfers. At the end of the state, `finding` applies to all other open ones."""
    for driver in list_drivers():
        undecided = _withdraw_requests(driver, vault, finding) if finding else set()
        _hold_transfers(driver, undecided | _rebuild_reported(driver, vault))
    ReportedRequest.objects.filter(request__vault=vault).delete()


def _withdraw_requests(driver: Driver[Any, Any], vault: Vault, finding: RestoreFinding) -> set[UUID]:
    """End the unreported requests of open transfers, and return the ids of the transfers to hold.

    Nodes that saw such a request end would refuse it, so a released transfer gets a new one.
    """
    attempts = driver.attempts.filter(
        transfer__vault=vault, transfer__state__in=OPEN_STATES, state=AttemptState.PENDING
    )
    requests = TssRequest.objects.filter(pk__in=attempts.values("request")).exclude(state=State.SUCCEEDED)
    if requests.filter(state=State.RUNNING).exists():
        raise wrong_state("The signing of a transfer has not ended yet.")
    # A transfer that is held from an earlier restore may have been released and signed since the backup.
    if finding != RestoreFinding.UNSIGNED:
        held = driver.attempts.filter(
            transfer__vault=vault, transfer__held=True, finding=RestoreFinding.UNSIGNED
        )
        held.update(state=AttemptState.LOST, finding=finding)
    undecided = set[UUID]()
    for request in requests.exclude(pk__in=select_reported(vault)).order_by("pk"):
        own = attempts.filter(request=request)
        is_void = finding == RestoreFinding.UNSIGNED and not request.ceremonies.exists()
        if not (is_void and request.state in (State.REJECTED, State.CANCELLED)):
            undecided.update(own.values_list("transfer", flat=True))
        own.update(state=AttemptState.VOID if is_void else AttemptState.LOST, finding=finding)
        if request.state in CANCELLABLE_STATES:
            wake_holders(request)
            transition(request=request, to=State.CANCELLED, actor=ACTOR, reason="the database was restored")
        else:
            TssRequest.objects.filter(pk=request.pk).update(retryable=False)
    return undecided


def _rebuild_reported(driver: Driver[Any, Any], vault: Vault) -> set[UUID]:
    """Give the reported requests their attempts and transfers, and return the ids of those transfers."""
    transfer_ids = set[UUID]()
    # Before the restore was noticed, the tracker may have taken a transfer's own transaction for another.
    unpaid = (TransferState.REPLACED, TransferState.CANCELLED)
    for transfer in driver.transfers.filter(vault=vault, state__in=OPEN_STATES, outcome__in=unpaid):
        lifecycle.change_transfer(transfer, **driver.not_included)
    for request in filter(driver.may_sign, select_reported(vault)):
        attempts = driver.attempts.filter(request=request)
        if not attempts.exists():
            driver.rebuild(request)
        elif request.state == State.SUCCEEDED:
            continue  # The backup had all messages of the ceremony, so the signature is not lost.
        else:
            wake_holders(request)
            transition(request=request, to=State.SUCCEEDED, actor=ACTOR, reason=SIGNED_REASON, proven=True)
            attempts.filter(signed="").update(state=AttemptState.LOST)
            attempts.update(finding=RestoreFinding.SIGNED)
        transfer_ids.update(attempts.values_list("transfer", flat=True))
    return transfer_ids


def _hold_transfers(driver: Driver[Any, Any], ids: Collection[UUID]) -> None:
    """Hold those of the transfers that have no transaction to broadcast, and wake their workers."""
    for transfer_id in sorted(ids):
        transfer = driver.transfers.get(pk=transfer_id)
        if reason := _explain_hold(transfer):
            lifecycle.change_transfer(transfer, reason=reason, held=True)
        driver.wake(transfer)


def _explain_hold(transfer: BaseTransfer) -> str:
    """Return why the transfer must wait for a decision, or "" if the tracker can go on or end it."""
    attempts = [each for each in transfer.attempts.all() if each.state != AttemptState.VOID]
    if transfer.state != TransferState.AWAITING_APPROVAL or transfer.outcome or transfer.is_duplicate:
        return ""
    if get_driver(transfer).is_given_up(transfer, attempts):
        return ""
    if any(each.state != AttemptState.LOST for each in attempts):
        return ""
    if not attempts:
        return _HELD_UNSIGNED
    return _HELD_CANCELLING if attempts[-1].cancels else _HELD_SIGNED


def _is_repetition_safe(transfer: BaseTransfer) -> bool:
    """Return whether the nodes had shown, before the transfer was created, that its id was never signed."""
    last = transfer.vault.restores.order_by("pk").last()
    return bool(last and last.ended_at and not last.is_incomplete and last.ended_at < transfer.created_at)


def undo_repetition(transfer: BaseTransfer, key: int | str) -> bool:
    """Move a transfer to the conflict key with which its id was signed before the client repeated it.

    Returns whether that was possible. The attempts of the repetition go to a transfer without an id, and are
    never broadcast.
    """
    is_unsent = transfer.state in (TransferState.AWAITING_APPROVAL, TransferState.SIGNED)
    if not is_unsent or transfer.outcome or _is_repetition_safe(transfer):
        return False
    repetition = get_driver(transfer).transfers.get(pk=transfer.pk)
    repetition.pk, repetition.external_id, repetition.held = uuid4(), "", False
    repetition.is_duplicate = True
    repetition.description = (
        f"This repeated transfer {transfer.pk} after a restore. Check that it is not paid."
    )
    repetition.save(force_insert=True)
    for attempt in transfer.attempts.filter(request__state__in=CANCELLABLE_STATES):
        cancel_request(actor=ACTOR, request=attempt.request)
    transfer.attempts.update(transfer=repetition, withheld=True)
    setattr(transfer, transfer.conflict_key[0], key)
    transfer.state, transfer.transaction_hash = TransferState.AWAITING_APPROVAL, ""
    transfer.version += 1
    transfer.save()
    return True


def stop_rival(vault: Vault, transfer_id: UUID, external_id: str) -> BaseTransfer | None:
    """Return the transfer, on any network, that has taken an id of a lost transfer.

    If it has given that id to one of its outputs, it is stopped where that is still possible.
    """
    same = (row for each in list_drivers() for row in each.transfers.filter(pk=transfer_id, vault=vault))
    owners = external_ids.list_owners(vault, [external_id])
    for batch in (each for each in owners if each.external_id != external_id):
        stop_unsigned(batch)
    return next(iter([*same, *owners]), None)


def stop_unsigned(transfer: BaseTransfer) -> None:
    """Cancel the waiting request of a transfer that would pay an id of a lost transfer again."""
    waiting = transfer.attempts.filter(request__state__in=CANCELLABLE_STATES, cancels=False)
    for attempt in () if _is_repetition_safe(transfer) else waiting:
        cancel_request(actor=ACTOR, request=attempt.request)


def describe_duplicate(rival: BaseTransfer) -> str:
    return f"This was signed for transfer {rival.pk} before a restore. Check whether both were paid."

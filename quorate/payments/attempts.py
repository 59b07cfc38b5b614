"""The attempts of a transfer on any network: the results of their Sign requests, and their replacement."""

from collections.abc import Sequence
from datetime import timedelta
from functools import partial
from itertools import groupby
from typing import Any

from django.db.models import Q
from django.utils import timezone

from foundation.audit.display_names import name_actors
from quorate.payments import lifecycle
from quorate.payments.drivers import Driver, get_driver
from quorate.payments.models import OPEN_STATES, AttemptState, BaseAttempt, BaseTransfer, TransferState
from quorate.restore.state import require_not_restored
from tss.ceremonies import signatures
from tss.models import OPEN_STATES as OPEN_REQUEST_STATES
from tss.models import State, TssRequest
from tss.requests.lifecycle import CANCELLABLE_STATES
from tss.services import cancel_request, retry_request
from vaults.actors import Actor
from vaults.errors import ServiceError, wrong_state
from vaults.models import Group, GroupStatus, GroupType, Vault

# The automatic attempts of a ceremony follow each other at once. This pause lets an offline node return.
RETRY_DELAY = timedelta(minutes=5)


def find_newest[A: BaseAttempt](attempts: Sequence[A]) -> A:
    """Return the newest attempt that is or may be signed, or else the newest of all."""
    return ([each for each in attempts if each.state != AttemptState.VOID] or attempts)[-1]


def follow_requests(driver: Driver[Any, Any], owner: str, value: object) -> None:
    """Bring the transfers whose relation `owner` has this value in line with their Sign requests."""
    # A signed attempt has no bytes yet if it was migrated from release 0.2.0. A failed request may have been
    # retried by hand after its attempt was given up.
    unresolved = driver.attempts.filter(
        Q(state=AttemptState.PENDING) | Q(request__state=State.SUCCEEDED, finding=""),
        Q((f"transfer__{owner}", value)),
        transfer__state__in=OPEN_STATES,
        signed="",
    ).exclude(request__state__in=OPEN_REQUEST_STATES)
    rows = unresolved.select_related("request", f"transfer__{owner}").order_by("request_id", "id")
    for request, attempts in groupby(rows, key=lambda attempt: attempt.request):
        if request.state == State.SUCCEEDED:
            outputs = signatures.assemble_signed_payloads(request, signatures.serialize_signatures(request))
            for attempt in attempts:
                _record_signed(attempt, outputs[attempt.position]["transaction"])
        elif not will_be_retried(request):
            for attempt in attempts:
                _record_unsigned(attempt, request)
    unsigned = driver.transfers.filter(
        Q((owner, value)), state=TransferState.AWAITING_APPROVAL, outcome="", held=False
    )
    for transfer in unsigned.filter(attempts__state=AttemptState.VOID).distinct().order_by("created_at"):
        _cancel_if_void(transfer)


def will_be_retried(request: TssRequest) -> bool:
    """Return whether a request that is not open can still be signed, and retry it when that is due."""
    if request.state != State.FAILED or not request.retryable:
        return False
    return timezone.now() < request.updated_at + RETRY_DELAY or try_retry(lifecycle.ACTOR, request)


def try_retry(actor: Actor, request: TssRequest) -> bool:
    """Retry a failed request, and return False if it stays failed."""
    try:
        retry_request(actor=actor, request=request)
    except ServiceError:
        # Somebody else may have retried it just now.
        request.refresh_from_db()
        return request.state != State.FAILED
    return True


def _record_signed(attempt: BaseAttempt, signed: str) -> None:
    transfer, is_migrated = attempt.transfer, attempt.state == AttemptState.SIGNED
    attempt.state, attempt.signed = AttemptState.SIGNED, signed
    attempt.signed_at = attempt.signed_at or timezone.now()
    attempt.transaction_hash = get_driver(transfer).hash_transaction(bytes.fromhex(signed))
    save = partial(attempt.save, update_fields=["state", "signed", "signed_at", "transaction_hash"])
    if transfer.outcome or is_migrated:
        save()
    elif attempt.cancels:
        reason = "A cancellation is signed. The chain executes either the transfer or its cancellation."
        lifecycle.change_transfer(transfer, reason=reason, rows=save)
    else:
        is_broadcast = transfer.state == TransferState.BROADCAST
        lifecycle.change_transfer(
            transfer,
            to=TransferState.SIGNED if transfer.state == TransferState.AWAITING_APPROVAL else "",
            reason="The coordinator does not broadcast this transaction." if attempt.withheld else "",
            transaction_hash=transfer.transaction_hash if is_broadcast else attempt.transaction_hash,
            rows=save,
        )


def _record_unsigned(attempt: BaseAttempt, request: TssRequest) -> None:
    transfer, began = attempt.transfer, request.ceremonies.exists()
    attempt.state = AttemptState.LOST if began else AttemptState.VOID
    save = partial(attempt.save, update_fields=["state"])
    if began and transfer.state == TransferState.AWAITING_APPROVAL and not transfer.outcome:
        key_name, key = transfer.conflict_key
        reason = (
            f"Signing failed (request {request.pk}). A signature may exist all the same, so the transfer"
            f" stays open until another transaction has used {key_name} {key}."
        )
        lifecycle.change_transfer(transfer, reason=reason, rows=save)
    else:
        save()


def _cancel_if_void(transfer: BaseTransfer) -> None:
    """Cancel a transfer for which no signature can exist. Its conflict key is free for the next transfer."""
    attempts = list(transfer.attempts.all())
    if all(attempt.state == AttemptState.VOID for attempt in attempts):
        request = attempts[-1].request
        reason = f"Request {request.pk} ended unsigned ({request.state}): {request.state_reason}"
        lifecycle.change_transfer(transfer, to=TransferState.CANCELLED, reason=reason)


def cancel_if_unsigned(transfer: BaseTransfer, actor: Actor) -> bool:
    """Cancel a transfer if its signing has not begun, and return whether that was so. Raises 2029."""
    with get_driver(transfer).lock(transfer):
        check_replaceable(transfer)
        if request := find_cancellable_request(transfer):
            cancel_unsigned(transfer, request, actor)
        return request is not None


def usable_group_id(vault: Vault, preferred: Group | None) -> str:
    """Return the id of `preferred` if it can sign, or else of the oldest Signing group, or else ""."""
    groups = vault.groups.filter(type=GroupType.SIGNING, status=GroupStatus.VALID, retired_at=None)
    ids = list(groups.order_by("created_at").values_list("pk", flat=True))
    return str(preferred.pk if preferred and preferred.pk in ids else next(iter(ids), ""))


def check_replaceable(transfer: BaseTransfer) -> None:
    require_not_restored(transfer.vault_id)
    if not transfer.is_open:
        raise wrong_state(f"The transfer is {transfer.state}, which is final.")
    if transfer.outcome:
        raise wrong_state(
            f"Block {transfer.block_number} has already used the transfer's {transfer.conflict_key[0]}."
        )


def find_cancellable_request(transfer: BaseTransfer) -> TssRequest | None:
    """Return the transfer's only request if signing has not begun. Raises 2029 for a row of a batch."""
    rows: list[BaseAttempt] = list(
        get_driver(transfer).attempts.filter(transfer=transfer).select_related("request")
    )
    # A restore has withdrawn these attempts.
    attempts = [each for each in rows if not (each.finding and each.state == AttemptState.VOID)]
    if not attempts:
        return rows[-1].request
    request = attempts[0].request
    if len(attempts) > 1 or request.state not in CANCELLABLE_STATES or request.ceremonies.exists():
        return None
    if request.transfer_attempts.count() > 1:
        message = (
            f"The transfer is part of a batch, which can be cancelled only as a whole: request {request.pk}."
        )
        raise wrong_state(message)
    return request


def cancel_unsigned(transfer: BaseTransfer, request: TssRequest, actor: Actor, note: str = "") -> TssRequest:
    """Cancel a transfer together with its only request. Raises ServiceError 2029 if it has started."""
    if (
        get_driver(transfer)
        .attempts.filter(transfer=transfer, request=request, state=AttemptState.VOID)
        .exists()
    ):
        reason = name_actors(f"The transfer was cancelled by {actor.label} before it was signed.")
        lifecycle.change_transfer(transfer, to=TransferState.CANCELLED, reason=reason)
        get_driver(transfer).wake(transfer)
        return request
    cancelled = cancel_request(actor=actor, request=request, comment=note.strip())
    if not cancelled.ceremonies.exists():
        get_driver(transfer).attempts.filter(transfer=transfer).update(state=AttemptState.VOID)
        reason = f"Request {request.pk} was cancelled before it was signed."
        lifecycle.change_transfer(transfer, to=TransferState.CANCELLED, reason=reason)
    return cancelled


def list_replaced(transfer: BaseTransfer, *, cancels: bool) -> list[Any]:
    """Return the attempts that a replacement must outbid. Raises ServiceError 2029 if there can be none."""
    attempts = list(get_driver(transfer).attempts.filter(transfer=transfer).exclude(state=AttemptState.VOID))
    if pending := next((each for each in attempts if each.state == AttemptState.PENDING), None):
        raise wrong_state(_explain_pending(pending, is_first=pending is attempts[0]))
    if transfer.is_duplicate and not cancels:
        raise wrong_state("Another transfer pays the same id, so this one can only be cancelled.")
    if transfer.held and not attempts:
        raise wrong_state(transfer.state_reason)
    if not attempts or (attempts[-1].cancels and not cancels):
        raise wrong_state("The transfer is being cancelled, so it cannot be sped up.")
    return attempts


def _explain_pending(attempt: BaseAttempt, *, is_first: bool) -> str:
    if is_first:
        return f"The transfer is not signed yet (request {attempt.request_id}). Try again later."
    return (
        f"Request {attempt.request_id} already replaces the transfer. Approve or cancel that request first."
    )

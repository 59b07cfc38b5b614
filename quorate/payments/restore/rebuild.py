"""The transfers of a restored vault, brought in line with the nodes' reports. The vault must be locked.

Nodes keep no complete signature, so a reported attempt is `LOST` until the tracker finds it in a block.
Nothing is signed because of a report, and only the chain gives a reported transfer its final state.
"""

from collections.abc import Collection
from dataclasses import replace
from uuid import UUID, uuid4, uuid5

from django.db.models import Q, QuerySet
from django.dispatch import Signal

from chains.addresses import evm_checksum_address
from quorate.payments import lifecycle
from quorate.payments.evm import accounts, queue, services
from quorate.payments.evm.preparation import PreparedRow, TransferOrder, describe_payment
from quorate.payments.evm.provider import has_provider
from quorate.payments.evm.restore.details import TransferDetails, parse_details
from quorate.payments.evm.tracking.inclusion import NOT_INCLUDED
from quorate.payments.evm.wakeups import wake_account
from quorate.payments.models import (
    OPEN_STATES,
    Account,
    Attempt,
    AttemptState,
    ReportedRequest,
    RestoreFinding,
    SweepSender,
    Transfer,
    TransferState,
)
from quorate.payments.restore.state import ACTOR
from tss.documents import parse_intent
from tss.models import State, TssRequest
from tss.requests.lifecycle import CANCELLABLE_STATES, transition
from tss.restore.records import SIGNED_REASON
from tss.services import cancel_request
from tss.sync.notify_nodes import wake_holders
from vaults import policies
from vaults.errors import wrong_state
from vaults.models import Vault
from wire.signing.conflict_keys import EvmPayment, evm_payments
from wire.signing.transfer_request import EvmCall

# This is sent with the arguments `attempt` and `origin` for a transfer that has a `TransferDetails.origin`.
transfer_rebuilt = Signal()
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


def select_reported(vault: Vault) -> "QuerySet[TssRequest]":
    return vault.tss_requests.filter(pk__in=ReportedRequest.objects.values("request")).order_by("pk")


def withdraw_requests(vault: Vault, finding: RestoreFinding) -> set[UUID]:
    """End the unreported requests of open transfers, and return the ids of the transfers to hold.

    Nodes that saw such a request end would refuse it, so a released transfer gets a new one.
    """
    attempts = Attempt.objects.filter(
        transfer__vault=vault, transfer__state__in=OPEN_STATES, state=AttemptState.PENDING
    )
    requests = TssRequest.objects.filter(pk__in=attempts.values("request")).exclude(state=State.SUCCEEDED)
    if requests.filter(state=State.RUNNING).exists():
        raise wrong_state("The signing of a transfer has not ended yet.")
    # A transfer that is held from an earlier restore may have been released and signed since the backup.
    if finding != RestoreFinding.UNSIGNED:
        held = Attempt.objects.filter(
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


def apply_reports(vault: Vault) -> set[UUID]:
    """Give the reported requests their attempts and transfers, and return the ids of those transfers."""
    transfer_ids = set[UUID]()
    # Before the restore was noticed, the tracker may have taken a transfer's own transaction for another.
    unpaid = (TransferState.REPLACED, TransferState.CANCELLED)
    for transfer in vault.transfers.filter(state__in=OPEN_STATES, outcome__in=unpaid):
        lifecycle.change_transfer(transfer, **NOT_INCLUDED)
    for request in select_reported(vault):
        attempts = Attempt.objects.filter(request=request)
        if not attempts.exists():
            details = parse_details(request.note_details)
            for position, each in enumerate(evm_payments(parse_intent(request.intent))):
                _rebuild_attempt(request, position, each, details[each.item.path, each.transaction.nonce])
        elif request.state == State.SUCCEEDED:
            continue  # The backup had all messages of the ceremony, so the signature is not lost.
        else:
            wake_holders(request)
            transition(request=request, to=State.SUCCEEDED, actor=ACTOR, reason=SIGNED_REASON, proven=True)
            attempts.filter(signed="").update(state=AttemptState.LOST)
            attempts.update(finding=RestoreFinding.SIGNED)
        transfer_ids.update(attempts.values_list("transfer", flat=True))
    ReportedRequest.objects.filter(request__vault=vault).delete()
    return transfer_ids


def hold_transfers(ids: Collection[UUID]) -> None:
    """Hold those of the transfers that have no transaction to broadcast, and wake their accounts."""
    for transfer_id in sorted(ids):
        transfer = queue.with_attempts(Transfer.objects.select_related("account")).get(pk=transfer_id)
        if reason := _explain_hold(transfer):
            lifecycle.change_transfer(transfer, reason=reason, held=True)
        wake_account(transfer.account)


def _explain_hold(transfer: Transfer) -> str:
    """Return why the transfer must wait for a decision, or "" if the tracker can go on or end it."""
    attempts = [each for each in transfer.attempts.all() if each.state != AttemptState.VOID]
    if transfer.state != TransferState.AWAITING_APPROVAL or transfer.outcome or transfer.fills_gap:
        return ""
    if transfer.is_duplicate:
        return ""
    # A later transfer got the nonce only because this one had been given up.
    later = transfer.account.transfers.filter(nonce=transfer.nonce, created_at__gt=transfer.created_at)
    if later.exists() or any(each.state != AttemptState.LOST for each in attempts):
        return ""
    if not attempts:
        return "" if transfer.sweep_id else _HELD_UNSIGNED
    return _HELD_CANCELLING if attempts[-1].cancels else _HELD_SIGNED


def _rebuild_attempt(
    request: TssRequest, position: int, payment: EvmPayment, details: TransferDetails
) -> None:
    vault, unsigned = request.vault, payment.transaction
    sender = accounts.Sender(evm_checksum_address(payment.account), payment.item.path)
    account = accounts.lock_account(vault, unsigned.chain_id or 0, sender)
    call = EvmCall(unsigned.to, unsigned.value, unsigned.data)
    cancels = call == (payment.account, 0, b"") and not details.is_empty
    transfer = _find_transfer(account, details, None if cancels else call)
    is_new = transfer is None
    if transfer is None:
        transfer = _create_transfer(request, account, payment, details, cancels=cancels)
    attempt = services.build_attempt(
        transfer,
        request,
        unsigned,
        position,
        services.AttemptDetails(0, None),
        withheld=transfer.is_duplicate or not has_provider(account.chain_id),
    )
    attempt.state, attempt.finding, attempt.created_at = (
        AttemptState.LOST,
        RestoreFinding.SIGNED,
        request.created_at,
    )
    attempt.save()
    if is_new:
        lifecycle.announce(transfer, [attempt], "created", ACTOR)
    if details.origin:
        transfer_rebuilt.send(Transfer, attempt=attempt, origin=details.origin)


def _find_transfer(account: Account, details: TransferDetails, call: EvmCall | None) -> Transfer | None:
    """Return the transfer to which a reported transaction belongs. `call` is None for a cancellation."""
    is_same = Q(pk__in=[details.id, _derive_spare_id(details)])
    if details.external_id:
        is_same |= Q(external_id=details.external_id)
    for transfer in account.transfers.filter(is_same):
        if call not in (None, transfer.call) or not (transfer.is_open or transfer.outcome):
            continue
        if transfer.nonce == details.nonce:
            return transfer
        if transfer.state in (TransferState.AWAITING_APPROVAL, TransferState.SIGNED) and not (
            transfer.outcome or call is None or _is_repetition_safe(transfer)
        ):
            _undo_repetition(transfer, details.nonce)
            return transfer
    return None


def _is_repetition_safe(transfer: Transfer) -> bool:
    """Return whether the nodes had shown, before the transfer was created, that its id was never signed."""
    last = transfer.vault.restores.order_by("pk").last()
    return bool(last and last.ended_at and not last.is_incomplete and last.ended_at < transfer.created_at)


def _undo_repetition(transfer: Transfer, nonce: int) -> None:
    """Move a transfer to the nonce with which its id was signed before the client repeated it.

    The attempts of the repetition go to a transfer without an id, and are never broadcast.
    """
    repetition = Transfer.objects.get(pk=transfer.pk)
    repetition.pk, repetition.external_id, repetition.held = uuid4(), "", False
    repetition.is_duplicate = True
    repetition.description = (
        f"This repeated transfer {transfer.pk} after a restore. Check that it is not paid."
    )
    repetition.save(force_insert=True)
    for attempt in transfer.attempts.filter(request__state__in=CANCELLABLE_STATES):
        cancel_request(actor=ACTOR, request=attempt.request)
    transfer.attempts.update(transfer=repetition, withheld=True)
    transfer.nonce, transfer.state, transfer.transaction_hash = nonce, TransferState.AWAITING_APPROVAL, ""
    transfer.version += 1
    transfer.save()


def _create_transfer(
    request: TssRequest, account: Account, payment: EvmPayment, details: TransferDetails, *, cancels: bool
) -> Transfer:
    vault, unsigned = account.vault, payment.transaction
    call = EvmCall(unsigned.to, unsigned.value, unsigned.data)
    order = TransferOrder(call, description=request.description)
    # If only its cancellation was signed, the transfer was not paid, and its id stays free.
    if not cancels:
        order = replace(
            order, sweep_id=UUID(details.sweep_id) if details.sweep_id else None, gas_for=details.gas_for
        )
        is_taken = Q(pk=details.id) | (Q(external_id=details.external_id) & ~Q(external_id=""))
        if other := vault.transfers.filter(is_taken).first():
            text = f"This was signed for transfer {other.pk} before a restore. Check whether both were paid."
            order = replace(order, description=text, transfer_id=_derive_spare_id(details))
        else:
            order = replace(order, external_id=details.external_id, transfer_id=UUID(details.id))
    paid = describe_payment(call, policies.current_policy(vault).book, account.chain_id)
    row = PreparedRow(order, unsigned, paid)
    transfer = services.build_transfer(account, row, fills_gap=details.fills_gap or cancels)
    transfer.nonce_allocated, transfer.created_at = details.nonce_allocated, request.created_at
    # Receivers of `transfer_changed` may refuse version 0, but this transfer exists whatever they say.
    transfer.version = 1
    transfer.is_duplicate = transfer.pk == _derive_spare_id(details)
    transfer.save(force_insert=True)
    senders = SweepSender.objects.filter(sweep=transfer.sweep_id)
    if transfer.gas_for is None:
        senders.filter(address=account.address, transfer=None).update(transfer=transfer, skip_reason="")
    else:
        senders.filter(index=transfer.gas_for, top_up=None).update(top_up=transfer, is_gas_decided=True)
    return transfer


def _derive_spare_id(details: TransferDetails) -> UUID:
    """Return the id for a rebuilt transfer that cannot have its own."""
    return uuid5(UUID(details.id), f"{details.path} {details.nonce}")

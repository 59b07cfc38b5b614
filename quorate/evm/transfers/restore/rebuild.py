"""The EVM transfers and attempts of requests that a restore has lost. The vault must be locked."""

from dataclasses import replace
from uuid import UUID, uuid5

from django.db.models import Q
from django.dispatch import Signal

from chains.addresses import evm_checksum_address
from quorate.evm import accounts
from quorate.evm.provider import has_provider
from quorate.evm.transfers import services
from quorate.evm.transfers.preparation import PreparedRow, TransferOrder, describe_payment
from quorate.evm.transfers.restore.details import TransferDetails, parse_details
from quorate.payments import lifecycle
from quorate.payments.models import (
    Account,
    Attempt,
    AttemptState,
    RestoreFinding,
    SweepSender,
    Transfer,
)
from quorate.restore.rebuild import describe_duplicate, stop_rival, undo_repetition
from quorate.restore.state import ACTOR
from tss.documents import parse_intent
from tss.models import TssRequest
from vaults import policies
from wire.signing.conflict_keys import EvmPayment, evm_payments
from wire.signing.transfer_request import EvmCall

# This is sent with the arguments `attempt` and `origin` for a transfer that has a `TransferDetails.origin`.
transfer_rebuilt = Signal()


def rebuild_request(request: TssRequest) -> None:
    details = parse_details(request.note_details)
    for position, each in enumerate(evm_payments(parse_intent(request.intent))):
        _rebuild_attempt(request, position, each, details[each.item.path, each.transaction.nonce])


def is_given_up(transfer: Transfer, attempts: list[Attempt]) -> bool:
    # A later transfer got the nonce only because this one had been given up.
    later = transfer.account.transfers.filter(nonce=transfer.nonce, created_at__gt=transfer.created_at)
    return transfer.fills_gap or later.exists() or bool(transfer.sweep_id and not attempts)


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
        lifecycle.announce({transfer: [attempt]}, "created", ACTOR)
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
        if call is not None and undo_repetition(transfer, details.nonce):
            return transfer
    return None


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
        if other := stop_rival(vault, UUID(details.id), details.external_id):
            order = replace(
                order, description=describe_duplicate(other), transfer_id=_derive_spare_id(details)
            )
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

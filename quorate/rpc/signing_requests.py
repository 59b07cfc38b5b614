"""RPC requests for a signature that the client uses itself: messages, and transactions that it broadcasts.

Identical requests share one Sign request, so a client that retries does not ask the holders twice.
"""

from collections.abc import Callable
from typing import Any

from django.db import IntegrityError, transaction
from django.utils import timezone

from quorate.evm import accounts
from quorate.evm.provider import RpcProvider
from quorate.evm.transfers.preparation import TransferOrder, prepare_transfers
from quorate.evm.transfers.services import build_batch
from quorate.rpc import transactions
from quorate.rpc.context import (
    RpcContext,
    join_cutoff,
    pending_request_error,
    resume_if_failed,
    unsigned_request_error,
)
from quorate.rpc.errors import FORBIDDEN, RpcError
from quorate.rpc.models import Asked
from quorate.rpc.waiting import PendingResult
from tss.builders import RequestParams
from tss.ceremonies import signatures
from tss.documents import parse_intent
from tss.models import OPEN_STATES, RequestType, State, TssRequest
from tss.requests.lifecycle import end_wakeup_key
from tss.services import create_request
from wire.intents.sign_batch import SignBatch
from wire.signing.conflict_keys import evm_payments


def _signed_output(request: TssRequest) -> str:
    """Return the signed transaction or wallet signature of a Sign request, in hex with the prefix 0x."""
    (output,) = signatures.assemble_signed_payloads(request, signatures.serialize_signatures(request))
    (signed_hex,) = output.values()
    return f"0x{signed_hex}"


class PendingSignature(PendingResult):
    """The result of a Sign request, which `render` formats once the request has succeeded."""

    def __init__(self, record: Asked, render: Callable[[TssRequest], str] = _signed_output) -> None:
        self._record, self._render = record, render

    def wakeup_key(self) -> str:
        return end_wakeup_key(self._record.request_id)

    def poll(self) -> str | None:
        request = self._record.request
        request.refresh_from_db()
        if request.state in OPEN_STATES or request.retryable:
            return None
        if request.state == State.SUCCEEDED:
            return self._render(request)
        # The failure is reported only once. The same request then creates a new Sign request.
        _close(self._record)
        raise unsigned_request_error(request)

    def at_deadline(self) -> str:
        raise pending_request_error(self._record.request)


def request_signed_transaction(context: RpcContext, params: Any) -> Asked:
    """Request the signature of a transaction that the client broadcasts itself (eth_signTransaction).

    The transaction is completed like a transfer, but it does not enter the account's queue, because the
    coordinator cannot know whether it will ever be broadcast.
    """
    requested, vault = transactions.parse_transaction_params(params, context.chain_id), context.key.vault
    sender, order = accounts.find_sender(vault, requested.sender), requested.order
    parts = sender.address, order.call.to.hex(), order.call.value, order.call.data.hex(), order.nonce
    call_hash = context.deduplication_hash("sign a payment", *parts)
    duplicate = _find_duplicate(context, call_hash)
    if duplicate and _is_outdated(duplicate, sender.address, order):
        _close(duplicate)
        duplicate = None
    if duplicate:
        return duplicate
    (row,) = prepare_transfers(vault, context.chain_id, sender, [order]).rows
    return _create_record(context, call_hash, build_batch([(sender, row.transaction)]))


def _is_outdated(record: Asked, sender: str, order: TransferOrder) -> bool:
    """Return whether a signed transaction cannot answer a repeated request, which then means a new one."""
    if record.request.state != State.SUCCEEDED:
        return False
    ((_, signed, _),) = evm_payments(parse_intent(record.request.intent))
    if order.nonce is not None:
        # The client speeds the transaction up or corrects it. With the same nonce, only one of the two can be
        # executed. Other differences are tolerated, because clients estimate gas and fees anew on each retry.
        max_fee = order.fees.max_fee_per_gas
        return (
            (max_fee is not None and 10 * max_fee >= 11 * signed.gas_price)
            or (order.fees.gas or 0) > signed.gas
            or order.type not in (None, signed.type)
        )
    return signed.nonce < RpcProvider(signed.chain_id or 0).transaction_count(sender, "latest")


def request_signature(context: RpcContext, batch: SignBatch) -> Asked:
    """Request the signature of a message, or return the record of an identical open request.

    Raises `RpcError` for a message that needs blind signing.
    """
    if batch.blind_signing_reasons:
        raise RpcError(
            FORBIDDEN,
            "Blind signing is not allowed, and this message cannot be decoded: it is"
            f" {batch.blind_signing_reasons[0]}. Request the signature of the original data instead. For a"
            " Safe transaction, use eth_signTypedData_v4.",
        )
    call_hash = context.deduplication_hash("sign", batch.to_json())
    return _find_duplicate(context, call_hash) or _create_record(context, call_hash, batch)


def _find_duplicate(context: RpcContext, call_hash: str) -> Asked | None:
    """Return the record of an identical earlier request that this request should join, or None."""
    rows = Asked.objects.filter(vault=context.key.vault, call_hash=call_hash, closed_at=None)
    record = rows.select_related("request").first()
    if record is None:
        return None
    is_forgotten = record.request.state not in OPEN_STATES and record.request.updated_at < join_cutoff()
    if is_forgotten or not resume_if_failed(context, record.request):
        _close(record)
        return None
    return record


def _create_record(context: RpcContext, call_hash: str, batch: SignBatch) -> Asked:
    """Create the Sign request for `batch`, and the record by which identical requests find it."""
    params = RequestParams(
        actor=context.actor,
        vault=context.key.vault,
        type=RequestType.SIGN,
        target_group_id=context.signing_group_id(),
        description=context.description,
        batch=batch,
    )
    try:
        with context.auditing_denials(), transaction.atomic():
            return Asked.objects.create(
                vault=params.vault, request=create_request(params), call_hash=call_hash
            )
    except IntegrityError:
        # An identical request won the race.
        if duplicate := _find_duplicate(context, call_hash):
            return duplicate
        raise


def _close(record: Asked) -> None:
    """Close the record, so that an identical RPC request counts as new."""
    Asked.objects.filter(pk=record.pk, closed_at=None).update(closed_at=timezone.now())

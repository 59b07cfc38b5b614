"""The rules by which an eth_sendTransaction joins an earlier transfer instead of paying again.

JSON-RPC has no payment id, so a repeated request can only be recognised by its content, its nonce, and what
the client has learned about the earlier one. docs/api/wallet-software.md lists the rules for users.
"""

from typing import Any

from django.db.models import Q, QuerySet
from django.utils import timezone

from chains.addresses import evm_checksum_address
from quorate.evm.accounts import Sender, contract_address
from quorate.evm.transfers.preparation import TransferOrder
from quorate.payments.models import OPEN_STATES, Attempt, Transfer, TransferState
from quorate.rpc.context import RETRY_HINT, RpcContext, join_cutoff
from quorate.rpc.errors import FORBIDDEN, PENDING, DeferredError, RpcError
from quorate.rpc.models import Asked


def payment_hash(context: RpcContext, sender: Sender, order: TransferOrder) -> str:
    """Return the hash that equal payments share. It omits nonce, gas and fees, which clients recompute."""
    to, value, data = order.call
    return context.deduplication_hash("pay", sender.address, to.hex(), value, data.hex())


def find_joinable(context: RpcContext, sender: Sender, order: TransferOrder) -> Transfer | None:
    """Return the transfer that this request repeats, or None if it is a new payment. This changes nothing.

    Raises `DeferredError` while an equal request is waiting, or `RpcError` for a repeated deployment.
    """
    if order.nonce is not None and (same := _find_by_nonce(context, sender, order)):
        return same
    record = _open_records(context).filter(call_hash=payment_hash(context, sender, order)).first()
    # A record with an error has told its client that nothing was paid.
    if record is None or record.transfer is None or record.error:
        return None
    transfer = record.transfer
    if context.idempotency_key or _is_unpaid(transfer):
        return transfer
    if record.hash_returned_at is None:
        if order.nonce is not None:
            _check_other_nonce(record, transfer)
        return transfer
    if order.nonce is not None:
        if not transfer.to and record.receipt_read_at is None and _has_abandoned_request(context, transfer):
            # The script stopped after it had received this hash, and is being run again.
            raise _repeated_deployment(transfer)
        return None
    if record.receipt_read_at is None or record.later_request_failed:
        return transfer
    # A script that stopped at a later payment is being run again, and must not repeat this one.
    later = _open_records(context).filter(transfer__account=transfer.account_id, pk__gt=record.pk)
    # An equal request may have replaced the record just now. Its payment is not a later one of the script.
    later = later.exclude(call_hash=record.call_hash)
    return transfer if later.filter(receipt_read_at=None).exists() else None


def record_new_payment(context: RpcContext, sender: Sender, order: TransferOrder, transfer: Transfer) -> None:
    """Remember a new transfer for equal requests. The account must be locked."""
    call_hash, now = payment_hash(context, sender, order), timezone.now()
    unclosed = Asked.objects.filter(vault=context.key.vault, closed_at=None)
    if previous := unclosed.filter(call_hash=call_hash).first():
        if previous.receipt_read_at and not context.idempotency_key:
            # A new run of a script begins here. Its later payments are new too, although this one is open.
            unclosed.filter(
                transfer__account=transfer.account_id,
                pk__gt=previous.pk,
                receipt_read_at__isnull=False,
                has_idempotency_key=False,
            ).update(closed_at=now)
        unclosed.filter(pk=previous.pk).update(closed_at=now)
    # From now on, this payment's own record keeps the earlier ones joinable.
    unclosed.filter(transfer__account=transfer.account_id, later_request_failed=True).update(
        later_request_failed=False
    )
    Asked.objects.create(
        vault=context.key.vault,
        request_id=transfer.attempts.get().request_id,
        transfer=transfer,
        call_hash=call_hash,
        has_idempotency_key=bool(context.idempotency_key),
        chain_id=context.chain_id,
        sender=sender.address,
    )


def encode_origin(context: RpcContext, sender: Sender, order: TransferOrder) -> str:
    return f"{payment_hash(context, sender, order)} {'key' if context.idempotency_key else ''}"


def record_rebuilt_payment(attempt: Attempt, origin: str, **_: Any) -> None:
    """Remember a rebuilt transfer as if its client had got no response. This receives a Django signal."""
    transfer, (call_hash, key) = attempt.transfer, origin.split(" ")
    unclosed = Asked.objects.filter(vault=transfer.vault, closed_at=None, call_hash=call_hash)
    unclosed.filter(created_at__lt=attempt.created_at).update(closed_at=timezone.now())
    Asked.objects.create(
        vault=transfer.vault,
        request=attempt.request,
        transfer=transfer,
        call_hash=call_hash,
        has_idempotency_key=bool(key),
        chain_id=transfer.account.chain_id,
        sender=transfer.account.address,
        created_at=attempt.created_at,
        closed_at=timezone.now() if unclosed.exists() else None,
    )


def record_failed_payment(context: RpcContext, sender: Sender) -> None:
    """Record that a payment failed before it had a transfer, so that its script can be run again."""
    earlier = _open_records(context).filter(chain_id=context.chain_id, sender=sender.address)
    earlier.filter(later_request_failed=False).update(later_request_failed=True)


def mark_receipt_read(context: RpcContext, transaction_hash: str) -> None:
    """Record that a client has read the receipt of a payment, and so knows that it was made."""
    Asked.objects.filter(
        vault=context.key.vault,
        transfer__attempts__transaction_hash=transaction_hash.lower(),
        transfer__attempts__cancels=False,
        receipt_read_at=None,
    ).update(receipt_read_at=timezone.now())


def _open_records(context: RpcContext) -> QuerySet[Asked]:
    """Select the vault's payments that equal requests can still join: until a day after they were mined."""
    cutoff = join_cutoff()
    unmined = Q(transfer__mined_at=None) & (
        Q(transfer__state__in=OPEN_STATES) | Q(transfer__updated_at__gte=cutoff)
    )
    rows = Asked.objects.filter(vault=context.key.vault, closed_at=None).select_related("transfer")
    return rows.filter(unmined | Q(transfer__mined_at__gte=cutoff))


def _find_by_nonce(context: RpcContext, sender: Sender, order: TransferOrder) -> Transfer | None:
    """Return the transfer that has the order's nonce and call, unless that transfer can no longer be paid."""
    rows = context.key.vault.transfers.filter(
        account__chain_id=context.chain_id, account__address=sender.address, nonce=order.nonce or 0
    )
    if context.idempotency_key:
        # Another key means another payment, even if the client picked the same nonce for it.
        keyed = Asked.objects.filter(transfer__in=rows, has_idempotency_key=True)
        rows = rows.exclude(rpc_request__in=keyed.exclude(call_hash=payment_hash(context, sender, order)))
    return next((each for each in rows if each.call == order.call and not _is_unpaid(each)), None)


def _has_abandoned_request(context: RpcContext, transfer: Transfer) -> bool:
    """Return whether a client has stopped waiting for the hash of a payment from the transfer's account."""
    unanswered = _open_records(context).filter(
        transfer__account=transfer.account_id, hash_returned_at=None, error=""
    )
    return unanswered.exclude(waiting_until__gt=timezone.now()).exists()


def _is_unpaid(transfer: Transfer) -> bool:
    return transfer.state in (TransferState.CANCELLED, TransferState.REPLACED)


def _check_other_nonce(record: Asked, transfer: Transfer) -> None:
    """Raise an exception unless a request with another nonce may join a transfer whose hash nobody has."""
    if record.waiting_until and record.waiting_until > timezone.now():
        # If that request gets its hash, the two are two payments.
        raise DeferredError(
            PENDING, f"An equal request with another nonce is still waiting. Wait, {RETRY_HINT}"
        )
    if not transfer.to:
        raise _repeated_deployment(transfer)


def _repeated_deployment(transfer: Transfer) -> RpcError:
    """Return the error for a deployment that cannot join, because its client expects another address."""
    address = evm_checksum_address(contract_address(transfer.account.address, transfer.nonce))
    return RpcError(
        FORBIDDEN,
        f"Transfer {transfer.pk} already deploys this contract, at {address}. The coordinator completes what"
        " the earlier run submitted, so ignore the addresses of this run. To deploy the contract once more,"
        " use another sender or an Idempotency-Key header, or wait a day.",
    )

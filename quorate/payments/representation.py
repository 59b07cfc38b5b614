"""The fields of a transfer and of its attempts that are the same on all kinds of network."""

from collections.abc import Sequence

from quorate.payments import responses
from quorate.payments.models import BaseAttempt, BaseTransfer
from tss.representation import milliseconds


def serialize_common(transfer: BaseTransfer, attempts: Sequence[BaseAttempt]) -> responses.CommonTransfer:
    return {
        "transfer_id": str(transfer.pk),
        "vault_id": str(transfer.vault_id),
        "external_id": transfer.external_id or None,
        "description": transfer.description,
        "state": transfer.state,
        "state_reason": transfer.state_reason,
        "held": transfer.held,
        "version": transfer.version,
        "transaction_hash": transfer.transaction_hash or None,
        "block_hash": transfer.block_hash or None,
        "tss_request_id": attempts[0].request_id,
        "created_timestamp": milliseconds(transfer.created_at),
        "updated_timestamp": milliseconds(transfer.updated_at),
        "mined_timestamp": milliseconds(transfer.mined_at) if transfer.mined_at else None,
    }


def serialize_attempt(attempt: BaseAttempt, prefix: str = "") -> responses.TransferAttempt:
    """Serialize an attempt. The network writes `prefix` before a transaction's hex digits."""
    return {
        "tss_request_id": attempt.request_id,
        "cancels": attempt.cancels,
        "state": attempt.state,
        "transaction_hash": attempt.transaction_hash or None,
        "signed_transaction": prefix + attempt.signed if attempt.signed else None,
        "broadcast_timestamp": milliseconds(attempt.broadcast_at) if attempt.broadcast_at else None,
    }

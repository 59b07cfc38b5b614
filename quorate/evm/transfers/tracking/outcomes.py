"""The outcomes of included transfers: checking them again, making them final, and explaining them."""

from collections.abc import Callable
from datetime import timedelta
from functools import partial

from django.db.models import F, Q
from django.utils import timezone

from foundation.app_settings import app_settings
from quorate.evm.provider import Block, RpcProvider
from quorate.evm.transfers import queue
from quorate.evm.transfers.tracking import evidence
from quorate.evm.transfers.tracking.evidence import Verdict
from quorate.evm.transfers.tracking.payment_events import record_payment_event
from quorate.payments import lifecycle
from quorate.payments.models import Account, Attempt, Transfer, TransferState
from wire.signing.transfer_request import format_amount

# A pass asks again about at most this many transfers without evidence. It asks about each in every pass at
# first, and after the first interval once per interval.
_RECHECKS_PER_PASS, _RECHECK_INTERVAL = 10, timedelta(minutes=10)
_NO_EVENT = (
    "The transaction succeeded, but no Transfer event of the token shows the payment, and no trace shows that"
    " the token refused it."
)
_DISPUTED = "One receipt says that the transaction failed, and another that it succeeded."
_MAY_BE_OTHER = (
    "A transaction with these terms was mined, but it may belong to a transfer that a restore has lost."
)
_UNKNOWN = (
    "Do not pay again: it may have been paid. Once the block is final, an administrator can settle the"
    " transfer in the web console."
)
_OVERDUE = (
    "That is overdue: the RPC providers report no final block with this transaction. If the chain has no"
    " finality, the operator must set ETHEREUM_CONFIRMATIONS. If the receipt was pruned, an archive provider"
    " is needed."
)


def describe(transfer: Transfer, verdict: Verdict, transaction_hash: str) -> str:
    """Return the reason that a transfer with this verdict has in its final state."""
    received = verdict.amount_received
    match verdict.outcome:
        case TransferState.MINED if verdict.may_be_other:
            return f"{_MAY_BE_OTHER} {_UNKNOWN}"
        case TransferState.MINED:
            return f"{_DISPUTED if verdict.is_disputed else _NO_EVENT} {_UNKNOWN}"
        case TransferState.REVERTED:
            cause = "The transaction failed" if received is None else "The token returned false"
            return f"{cause}. The transfer paid its fee and had no other effect."
        case TransferState.REPLACED:
            return f"Another transaction used the nonce: {transaction_hash}."
        case TransferState.CANCELLED:
            return f"An empty transaction used the nonce: {transaction_hash}."
    if received is None or received >= transfer.amount:
        return ""
    arrived, sent = (format_amount(each, transfer.decimals) for each in (received, transfer.amount))
    return f"Only {arrived} of {sent} {transfer.asset} arrived, according to the token's Transfer event."


def describe_before_finality(transfer: Transfer, verdict: Verdict, transaction_hash: str, block: int) -> str:
    reason = describe(transfer, verdict, transaction_hash)
    is_known = verdict.outcome != TransferState.MINED
    return f"{reason} Block {block} is not final yet." if reason and is_known else reason


def report_outcome(attempt: Attempt, outcome: str, block: int | None) -> None:
    """Emit `quorate.payment.mined` or `failed` for the mined attempt, unless its outcome is unknown."""
    if outcome != TransferState.MINED:
        kind, suffix = (
            ("failed", ", where it reverted") if outcome == TransferState.REVERTED else ("mined", "")
        )
        if attempt.transfer.settled_by:
            suffix = ", as an administrator has settled"
        record_payment_event(attempt, kind, f"block {block}{suffix}")


def report_new_outcome(transfer: Transfer) -> None:
    """Call `report_outcome` after a change of the outcome, if the coordinator signed the transaction."""
    if attempt := transfer.attempts.filter(transaction_hash=transfer.included_hash).first():
        report_outcome(attempt, transfer.outcome, transfer.block_number)


def record_verdict(transfer: Transfer, verdict: Verdict, *, is_final: bool) -> None:
    """Record a new reading of an included transfer. Without evidence it stays open, even in a final block."""
    is_new = verdict.outcome != transfer.outcome
    # A worker of 0.3.0 leaves a transfer with an unknown outcome open, but clears its reason.
    lacks_reason = transfer.needs_settlement and not transfer.state_reason
    if not (is_new or is_final or lacks_reason):
        return
    if is_final:
        reason = describe(transfer, verdict, transfer.included_hash)
    else:
        reason = describe_before_finality(
            transfer, verdict, transfer.included_hash, transfer.block_number or 0
        )
    lifecycle.change_transfer(
        transfer,
        to=verdict.outcome if is_final else "",
        reason=reason,
        rows=partial(report_new_outcome if is_new else _report_final_refusal, transfer),
        outcome=str(verdict.outcome),
        amount_received=verdict.amount_received,
    )


def recheck_unknown(
    account: Account, provider: RpcProvider, is_still_included: Callable[[Transfer], bool]
) -> None:
    """Look again for evidence about the account's transfers whose outcome is unknown.

    `is_still_included` notices a reorg that was missed because a later transfer is in a canonical block.
    """
    now = timezone.now()
    limit = now - _RECHECK_INTERVAL
    due = queue.open_transfers(account).filter(
        Q(updated_at__gt=limit) | Q(checked_at=None) | Q(checked_at__lt=limit), outcome=TransferState.MINED
    )
    for transfer in due.order_by(F("checked_at").asc(nulls_first=True))[:_RECHECKS_PER_PASS]:
        Transfer.objects.filter(pk=transfer.pk).update(checked_at=now)
        if is_still_included(transfer) and (verdict := evidence.judge_again(provider, transfer)):
            record_verdict(transfer, verdict, is_final=False)


def explain_overdue(account: Account, head: Block, limit: int) -> None:
    """Give a reason to at most `limit` transfers that should be final by now (TRANSFER_FINAL_S)."""
    oldest = max(timezone.now(), head.time) - timedelta(seconds=app_settings.TRANSFER_FINAL_S)
    overdue = queue.open_transfers(account).filter(mined_at__lt=oldest).exclude(outcome=TransferState.MINED)
    for transfer in overdue.exclude(state_reason__endswith=_OVERDUE)[:limit]:
        reason = transfer.state_reason or f"Block {transfer.block_number} is not final yet."
        lifecycle.change_transfer(transfer, reason=f"{reason} {_OVERDUE}")


def _report_final_refusal(transfer: Transfer) -> None:
    """Emit `quorate.payment.refused`, which tells consumers that a refused payment will never be made."""
    if transfer.state in (TransferState.REPLACED, TransferState.CANCELLED):
        refused = Attempt.objects.filter(transfer=transfer, cancels=False).exclude(refusal="")
        if attempt := refused.last():
            record_payment_event(attempt, "refused", attempt.refusal)

"""The events `quorate.payment.*`, which release 0.2.0 introduced for EVM transactions."""

from foundation.events import outbox
from quorate.payments.lifecycle import ACTOR
from quorate.payments.models import Attempt
from tss.models import TssRequest
from tss.requests.lifecycle import record_event
from tss.requests.locking import retry_on_conflict


def record_payment_event(attempt: Attempt, kind: str, reason: str) -> None:
    """Add an event to the request's timeline, and emit the webhook `quorate.payment.<kind>`."""
    account, settled_by = attempt.transfer.account, attempt.transfer.settled_by

    def step(request: TssRequest) -> None:
        outbox.emit(
            organisation_id=str(request.organisation_id),
            type=f"quorate.payment.{kind}",
            data={
                "data_type": "Payment",
                "tss_request_id": request.id,
                "vault_id": str(request.vault_id),
                "chain_id": account.chain_id,
                "transaction_hash": attempt.transaction_hash,
                **({"settled_by": settled_by} if settled_by else {}),
            },
        )
        record_event(request=request, kind=f"payment_{kind}", actor=ACTOR, detail={"reason": reason})

    retry_on_conflict(attempt.request_id, step)

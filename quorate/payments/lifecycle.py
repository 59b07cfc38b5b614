"""The transfer state machine: the table of transitions, and the function that performs every change.

A change is a compare-and-swap on the transfer's version, in one transaction with its webhook event and its
audit event. Two workers that see the same thing therefore report it once.
"""

from collections.abc import Callable
from typing import Any

from django.db import transaction
from django.dispatch import Signal
from django.utils import timezone

from foundation.events import outbox
from foundation.runtime import pubsub
from quorate.payments.evm.representation import serialize_transfer
from quorate.payments.models import Attempt, Transfer, TransferState
from quorate.payments.restore import detection
from quorate.payments.restore.state import require_not_restored
from tss.errors import StaleRowError
from tss.models import TssRequest
from tss.requests.lifecycle import record_event
from tss.requests.locking import retry_on_conflict
from tss.requests.writes import batched_request_writes
from vaults.actors import Actor

ACTOR = Actor.system("payments")
# This is sent with the argument `transfer` in the transaction that creates or changes it. A receiver may
# refuse a new transfer with ServiceError.
transfer_changed = Signal()
_MAX_REASON = 500
_NONCE_USED_OTHERWISE = frozenset({TransferState.REPLACED, TransferState.CANCELLED})
_UNPAID = _NONCE_USED_OTHERWISE | {TransferState.REVERTED}

# docs/api/transfers.md has a diagram of this table. A state without an entry is final. Only a transfer whose
# signing never began becomes final before a confirmed block has used its nonce.
TRANSITIONS: dict[TransferState, frozenset[TransferState]] = {
    # A holder may have completed and broadcast a signature that the coordinator never received.
    TransferState.AWAITING_APPROVAL: _NONCE_USED_OTHERWISE | {TransferState.SIGNED, TransferState.MINED},
    # A provider may have accepted a transaction without saying so.
    TransferState.SIGNED: _NONCE_USED_OTHERWISE | {TransferState.BROADCAST, TransferState.MINED},
    TransferState.BROADCAST: _NONCE_USED_OTHERWISE | {TransferState.MINED},
    # A reorg takes a transfer back to Broadcast.
    TransferState.MINED: frozenset(
        {TransferState.CONFIRMED, TransferState.REVERTED, TransferState.BROADCAST}
    ),
}


def change_transfer(
    transfer: Transfer,
    *,
    to: str = "",
    reason: str = "",
    event: str = "updated",
    rows: Callable[[], None] | None = None,
    **fields: Any,
) -> None:
    """Change a transfer's state, reason and `fields`, and emit the webhook `quorate.transfer.<event>`.

    `to` is "" if the state stays. `rows` writes related rows in the same transaction. Raises `StaleRowError`
    if another process changed the transfer first, ValueError if the table forbids the transition, and
    `VaultRestored`.
    """
    current = TransferState(transfer.state)
    state = TransferState(to or current)
    if state != current and state not in TRANSITIONS.get(current, ()):
        raise ValueError(f"a transfer that is {current} cannot become {state}")
    if state in _UNPAID:
        require_not_restored(transfer.vault_id)
    if state != current or fields.get("outcome"):
        fields["held"] = False
    fields |= {
        "state": state.value,
        "state_reason": reason[:_MAX_REASON],
        "version": transfer.version + 1,
        "updated_at": timezone.now(),
    }
    with transaction.atomic(), batched_request_writes():
        if not Transfer.objects.filter(pk=transfer.pk, version=transfer.version).update(**fields):
            raise StaleRowError
        for name, value in fields.items():
            setattr(transfer, name, value)
        detection.count_on_commit()
        if rows is not None:
            rows()
        announce(transfer, list(Attempt.objects.filter(transfer=transfer)), event, ACTOR)


def announce(transfer: Transfer, attempts: list[Attempt], event: str, actor: Actor) -> None:
    """Write the webhook and audit events for a change, and wake the clients that wait for the transfer."""
    payload = serialize_transfer(transfer, attempts)
    # Anybody who has a signed transaction can broadcast it, so events do not carry it to webhook receivers.
    for attempt in payload["attempts"]:
        attempt["signed_transaction"] = None
    outbox.emit(
        organisation_id=str(transfer.organisation_id),
        type=f"quorate.transfer.{event}",
        data={"data_type": "Transfer", **payload},
        resource_version=transfer.version,
    )
    transfer_changed.send(Transfer, transfer=transfer)
    pubsub.notify([wakeup_key(transfer)])
    detail = {
        "state": transfer.state,
        "nonce": transfer.nonce,
        "transaction_hash": transfer.transaction_hash,
        "reason": transfer.state_reason,
    }
    actor.record_audit_event(f"transfer.{event}", f"transfer:{transfer.pk}", detail, transfer.organisation_id)


def wakeup_key(transfer: Transfer) -> str:
    """Return the wake-up key (`foundation.runtime.pubsub`) that is notified when the transfer changes."""
    return f"transfer:{transfer.pk}"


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

"""The transfer state machine: the table of transitions, and the function that performs every change.

These invariants hold on every kind of network:

* A transfer has one conflict key for life, which is a nonce or an anchor coin. The key is inside the bytes
  that the holders approve, and every attempt uses it, so a chain executes at most one of the attempts.
* Once a ceremony has begun, a signature may exist, because a holder can complete it without telling the
  coordinator. From then on, the transfer ends only when a final block has used its conflict key.
* A transfer in a final block is `Confirmed` if that block's transaction makes its payment, whoever broadcast
  it.
* No transfer reaches an unpaid final state while its vault is Restored, because the lost part of the database
  may have paid it.
* A change is a compare-and-swap on the transfer's version, in one transaction with its webhook event and its
  audit event. Two workers that see the same thing therefore report it once.
"""

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from django.db import transaction
from django.dispatch import Signal
from django.utils import timezone

from foundation.events import outbox
from foundation.runtime import pubsub
from quorate.payments.drivers import get_driver
from quorate.payments.models import BaseAttempt, BaseTransfer, TransferState
from quorate.restore import detection
from quorate.restore.state import require_not_restored
from tss.errors import StaleRowError
from tss.requests.writes import batched_request_writes
from vaults.actors import Actor

ACTOR = Actor.system("payments")
# This is sent with the argument `transfers` in the transaction that creates or changes them. A receiver may
# refuse new transfers with ServiceError. The sender is their model.
transfer_changed = Signal()
_MAX_REASON = 500
_KEY_USED_OTHERWISE = frozenset({TransferState.REPLACED, TransferState.CANCELLED})
_UNPAID = _KEY_USED_OTHERWISE | {TransferState.REVERTED}

# docs/api/transfers.md has a diagram of this table. A state without an entry is final. Only a transfer whose
# signing never began becomes final before a confirmed block has used its conflict key.
TRANSITIONS: dict[TransferState, frozenset[TransferState]] = {
    # A holder may have completed and broadcast a signature that the coordinator never received.
    TransferState.AWAITING_APPROVAL: _KEY_USED_OTHERWISE | {TransferState.SIGNED, TransferState.MINED},
    # A provider may have accepted a transaction without saying so.
    TransferState.SIGNED: _KEY_USED_OTHERWISE | {TransferState.BROADCAST, TransferState.MINED},
    TransferState.BROADCAST: _KEY_USED_OTHERWISE | {TransferState.MINED},
    # A reorg takes a transfer back to Broadcast.
    TransferState.MINED: frozenset(
        {TransferState.CONFIRMED, TransferState.REVERTED, TransferState.BROADCAST}
    ),
}


def change_transfer(
    transfer: BaseTransfer,
    *,
    to: str = "",
    reason: str = "",
    event: str = "updated",
    rows: Callable[[], None] | None = None,
    **fields: Any,
) -> None:
    """Change a transfer's state, reason and `fields`, and emit its webhook `event`.

    `to` is "" if the state stays. `rows` writes related rows in the same transaction. Raises `StaleRowError`
    if another process changed the transfer first, ValueError if the table forbids the transition, and
    `VaultRestored`.
    """
    driver, current = get_driver(transfer), TransferState(transfer.state)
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
        if not driver.transfers.filter(pk=transfer.pk, version=transfer.version).update(**fields):
            raise StaleRowError
        for name, value in fields.items():
            setattr(transfer, name, value)
        detection.count_on_commit()
        if rows is not None:
            rows()
        announce({transfer: driver.attempts.filter(transfer=transfer)}, event, ACTOR)


def announce(attempts: Mapping[Any, Iterable[BaseAttempt]], event: str, actor: Actor) -> None:
    """Write the webhook and audit events for transfers of one model, and wake the clients that wait for them.

    `attempts` has all attempts of each changed transfer.
    """
    transfers = list(attempts)
    for transfer in transfers:
        _write_events(transfer, attempts[transfer], event, actor)
    transfer_changed.send(type(transfers[0]), transfers=transfers)
    pubsub.notify([wakeup_key(each) for each in transfers])


def _write_events(transfer: BaseTransfer, attempts: Iterable[BaseAttempt], event: str, actor: Actor) -> None:
    driver, (key_name, key) = get_driver(transfer), transfer.conflict_key
    payload = driver.serialize(transfer, list(attempts))
    # Anybody who has a signed transaction can broadcast it, so events do not carry it to webhook receivers.
    for attempt in payload["attempts"]:
        attempt["signed_transaction"] = None
    outbox.emit(
        organisation_id=str(transfer.organisation_id),
        type=f"quorate.{driver.event_family}.{event}",
        data={"data_type": type(transfer).__name__, **payload},
        resource_version=transfer.version,
    )
    detail = {
        "state": transfer.state,
        key_name: key,
        "transaction_hash": transfer.transaction_hash,
        "reason": transfer.state_reason,
    }
    actor.record_change(f"transfer.{event}", transfer, detail)


def wakeup_key(transfer: BaseTransfer) -> str:
    """Return the wake-up key (`foundation.runtime.pubsub`) that is notified when the transfer changes."""
    return f"transfer:{transfer.pk}"

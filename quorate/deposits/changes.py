"""The changes of deposits in one transaction, which are stored together with their webhook events."""

from uuid import UUID

from django.dispatch import Signal
from django.utils import timezone

from foundation.events import outbox
from quorate.deposits.models import Deposit, DepositState, HoldReason
from quorate.deposits.representation import serialize_deposit
from quorate.deposits.responses import Deposit as DepositPayload
from quorate.payments.restore.detection import count_on_commit
from tss.requests.writes import batched_request_writes

ROWS_PER_WRITE = 500
# This is sent with the argument `ids`, at most `ROWS_PER_WRITE`, in the transaction of their change.
deposits_changed = Signal()


class DepositChanges:
    """Changed deposits. Call `save` and `emit_events` in a transaction that has locked the chain's cursor."""

    def __init__(self) -> None:
        self._unsaved: dict[UUID, Deposit] = {}
        self._events: dict[tuple[UUID, int], tuple[UUID, str, DepositPayload]] = {}

    def add(self, deposit: Deposit) -> None:
        """Include a deposit whose change needs no event."""
        self._unsaved[deposit.pk] = deposit

    def set_state(self, deposit: Deposit, state: DepositState) -> None:
        _, last_event, _ = self._events.get((deposit.pk, deposit.version), (None, "", None))
        # A deposit that is confirmed as soon as it is seen gets only that event.
        if deposit.state and (last_event, state) != ("mined", DepositState.CONFIRMED):
            deposit.version += 1
        deposit.state, deposit.hold_reason, deposit.reread_at = state.value, "", None
        self._announce(deposit, state.lower())

    def hold(self, deposit: Deposit, reason: HoldReason) -> None:
        if deposit.hold_reason != reason:
            deposit.version, deposit.hold_reason = deposit.version + 1, reason.value
            self._announce(deposit, "held")

    def _announce(self, deposit: Deposit, event: str) -> None:
        deposit.updated_at = timezone.now()
        self._events[deposit.pk, deposit.version] = deposit.organisation_id, event, serialize_deposit(deposit)
        self.add(deposit)

    def save(self) -> None:
        Deposit.objects.bulk_create(
            self._unsaved.values(),
            batch_size=ROWS_PER_WRITE,
            update_conflicts=True,
            unique_fields=["id"],
            update_fields=[each.name for each in Deposit._meta.fields if not each.primary_key],
        )
        self._unsaved = {}

    def emit_events(self) -> None:
        if events := list(self._events.values()):
            count_on_commit()
        for start in range(0, len(events), ROWS_PER_WRITE):
            with batched_request_writes():
                for organisation_id, event, payload in events[start : start + ROWS_PER_WRITE]:
                    outbox.emit(
                        organisation_id=str(organisation_id),
                        type=f"quorate.deposit.{event}",
                        data={"data_type": "Deposit", **payload},
                        resource_version=payload["version"],
                    )
        ids = list(dict.fromkeys(deposit_id for deposit_id, _ in self._events))
        for start in range(0, len(ids), ROWS_PER_WRITE):
            deposits_changed.send(Deposit, ids=ids[start : start + ROWS_PER_WRITE])

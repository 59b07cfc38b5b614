"""The changes of deposits in one transaction, which are stored together with their webhook events.

A deposit is `Mined`, and becomes `Confirmed`, `Reorged` or, on an EVM chain, `Voided`. A `Reorged` deposit
can be `Mined` again. These invariants hold on every kind of network:

* A deposit's id is its primary key, and does not depend on the block. A reorg, a rescan or a restore
  therefore finds the same deposit again, and never creates a second one.
* Only a deposit in a final block becomes `Confirmed`.
* `Confirmed` and `Voided` are final. The one exception is a reorg of final Bitcoin blocks that the operator
  accepts.
* Every writer holds the lock on the network's cursor, and commits a change together with its event.
* Each event of a deposit has a higher version than the event before it.
"""

from collections.abc import Callable, Mapping
from typing import Any
from uuid import UUID

from django.dispatch import Signal
from django.utils import timezone

from foundation.events import outbox
from quorate.deposits.models import BaseDeposit, DepositState
from quorate.restore.detection import count_on_commit
from tss.requests.writes import batched_request_writes

ROWS_PER_WRITE = 500
# The model sends this with the argument `ids`, at most `ROWS_PER_WRITE`, in the transaction of their change.
deposits_changed = Signal()


class BaseChanges[D: BaseDeposit]:
    """Changed deposits. Call `save` and `emit_events` in a transaction that has locked the chain's cursor."""

    def __init__(
        self, model: type[D], event_family: str, serialize: Callable[[D], Mapping[str, Any]]
    ) -> None:
        self._model, self._event_family, self._serialize = model, event_family, serialize
        self._unsaved: dict[UUID, D] = {}
        self._events: dict[tuple[UUID, int], tuple[UUID, str, Mapping[str, Any]]] = {}

    def add(self, deposit: D) -> None:
        """Include a deposit whose change needs no event."""
        self._unsaved[deposit.pk] = deposit

    def set_state(self, deposit: D, state: DepositState) -> None:
        _, last_event, _ = self._events.get((deposit.pk, deposit.version), (None, "", None))
        # A deposit that is confirmed as soon as it is seen gets only that event.
        if deposit.state and (last_event, state) != ("mined", DepositState.CONFIRMED):
            deposit.version += 1
        deposit.state = state.value
        self._announce(deposit, state.lower())

    def _announce(self, deposit: D, event: str) -> None:
        deposit.updated_at = timezone.now()
        self._events[deposit.pk, deposit.version] = deposit.organisation_id, event, self._serialize(deposit)
        self.add(deposit)

    def save(self) -> None:
        self._model._default_manager.bulk_create(
            self._unsaved.values(),
            batch_size=ROWS_PER_WRITE,
            update_conflicts=True,
            unique_fields=["id"],
            update_fields=[each.name for each in self._model._meta.fields if not each.primary_key],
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
                        type=f"quorate.{self._event_family}.{event}",
                        data={"data_type": self._model.__name__, **payload},
                        resource_version=payload["version"],
                    )
        ids = list(dict.fromkeys(deposit_id for deposit_id, _ in self._events))
        for start in range(0, len(ids), ROWS_PER_WRITE):
            deposits_changed.send(self._model, ids=ids[start : start + ROWS_PER_WRITE])

"""The change of deposits, outflows and balances that scanned blocks cause, together with its webhooks.

Recording a block again changes nothing. Only another block at the same height undoes a deposit: a deposit
that a second reading of the same block lacks stays, because the provider may have pruned its trace.
"""

from collections.abc import Sequence
from uuid import UUID

from django.db.models import Q
from django.utils import timezone

from foundation.events import outbox
from quorate.deposits.ledger import Ledger
from quorate.deposits.matching import QUERY_SIZE
from quorate.deposits.models import AddressBalance, Deposit, DepositState, Outflow
from quorate.deposits.representation import serialize_deposit
from quorate.deposits.responses import Deposit as DepositPayload
from quorate.payments.provider import Block
from tss.requests.lifecycle import batched_request_writes

# A transaction that is mined again may do something else, and the address book may have been corrected.
_READ_COLUMNS = (
    "sender",
    "amount",
    "asset",
    "decimals",
    "internal",
    "resembles",
    "block_number",
    "block_hash",
    "mined_at",
)
_ROWS_PER_WRITE = 500


class Recorder:
    """The recorder of consecutive blocks. Use it in a transaction that has renewed the chain's lease."""

    def __init__(self, chain_id: int, headers: Sequence[Block], vault_id: UUID | None) -> None:
        self._hashes = {each.number: each.hash for each in headers}
        self._in_blocks = Q(chain_id=chain_id, block_number__range=(headers[0].number, headers[-1].number))
        if vault_id is not None:
            self._in_blocks &= Q(address__vault=vault_id)
        self._ledger = Ledger(chain_id)
        self._changed: dict[UUID, Deposit] = {}
        self._events: list[tuple[UUID, DepositPayload]] = []

    def record(self, deposits: Sequence[Deposit], outflows: Sequence[Outflow], *, is_final: bool) -> None:
        self._record_deposits(deposits, DepositState.CONFIRMED if is_final else DepositState.MINED)
        self._record_outflows(outflows)
        Deposit.objects.bulk_create(
            self._changed.values(),
            batch_size=_ROWS_PER_WRITE,
            update_conflicts=True,
            unique_fields=["id"],
            update_fields=[*_READ_COLUMNS, "state", "version", "updated_at"],
        )
        self._ledger.save()
        compared = AddressBalance.objects.filter(self._in_blocks)
        compared.exclude(block_hash__in=self._hashes.values()).update(is_due=True, block_number=None)
        self._emit_events()

    def _record_deposits(self, found: Sequence[Deposit], state: DepositState) -> None:
        rows, ids = Deposit.objects.prefetch_related("address"), [each.pk for each in found]
        mined = list(rows.filter(self._in_blocks, state=DepositState.MINED))
        stored: dict[UUID, Deposit] = {}
        for start in range(0, len(ids), QUERY_SIZE):
            stored |= rows.in_bulk(ids[start : start + QUERY_SIZE])
        for deposit in mined:
            stored[deposit.pk] = deposit
            if deposit.block_hash != self._hashes[deposit.block_number]:
                self._change(deposit, DepositState.REORGED)
        for new in found:
            deposit = stored.get(new.pk, new)
            if deposit.state == DepositState.MINED and _essentials(deposit) != _essentials(new):
                self._change(deposit, DepositState.REORGED)
            if deposit.state not in (DepositState.CONFIRMED, state):
                for name in _READ_COLUMNS:
                    setattr(deposit, name, getattr(new, name))
                self._change(deposit, state)
        for deposit in mined:
            if deposit.state == DepositState.MINED and state == DepositState.CONFIRMED:
                self._change(deposit, state)

    def _change(self, deposit: Deposit, state: DepositState) -> None:
        if state == DepositState.REORGED:
            self._ledger.add(deposit, -deposit.amount)
        elif deposit.state != DepositState.MINED:
            self._ledger.add(deposit, deposit.amount)
        deposit.version += bool(deposit.state)
        deposit.state, deposit.updated_at = state.value, timezone.now()
        self._changed[deposit.pk] = deposit
        self._events.append((deposit.organisation_id, serialize_deposit(deposit)))

    def _record_outflows(self, found: Sequence[Outflow]) -> None:
        new = {(each.block_hash, each.address_id, each.token): each for each in found}
        for old in Outflow.objects.filter(self._in_blocks).prefetch_related("address"):
            key = old.block_hash, old.address_id, old.token
            is_orphaned = old.block_hash != self._hashes[old.block_number]
            if is_orphaned or (key in new and new[key].amount > old.amount):
                self._ledger.add(old, old.amount)
                old.delete()
            else:
                new.pop(key, None)
        for outflow in Outflow.objects.bulk_create(new.values(), batch_size=_ROWS_PER_WRITE):
            self._ledger.add(outflow, -outflow.amount)

    def _emit_events(self) -> None:
        for start in range(0, len(self._events), _ROWS_PER_WRITE):
            with batched_request_writes():
                for organisation_id, payload in self._events[start : start + _ROWS_PER_WRITE]:
                    outbox.emit(
                        organisation_id=str(organisation_id),
                        type=f"quorate.deposit.{payload['state'].lower()}",
                        data={"data_type": "Deposit", **payload},
                        resource_version=payload["version"],
                    )


def _essentials(deposit: Deposit) -> tuple[str, str, int]:
    return deposit.block_hash, deposit.sender, deposit.amount

"""The blocks that must be read again: those without a trace, and those that a final deposit waits for."""

from collections.abc import Iterator, Sequence
from datetime import timedelta
from typing import NamedTuple
from uuid import UUID

from django.db.models import F

from foundation.runtime import db_clock
from quorate.deposits.models import BalanceReading, ChainCursor, Deposit, Outflow, TraceGap
from quorate.evm.scanning.reading.blocks import BlockContents
from quorate.evm.transfers.queue import COIN

# The delay doubles from one second to about four and a half hours.
_FIRST_DELAY, _MAX_DOUBLINGS = timedelta(seconds=1), 14
_REREADS_PER_PASS = 8
# This many attempts do not wait for the selective reading's pause, because the state may soon be gone.
_URGENT_ATTEMPTS = 3


class Retry(NamedTuple):
    """Consecutive blocks to read again, for one vault or for all."""

    first: int
    last: int
    vault_id: UUID | None
    needs_traces: bool = True
    # A failed trace then becomes a gap.
    is_first_trace: bool = False
    # The receipts are then read singly if the provider cannot list them.
    needs_all_receipts: bool = False


def retry_delay(attempts: int) -> timedelta:
    return _FIRST_DELAY * (1 << min(attempts, _MAX_DOUBLINGS))


def take_due_retries(cursor: ChainCursor, step: int) -> Iterator[Retry]:
    """Yield the retries of one pass. Each is postponed first, so that a failing one cannot block the rest."""
    now = db_clock.now_for_write()
    gaps = TraceGap.objects.filter(chain_id=cursor.chain_id, retry_at__lte=now, last__lte=cursor.tip[0])
    # The newest blocks come first, because providers prune the state of older ones.
    if gap := gaps.order_by("attempts", "-last").first():
        attempts = gap.attempts + 1
        TraceGap.objects.filter(pk=gap.pk).update(attempts=attempts, retry_at=now + retry_delay(attempts))
        # After a failure, single blocks are tried in turn, because one block may never get a trace.
        last = gap.last - gap.attempts % (gap.last - gap.first + 1)
        yield Retry(last if gap.attempts else max(gap.first, last + 1 - step), last, gap.vault_id)
    due = Deposit.objects.filter(chain_id=cursor.chain_id, reread_at__lte=now)
    for _ in range(_REREADS_PER_PASS):
        if (deposit := due.filter(block_number__lte=cursor.tip[0]).order_by("reread_at").first()) is None:
            break
        due.filter(block_number=deposit.block_number, vault=deposit.vault_id).update(
            rereads=F("rereads") + 1, reread_at=now + retry_delay(deposit.rereads + 1)
        )
        yield Retry(deposit.block_number, deposit.block_number, deposit.vault_id)
    unproven = Outflow.objects.filter(chain_id=cursor.chain_id, prove_at__lte=now).order_by("prove_at")
    for number in sorted(set(unproven.values_list("block_number", flat=True)[:_REREADS_PER_PASS])):
        # If this fails, the next judgement of the waiting deposit asks for the proof again.
        unproven.filter(block_number=number).update(prove_at=None)
        yield Retry(number, number, None, needs_traces=False, needs_all_receipts=True)


def has_urgent_retries(chain_id: int) -> bool:
    """Return whether a trace or a difference of the coin is still in its first attempts."""
    gaps = TraceGap.objects.filter(chain_id=chain_id, attempts__lt=_URGENT_ATTEMPTS)
    searched = BalanceReading.objects.filter(chain_id=chain_id, token=COIN, search_at__isnull=False)
    return gaps.exists() or searched.filter(searches__lt=_URGENT_ATTEMPTS).exists()


def add_gap(chain_id: int, blocks: range) -> None:
    """Have these blocks traced for all vaults. Call it in a transaction that has locked the cursor."""
    first, last = blocks[0], blocks[-1]
    for gap in TraceGap.objects.filter(
        chain_id=chain_id, vault=None, last__gte=first - 1, first__lte=last + 1
    ):
        first, last = min(first, gap.first), max(last, gap.last)
        gap.delete()
    TraceGap.objects.create(chain_id=chain_id, first=first, last=last, retry_at=db_clock.now_for_write())


def record_gaps(chain_id: int, blocks: Sequence[BlockContents], vault_id: UUID | None, seen: int) -> None:
    """Remove the traced blocks from the gaps, and add the blocks after `seen` whose trace has failed."""
    first, last, now = blocks[0].header.number, blocks[-1].header.number, db_clock.now_for_write()
    gaps = TraceGap.objects.filter(chain_id=chain_id, vault=vault_id)
    failed = {each.header.number for each in blocks if each.has_trace_error and each.header.number > seen}
    if not failed and not gaps.filter(last__gte=first - 1, first__lte=last).exists():
        return
    for block in blocks:
        number = block.header.number
        gap = gaps.filter(last__gte=number, first__lte=number).first()
        before = gaps.filter(last=number - 1)
        if not block.untraced:
            if gap is not None:
                gap.delete()
                for start, end in ((gap.first, number - 1), (number + 1, gap.last)):
                    if start <= end:
                        gap.pk, gap.first, gap.last = None, start, end
                        gap.save()
            if number == first and (gap is not None or number > seen):
                # The provider may give traces again, and the blocks before this step were not tried with it.
                before.update(attempts=0, retry_at=now)
        elif number in failed and gap is None and not before.update(last=number):
            TraceGap.objects.create(
                chain_id=chain_id, vault_id=vault_id, first=number, last=number, retry_at=now + retry_delay(0)
            )

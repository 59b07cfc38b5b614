"""The scans of a chain: of new blocks, of blocks that have become final, a vault's rescan, and retries.

Each step reads a few consecutive blocks, and records them in the transaction that moves its cursor.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import datetime, timedelta
from itertools import pairwise
from uuid import UUID

from foundation.runtime import db_clock
from quorate.deposits import evidence, retries
from quorate.deposits.confirmation import hold_unreadable
from quorate.deposits.leased_chain import LeasedChain
from quorate.deposits.matching import Matcher
from quorate.deposits.models import TraceGap, VaultScan
from quorate.deposits.poisoning import mark_lookalikes
from quorate.deposits.reading.blocks import BlockContents, read_transactions
from quorate.deposits.reading.logs import LogReader
from quorate.deposits.reading.networks import get_rules
from quorate.deposits.reading.traces import add_internal_calls
from quorate.deposits.recording import Recorder
from quorate.payments.errors import ProviderUnavailable
from quorate.payments.models import AddressCounter
from quorate.payments.provider import Block
from quorate.payments.tracking.finality import read_finality

STEP_BLOCKS = 32
# The first scan begins this much earlier than it must, because the chain's clock may differ.
_START_MARGIN = timedelta(minutes=10)
_MAX_RECENT = 64
_RESCAN_RETRY = timedelta(seconds=10)


class Scanner:
    """The scans of one pass. Each returns whether blocks are left, and raises `ProviderUnavailable`."""

    def __init__(self, chain: LeasedChain, head: Block) -> None:
        self._chain, self._head = chain, head
        self._cursor, self._provider = chain.cursor, chain.provider
        if self._cursor.final_number is None:
            chain.update_cursor(final_number=self._last_block_before(self._cursor.starts_at - _START_MARGIN))

    def scan_final_blocks(self) -> bool:
        """Read the next final blocks again, and confirm or hold their deposits."""
        cursor, final = self._cursor, read_finality(self._provider, self._head)
        first, last = (cursor.final_number or 0) + 1, min(final.number, self._head.number)
        if final.time and first <= last:
            last = self._last_block_before(final.time, first - 1, min(last, first + STEP_BLOCKS))
        if first > last:
            return False
        blocks = self._read(first, last)
        end = blocks[-1].header
        self._check_canonical(end, final.hash if end.number == final.number else "")
        if cursor.final_hash not in ("", blocks[0].header.parent_hash):
            raise self._outage(
                f"its chain does not continue the final block {first - 1}; if the chain has changed, the"
                " operator must run move_deposit_cursor"
            )
        if any(each.has_trace_error for each in blocks):
            # The first reading has the traces, unless it was of another fork.
            self._leave_replaced_blocks()
        with self._recording(blocks, is_final=True, seen=cursor.tip[0]):
            recent = [each for each in cursor.recent if each[0] > end.number]
            self._chain.update_cursor(final_number=end.number, final_hash=end.hash, recent=recent)
        return end.number < last

    def scan_new_blocks(self) -> bool:
        """Record the deposits of the next blocks as mined, and undo those of the blocks that they replace."""
        cursor = self._cursor
        if self._head.number < cursor.tip[0]:
            # A provider that lags is no sign of a reorg.
            raise self._outage(
                f"it is at block {self._head.number}, behind the scanned block {cursor.tip[0]}"
            )
        self._leave_replaced_blocks()
        number, block_hash = cursor.tip
        if number == self._head.number:
            return False
        blocks = self._read(number + 1, self._head.number)
        if block_hash not in ("", blocks[0].header.parent_hash):
            raise self._disagreement(number)
        end = blocks[-1].header
        with self._recording(blocks, is_final=False):
            self._chain.update_cursor(recent=[*cursor.recent, [end.number, end.hash]][-_MAX_RECENT:])
        return end.number < self._head.number

    def rescan(self) -> bool:
        """Continue the rescan that has waited longest. Its errors are the vault's, not the chain's."""
        now = db_clock.now_for_write()
        due = VaultScan.objects.filter(chain_id=self._chain.chain_id, rescan_at__lte=now)
        # Addresses that were skipped since this pass began are watched only in the next pass.
        due = due.exclude(vault__in=AddressCounter.objects.filter(unwatched__isnull=False).values("vault"))
        # Until the cursor has a hash, the blocks before it are not known to be final.
        scan = due.order_by("rescan_at").first() if self._cursor.final_hash else None
        if scan is None:
            return False
        # A request for another rescan in the meantime changes these columns, and wins.
        row = VaultScan.objects.filter(pk=scan.pk, rescan_next=scan.rescan_next, rescan_at=scan.rescan_at)
        last = min(scan.rescan_last, self._cursor.final_number or 0)
        if scan.rescan_next > last:
            row.update(rescan_at=None)
            return True
        try:
            blocks = self._read(scan.rescan_next, last)
            end = blocks[-1].header
            self._check_canonical(end)
            with self._recording(blocks, is_final=True, vault_id=scan.vault_id):
                row.update(
                    rescan_next=end.number + 1, rescan_at=now if end.number < last else None, rescan_error=""
                )
        except ProviderUnavailable as error:
            row.update(rescan_at=now + _RESCAN_RETRY, rescan_error=error.message)
            return False
        return True

    def retry(self) -> None:
        """Read again some blocks that lack a trace, or whose final deposits are not confirmed."""
        if not get_rules(self._chain.chain_id).needs_traces:
            TraceGap.objects.filter(chain_id=self._chain.chain_id).delete()
        if not self._cursor.final_hash:
            return
        final = self._cursor.final_number or 0
        for first, last, vault_id in retries.take_due_retries(self._cursor, STEP_BLOCKS):
            is_final = last <= final
            try:
                blocks = self._read(first if is_final else max(first, final + 1), last)
                self._check_canonical(blocks[-1].header)
                with self._recording(blocks, is_final=is_final, vault_id=vault_id, seen=last):
                    pass
            except ProviderUnavailable:
                with self._chain.writing():
                    hold_unreadable(self._chain.chain_id, last)

    def _leave_replaced_blocks(self) -> None:
        while self._cursor.recent and not self._is_canonical(*self._cursor.tip):
            self._chain.update_cursor(recent=self._cursor.recent[:-1])

    def _read(self, first: int, last: int) -> list[BlockContents]:
        """Return at least the first of these blocks, and as many more of one step as the provider gives."""
        blocks: list[BlockContents] = []
        try:
            blocks.extend(self._chain.map(self._read_block, range(first, last + 1)[:STEP_BLOCKS]))
        except ProviderUnavailable:
            if not blocks:
                raise
        for parent, child in pairwise(each.header for each in blocks):
            if child.parent_hash != parent.hash:
                raise self._disagreement(parent.number)
        return blocks

    def _read_block(self, number: int) -> BlockContents:
        block = read_transactions(self._provider, number)
        LogReader(self._provider, block).add_events()
        add_internal_calls(self._provider, block)
        return block

    @contextmanager
    def _recording(
        self, blocks: Sequence[BlockContents], *, is_final: bool, vault_id: UUID | None = None, seen: int = -1
    ) -> Iterator[None]:
        """Record the blocks, and let the caller move its cursor in the same transaction.

        The blocks up to `seen` were read before, so their missing traces are known already.
        """
        matcher = Matcher(self._chain.chain_id, blocks, vault_id)
        if missing := matcher.list_missing_receipts():
            list(
                self._chain.map(lambda each: LogReader(self._provider, each[0]).add_receipt(each[1]), missing)
            )
        deposits = list(matcher.list_deposits())
        mark_lookalikes(deposits)
        readings = evidence.read_balances_around(self._chain, [each.header for each in blocks], deposits)
        if is_final:
            evidence.check_decimals(self._chain, deposits)
        with self._chain.writing():
            Recorder(matcher, is_final=is_final).record(deposits, readings)
            retries.record_gaps(self._chain.chain_id, blocks, vault_id, seen)
            yield

    def _is_canonical(self, number: int, block_hash: str) -> bool:
        return block_hash == self._head.parent_hash or self._header(number).hash == block_hash

    def _check_canonical(self, block: Block, known_hash: str = "") -> None:
        """Require a later block to name this one. A node that has stopped may end in an orphaned block."""
        if block.number == self._head.number:
            known_hash = known_hash or self._head.hash
        if block.hash != (known_hash or self._header(block.number + 1).parent_hash):
            raise self._disagreement(block.number)

    def _last_block_before(self, time: datetime, low: int = 0, high: int | None = None) -> int:
        """Return the last block from `low` to `high` that is not newer than `time`, or else `low`."""
        high, step = self._head.number if high is None else high, 1
        while low < high:
            # The search widens from the newest block, because providers prune old ones.
            middle = max(high + 1 - step, (low + high + 1) // 2)
            low, high = (middle, high) if self._header(middle).time <= time else (low, middle - 1)
            step *= 4
        return low

    def _header(self, number: int) -> Block:
        self._chain.keep_lease()
        block = self._head if number == self._head.number else self._provider.block(number)
        if block is None:
            raise self._outage(f"it does not have block {number}")
        return block

    def _disagreement(self, number: int) -> ProviderUnavailable:
        return self._outage(f"its answers disagree about block {number}")

    def _outage(self, problem: str) -> ProviderUnavailable:
        return ProviderUnavailable(self._chain.chain_id, problem)

"""The scans of a chain: of new blocks, of blocks that have become final, a vault's rescan, and retries.

Each step reads a few consecutive blocks, and records them in the transaction that moves its cursor. The full
reading takes all their receipts and traces, and the selective reading those that `selection.py` chooses.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from datetime import datetime, timedelta
from functools import cached_property, partial
from itertools import pairwise
from uuid import UUID

from foundation.runtime import db_clock
from quorate.deposits.models import TraceGap, VaultScan
from quorate.evm.provider import Block
from quorate.evm.scanning import differences, evidence, rescans, retries
from quorate.evm.scanning.confirmation import hold_unreadable
from quorate.evm.scanning.corrections import correct_balances
from quorate.evm.scanning.delegations import may_change_delegation
from quorate.evm.scanning.leased_chain import LeasedChain
from quorate.evm.scanning.matching import Matcher
from quorate.evm.scanning.poisoning import mark_lookalikes
from quorate.evm.scanning.reading.blocks import BlockContents, read_transactions
from quorate.evm.scanning.reading.logs import LogReader
from quorate.evm.scanning.reading.networks import get_rules
from quorate.evm.scanning.reading.traces import add_internal_calls
from quorate.evm.scanning.recording import Recorder
from quorate.evm.scanning.selection import Selection, list_tokens
from quorate.evm.transfers.tracking.finality import Finality, read_finality
from quorate.payments.errors import ProviderUnavailable
from quorate.payments.models import AddressCounter

STEP_BLOCKS = 32
# The selective reading passes this many final blocks in one step, if it has read them before.
_KNOWN_STEP_BLOCKS = 128
# The first scan begins this much earlier than it must, because the chain's clock may differ.
_START_MARGIN = timedelta(minutes=10)
_MAX_RECENT = 64
_RESCAN_RETRY = timedelta(seconds=10)


class Scanner:
    """The scans of one pass. Each returns whether blocks are left, and raises `ProviderUnavailable`."""

    def __init__(self, chain: LeasedChain, head: Block) -> None:
        self._chain, self._head = chain, head
        self._cursor, self._provider = chain.cursor, chain.provider
        # This may need a request, which must not be made later in a transaction.
        self._is_selective = chain.is_selective
        self._canonical = {head.parent_hash}
        if self._cursor.final_number is None:
            chain.update_cursor(final_number=self._last_block_before(self._cursor.starts_at - _START_MARGIN))

    def scan_final_blocks(self) -> bool:
        """Read the next final blocks again, and confirm or hold their deposits."""
        cursor, final = self._cursor, read_finality(self._provider, self._head)
        first, last = (cursor.final_number or 0) + 1, min(final.number, self._head.number)
        if final.time and first <= last:
            last = self._last_block_before(final.time, first - 1, min(last, first + _KNOWN_STEP_BLOCKS))
        if first > last:
            return False
        if self._is_selective:
            self._leave_replaced_blocks()
            if cursor.recent:
                known = range(first, min(last, cursor.tip[0]) + 1)
                return self._finalise_known_blocks(known[:_KNOWN_STEP_BLOCKS], final) < last
        blocks = self._read_next(first, last)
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
            self._move_final(end.number, end.hash)
        return end.number < last

    def _finalise_known_blocks(self, numbers: range, final: Finality) -> int:
        """Read again only the blocks that concern a watched address, and return the new final number.

        The scanned tip is canonical, and all blocks before it were linked to it by their hashes.
        """
        selection = Selection(self._chain, self._tokens, numbers)
        for first, last in selection.list_runs(STEP_BLOCKS):
            blocks = self._read(first, last, partial(read_transactions, self._provider))
            blocks = selection.add_details(blocks)
            end = blocks[-1].header
            self._check_canonical(end, final.hash if end.number == final.number else "")
            with self._recording(blocks, is_final=True, seen=last):
                self._move_final(end.number, end.hash)
            if end.number < last or end.number == numbers[-1]:
                return end.number
        last = numbers[-1]
        self._move_final(last, (final.hash if last == final.number else "") or self._find_hash(last))
        return last

    def _move_final(self, number: int, block_hash: str) -> None:
        recent = [each for each in self._cursor.recent if each[0] > number]
        self._chain.update_cursor(final_number=number, final_hash=block_hash, recent=recent)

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
        blocks = self._read_next(number + 1, self._head.number)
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
        final = self._cursor.final_number or 0
        is_final = scan.rescan_next <= final
        # Only the full reading returns to every block when it is final.
        last = min(scan.rescan_last, self._cursor.tip[0] if self._is_selective else final)
        finish = partial(rescans.find_coverage, scan, lambda number: self._header(number).time)
        try:
            if scan.rescan_next > last:
                row.update(rescan_at=None, **finish())
                return True
            blocks = self._read(scan.rescan_next, min(last, final) if is_final else last, self._read_block)
            end = blocks[-1].header
            self._check_canonical(end)
            changes = {"rescan_at": now} if end.number < last else {"rescan_at": None, **finish()}
            with self._recording(blocks, is_final=is_final, vault_id=scan.vault_id):
                row.update(rescan_next=end.number + 1, rescan_error="", **changes)
        except ProviderUnavailable as error:
            row.update(rescan_at=now + _RESCAN_RETRY, rescan_error=error.message)
            return False
        return True

    def retry(self) -> None:
        """Read again some blocks that lack a trace, or whose final deposits are not confirmed."""
        if not get_rules(self._chain.chain_id).needs_traces:
            TraceGap.objects.filter(chain_id=self._chain.chain_id).delete()
        for retry in retries.take_due_retries(self._cursor, STEP_BLOCKS):
            try:
                self.reread(retry)
            except ProviderUnavailable:
                with self._chain.writing():
                    hold_unreadable(self._chain.chain_id, retry.last)

    def reread(self, retry: retries.Retry) -> None:
        """Read scanned blocks again with all their receipts, and record what has changed."""
        final = self._cursor.final_number or 0
        is_final = retry.last <= final
        if is_final and not self._cursor.final_hash:
            return
        first = retry.first if is_final else max(retry.first, final + 1)
        blocks = self._read(first, retry.last, partial(self._read_block, needs_traces=retry.needs_traces))
        for block in blocks if retry.needs_all_receipts else ():
            missing = block.fields.keys() - block.receipts.keys()
            list(self._chain.map(LogReader(self._provider, block).add_receipt, missing))
        self._check_canonical(blocks[-1].header)
        seen = -1 if retry.is_first_trace else retry.last
        with self._recording(blocks, is_final=is_final, vault_id=retry.vault_id, seen=seen):
            pass

    def _leave_replaced_blocks(self) -> None:
        while self._cursor.recent and not self._is_canonical(*self._cursor.tip):
            self._chain.update_cursor(recent=self._cursor.recent[:-1])

    @cached_property
    def _tokens(self) -> set[str]:
        return list_tokens(self._chain)

    def _read_next(self, first: int, last: int) -> list[BlockContents]:
        """Read the next blocks of a scan for all vaults, in the chain's way of reading."""
        if not self._is_selective:
            return self._read(first, last, self._read_block)
        blocks = self._read(first, last, partial(read_transactions, self._provider))
        blocks = Selection(self._chain, self._tokens, range(first, first + len(blocks))).add_details(blocks)
        self._chain.note_uncompared(first)
        # A delegation may have ended again before the balances are compared.
        if may_change_delegation(self._chain, blocks):
            self._chain.note_delegation()
        return blocks

    def _read(self, first: int, last: int, read_block: Callable[[int], BlockContents]) -> list[BlockContents]:
        """Return at least the first of these blocks, and as many more of one step as the provider gives."""
        blocks = self._chain.map_prefix(read_block, range(first, last + 1)[:STEP_BLOCKS])
        for parent, child in pairwise(each.header for each in blocks):
            if child.parent_hash != parent.hash:
                raise self._disagreement(parent.number)
        return blocks

    def _read_block(self, number: int, *, needs_traces: bool = True) -> BlockContents:
        block = read_transactions(self._provider, number)
        LogReader(self._provider, block).add_events()
        if needs_traces:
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
        headers = [each.header for each in blocks]
        readings = evidence.read_balances_around(self._chain, headers, deposits)
        if is_final and deposits:
            evidence.check_decimals(self._chain, deposits)
            correct_balances(self._chain, matcher.select_rows())
        with self._chain.writing():
            differences.keep_orphaned_searches(self._chain, evidence.map_block_hashes(headers))
            differences.set_search_starts(self._chain, readings)
            Recorder(matcher, is_final=is_final).record(deposits, readings)
            retries.record_gaps(self._chain.chain_id, blocks, vault_id, seen)
            yield

    def _is_canonical(self, number: int, block_hash: str) -> bool:
        if block_hash not in self._canonical:
            self._canonical.add(self._header(number).hash)
        return block_hash in self._canonical

    def _check_canonical(self, block: Block, known_hash: str = "") -> None:
        if block.hash != (known_hash or self._find_hash(block.number)):
            raise self._disagreement(block.number)

    def _find_hash(self, number: int) -> str:
        """Return the hash that the next block names. A node that has stopped may end in an orphaned block."""
        found = self._head.hash if number == self._head.number else self._header(number + 1).parent_hash
        if not found:
            raise self._disagreement(number)
        return found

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
        block = self._head if number == self._head.number else self._provider.block(number)
        if block is None:
            raise self._outage(f"it does not have block {number}")
        return block

    def _disagreement(self, number: int) -> ProviderUnavailable:
        return self._outage(f"its answers disagree about block {number}")

    def _outage(self, problem: str) -> ProviderUnavailable:
        return ProviderUnavailable(self._chain.chain_id, problem)

"""The search for the blocks behind a difference (`differences.py`), which the scanner then reads again.

It halves the range by the balances in between. Where the provider no longer has that state, it takes the
address's logs of a token, and leaves all blocks to be traced for the coin.

A search makes about 64 requests for logs at most, so it may not cover a long downtime.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import cache
from itertools import islice

from django.db.models import Count, Q, QuerySet

from foundation.runtime import db_clock
from quorate.deposits.models import BalanceReading, Deposit, DepositState
from quorate.evm.scanning import differences, retries
from quorate.evm.scanning.leased_chain import LeasedChain
from quorate.evm.scanning.reading.balances import read_pinned_balance
from quorate.evm.scanning.reading.log_ranges import search_transfers
from quorate.evm.scanning.reading.networks import get_rules
from quorate.evm.transfers.queue import COIN
from quorate.payments.errors import ProviderUnavailable

# The searches for one difference take about eight hours. A validator's reward, for example, is never found.
MAX_SEARCHES = 9
# These limit one pass, so that new blocks do not wait.
_SEARCHES_PER_PASS, _MAX_BLOCKS = 8, 16
# A token with this many fruitless searches probably rebases in every block, so only its logs are searched.
_REBASING_DIFFERENCES = differences.KEPT_DIFFERENCES

_Reread = Callable[[retries.Retry], None]


def search_differences(chain: LeasedChain, reread: _Reread) -> None:
    """Run some of the searches that are due, so that the many differences of one asset delay no other."""
    due = BalanceReading.objects.filter(chain_id=chain.chain_id, search_at__lte=db_clock.now_for_write())
    due = due.filter(block_number__lte=chain.cursor.tip[0])
    counts = dict(due.values_list("token").annotate(Count("pk")))
    # One block may be behind the differences of many addresses.
    reread_once = cache(reread)
    # The coin comes first and has its own limits, because its traces soon expire.
    for assets in (counts.keys() & {COIN}, counts.keys() - {COIN}):
        blocks = 0
        for reading in islice(
            _take_readings(due, sorted(assets, key=counts.__getitem__)), _SEARCHES_PER_PASS
        ):
            with suppress(ProviderUnavailable):
                blocks += _Search(chain, reading).run(reread_once)
            if blocks >= _MAX_BLOCKS:
                break


def _take_readings(due: QuerySet[BalanceReading], tokens: list[str]) -> Iterator[BalanceReading]:
    """Yield the due readings of one token after another. A search may have settled the next readings."""
    for token in tokens:
        own = due.filter(token=token).select_related("address").order_by("searches", "-block_number")
        while reading := own.first():
            yield reading


class _Search:
    """One attempt to attribute the difference of one reading."""

    def __init__(self, chain: LeasedChain, reading: BalanceReading) -> None:
        self._chain, self._reading = chain, reading
        self._row = BalanceReading.objects.filter(pk=reading.pk)
        self._opening = differences.find_opening(reading)
        self._recorded = differences.sum_by_block(self._opening, reading)
        first = max(self._opening.block_number + 1, reading.search_from or 0)
        self._blocks = range(first, reading.block_number + 1)

    def run(self, reread: _Reread) -> int:
        """Return the number of blocks that were read. Raises `ProviderUnavailable`."""
        reading, is_rebasing = self._reading, self._is_rebasing()
        searches = max(reading.searches + 1, MAX_SEARCHES - 1 if is_rebasing else 0)
        # The search is postponed first, so that a failing one cannot block the rest.
        self._row.update(
            searches=searches, search_at=db_clock.now_for_write() + differences.search_delay(searches)
        )
        found, unknown = ([], [self._blocks]) if is_rebasing else self._chain.run(self._bisect)
        if unknown:
            found = sorted({*found, *(reading.suspects or ()), *self._guess(unknown)})
        is_first_trace = reading.token == COIN and self._chain.is_selective and reading.suspects is None
        with self._chain.writing():
            self._row.update(suspects=found)
            for blocks in unknown if is_first_trace else ():
                retries.add_gap(self._chain.chain_id, blocks)
        # Each search continues where the last one had to stop.
        start = reading.searches * _MAX_BLOCKS % max(1, len(found))
        chosen = (found[start:] + found[:start])[:_MAX_BLOCKS]
        for number in chosen:
            reread(retries.Retry(number, number, None, reading.token == COIN, is_first_trace))
        within = differences.select_between(self._opening, reading)
        is_awaited = Deposit.objects.filter(within, state=DepositState.MINED).exists()
        # Without any candidate, the difference is older than these blocks, and needs a rescan.
        if (searches >= MAX_SEARCHES or not (found or unknown)) and not is_awaited:
            self._row.update(search_at=None)
        return len(chosen)

    def _is_rebasing(self) -> bool:
        token = self._reading.token
        # A token with many holders never gets to its second searches, so a first one with a block counts too.
        is_fruitless = Q(searches__gt=1) | Q(suspects__0__isnull=False)
        rows = BalanceReading.objects.filter(is_fruitless, chain_id=self._chain.chain_id, token=token)
        return token != COIN and rows.exclude(difference=0)[_REBASING_DIFFERENCES - 1 :].exists()

    def _bisect(self) -> tuple[list[int], list[range]]:
        """Return the blocks that change the balance otherwise than recorded, and the ranges that may."""
        read_rest = cache(self._read_rest)
        found, unknown, left = list[int](), [], [self._blocks]
        while left:
            blocks = left.pop()
            before, after = read_rest(blocks[0] - 1), read_rest(blocks[-1])
            if before is not None and before == after:
                continue
            if after is None or len(found) == _MAX_BLOCKS or (before is None and len(blocks) == 1):
                unknown.append(blocks)
            elif len(blocks) == 1:
                found.append(blocks[0])
            else:
                left += blocks[len(blocks) // 2 :], blocks[: len(blocks) // 2]
        return found, unknown

    def _read_rest(self, number: int) -> int | None:
        """Return the balance after a block less the recorded changes, or None if the state is gone."""
        reading = self._reading
        balance = {each.block_number: each.balance for each in (self._opening, reading)}.get(number)
        if balance is None:
            balance = read_pinned_balance(
                self._chain.provider, reading.address.address, reading.token, number
            )
        recorded = sum(amount for block, amount in self._recorded.items() if block <= number)
        return None if balance is None else int(balance - recorded)

    def _guess(self, unknown: list[range]) -> set[int]:
        """Return the blocks of these ranges that have a record or a log of the address."""
        provider, address = self._chain.provider, self._reading.address.address
        numbers, span = set(self._recorded), range(unknown[0].start, unknown[-1].stop)
        if contract := self._reading.token.lower() or get_rules(provider.chain_id).coin_contract:
            parties = (None, address) if self._reading.difference > 0 else (address,)
            attempt = self._reading.searches
            logs = self._chain.run(lambda: search_transfers(provider, contract, span, parties, attempt))
            numbers.update(each.block_number for each in logs if each.event.amount)
        return {number for number in numbers if any(number in blocks for blocks in unknown)}

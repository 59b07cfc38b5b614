"""A chain that this worker has leased: its parallel requests, and the writes that need the lease."""

import logging
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import timedelta
from functools import cache, cached_property
from typing import Any

from django.db import transaction

from foundation.app_settings import app_settings
from foundation.runtime import db_clock
from foundation.runtime.leases import Lease
from foundation.runtime.thread_pool import release_connection
from quorate.deposits.models import ChainCursor
from quorate.evm.provider import RpcProvider
from quorate.evm.scanning.reading.balances import find_batch_size
from quorate.evm.scanning.reading.traces import may_trace
from quorate.evm.transfers.queue import COIN
from quorate.networks.providers.pacing import Pacer
from quorate.payments.errors import ProviderUnavailable

logger = logging.getLogger("quorate.deposits")


# Fewer requests are sent at once after a failure, because the provider may be overloaded.
_MAX_REQUESTS = 8
# A request for a balance that fails after this long has timed out repeatedly.
_SLOW_FAILURE_S = 10.0
# After this time, a selective pass checks again whether any watched address has code.
_DELEGATION_VALID = timedelta(minutes=10)


class LeasedChain:
    """The cursor and the provider of one chain, for one pass. Its methods raise `LeaseLost`."""

    def __init__(self, lease: Lease[ChainCursor]) -> None:
        self._lease = lease
        self.cursor, self.chain_id = lease.row, lease.row.chain_id
        self.pacer = _get_pacer(self.chain_id, app_settings.DEPOSIT_SCAN_RATES.get(self.chain_id, 0))
        self.provider = RpcProvider(self.chain_id, "deposits", self.pacer)
        # A batch of balances has shown that a watched address has code.
        self.saw_code = False

    @cached_property
    def batch_size(self) -> int:
        """Return how many balances of the coin one request can read. Raises `ProviderUnavailable`."""
        return self.run(lambda: find_batch_size(self.provider))

    @cached_property
    def is_selective(self) -> bool:
        """Return whether this pass uses the selective reading. Raises `ProviderUnavailable`."""
        mode = app_settings.DEPOSIT_SCAN_MODES.get(self.chain_id)
        is_chosen = self.cursor.is_selective if mode is None else mode == "selective"
        if self.has_delegation():
            return False
        # Reading each balance singly in every pass would cost more than the traces that it replaces.
        return is_chosen and self.batch_size > 0

    def has_delegation(self) -> bool:
        return self.cursor.full_until is not None and self.cursor.full_until > db_clock.now()

    def note_delegation(self) -> None:
        """Use the full reading for a while, because only traces show coins that an address passes on."""
        if not self.has_delegation() and may_trace(self.provider):
            logger.warning("chain %d is read in full, because a watched address delegates", self.chain_id)
            self.update_cursor(full_until=db_clock.now() + _DELEGATION_VALID)

    def note_uncompared(self, first: int) -> None:
        """Require a comparison of the coin's balances that covers the blocks from `first` on."""
        if self.cursor.uncompared_from is None or first < self.cursor.uncompared_from:
            self.update_cursor(uncompared_from=first)

    def run[R](self, requests: Callable[[], R]) -> R:
        """Return the result of a function that makes requests, and hold no connection meanwhile."""
        (result,) = self.map(lambda each: each(), [requests])
        return result

    def map[T, R](self, request: Callable[[T], R], items: Iterable[T]) -> Iterator[R]:
        """Yield the results of parallel requests in order, up to the first error. That is then raised."""
        threads = ThreadPoolExecutor(max(1, _MAX_REQUESTS >> self.cursor.failures), "deposit-requests")
        release_connection()
        try:
            for future in [threads.submit(request, item) for item in items]:
                yield future.result()
        finally:
            threads.shutdown(cancel_futures=True)

    def map_prefix[T, R](self, request: Callable[[T], R], items: Iterable[T]) -> list[R]:
        """Return the results before the first failure. Raises `ProviderUnavailable` if there are none.

        If a step needed all its requests to succeed, an unreliable provider would never let it end a backlog.
        """
        results: list[R] = []
        try:
            results.extend(self.map(request, items))
        except ProviderUnavailable:
            if not results:
                raise
        return results

    @contextmanager
    def writing(self) -> Iterator[None]:
        """Open a transaction that no other worker of this chain can overlap."""
        with transaction.atomic():
            self._lease.renew()
            yield

    def update_cursor(self, **columns: Any) -> None:
        self._lease.fenced_row().update(**columns)
        for name, value in columns.items():
            setattr(self.cursor, name, value)


class SlowTokens:
    """The tokens that have timed out in one step. The step leaves their other balances unread."""

    def __init__(self) -> None:
        self._tokens: set[str] = set()

    def read[R](self, token: str, request: Callable[[], R | None]) -> R | None:
        """Return the result of a request, which is None if it fails or is left out."""
        if token in self._tokens:
            return None
        began, result = time.monotonic(), request()
        if result is None and token != COIN and time.monotonic() - began >= _SLOW_FAILURE_S:
            self._tokens.add(token)
        return result


@cache
def _get_pacer(chain_id: int, rate: int) -> Pacer:
    return Pacer(rate)

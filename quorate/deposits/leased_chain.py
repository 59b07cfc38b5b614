"""A chain that this worker has leased: parallel requests that keep the lease, and writes that need it."""

import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager
from functools import cache
from typing import Any, TypeVar

from django.db import transaction

from foundation.app_settings import app_settings
from foundation.runtime.leases import Lease
from foundation.runtime.thread_pool import release_connection
from quorate.deposits.models import ChainCursor
from quorate.payments.pacing import Pacer
from quorate.payments.provider import RpcProvider

T = TypeVar("T")
R = TypeVar("R")

# Fewer requests are sent at once after a failure, because the provider may be overloaded.
_MAX_REQUESTS = 8


class LeasedChain:
    """The cursor and the provider of one chain, for one pass. Its methods raise `LeaseLost`."""

    def __init__(self, lease: Lease[ChainCursor]) -> None:
        self._lease, self._renewed = lease, time.monotonic()
        self.cursor, self.chain_id = lease.row, lease.row.chain_id
        pacer = _get_pacer(self.chain_id, app_settings.DEPOSIT_SCAN_RATES.get(self.chain_id, 0))
        self.provider = RpcProvider(self.chain_id, "deposits", pacer)

    def map(self, request: Callable[[T], R], items: Iterable[T]) -> Iterator[R]:
        """Yield the results of parallel requests in order, up to the first error. That is then raised."""
        threads = ThreadPoolExecutor(max(1, _MAX_REQUESTS >> self.cursor.failures), "deposit-requests")
        release_connection()
        try:
            for future in [threads.submit(request, item) for item in items]:
                while wait([future], self._lease.seconds / 4).not_done:
                    self.keep_lease()
                self.keep_lease()
                yield future.result()
        finally:
            threads.shutdown(cancel_futures=True)

    def keep_lease(self) -> None:
        if time.monotonic() - self._renewed > self._lease.seconds / 4:
            self._lease.renew()
            self._renewed = time.monotonic()
            release_connection()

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


@cache
def _get_pacer(chain_id: int, rate: int) -> Pacer:
    return Pacer(rate)

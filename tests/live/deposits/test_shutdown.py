"""A worker that is stopped during a pass loses no deposit, and records no block as skipped."""

from concurrent.futures import ThreadPoolExecutor
from itertools import count

import pytest

from quorate.deposits.models import ChainCursor, TraceGap
from quorate.evm.scanning import leased_chain
from tests.quorate.payments.fake_chain import ETHER

WALLET = f"0x{'a1' * 20}"


def scan_until_stopped(exchange, steps):
    """Refuse new threads after this many steps, as Python does at exit. Return whether that ended a pass."""
    started = count()

    def create_threads(*arguments):
        threads = ThreadPoolExecutor(*arguments)
        if next(started) >= steps:
            threads.shutdown()
        return threads

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(leased_chain, "ThreadPoolExecutor", create_threads)
        try:
            exchange.scan(3)
        except RuntimeError:
            return True
    return False


@pytest.mark.story
@pytest.mark.parametrize("mode", ["full", "selective"])
def test_the_next_worker_completes_a_pass_that_was_stopped_at_any_step(exchange):
    exchange.chain.ask("anvil_setCode", WALLET, f"0x5f5f5f5f3473{exchange.address[2:]}5af1")
    for steps in count():
        exchange.send(WALLET, ETHER)
        exchange.call("issue", 5)
        if not scan_until_stopped(exchange, steps):
            break
        assert ChainCursor.objects.values_list("error", "leased_until").get() == ("", None)
        assert not TraceGap.objects.exists()
        exchange.retry()
        assert exchange.events() == [("confirmed",)] * 2 * (steps + 1)
    assert steps > 3

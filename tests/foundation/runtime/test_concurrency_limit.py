"""Requests with one key wait for their turn, without delaying those with other keys."""

import asyncio

from foundation.runtime.concurrency_limit import MAX_CONCURRENT, run_limited


def test_a_burst_for_one_key_delays_no_other_key():
    async def scenario():
        started, released = [], asyncio.Event()

        async def request(key):
            async def run():
                started.append(key)
                await released.wait()

            await run_limited(key, run)

        tasks = [asyncio.create_task(request(key)) for key in ["busy"] * 20 + ["other"] + [None] * 9]
        await asyncio.sleep(0)
        before = list(started)
        released.set()
        await asyncio.gather(*tasks)
        return before, len(started)

    assert asyncio.run(scenario()) == (["busy"] * MAX_CONCURRENT + ["other"] + [None] * 9, 30)

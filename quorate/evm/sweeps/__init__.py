"""Sweeps, which fund and empty many addresses in batches (docs/api/deposits.md).

A sweep stores its terms and senders, and a worker takes 64 senders at a time through two steps: fund them,
and empty them once the gas is mined. Each step commits its transfers, its Sign request and its senders' rows
together, under the sweep's lease. The second request spans many accounts, which are locked in the order of
their indexes. `tests/live/clients/test_sweeps.py` sweeps 50 addresses on anvil.
"""

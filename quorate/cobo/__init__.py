"""Cobo's wallets and transactions, as a view of addresses, deposits, transfers and Sign requests.

An `Entry` gives a deposit, a transfer or a message its place in one list. The signals `transfer_changed` and
`deposits_changed` update it and emit its events in the transaction of the change, with the status that
`statuses.py` derives.

An `Order` records the use of a `request_id`. With a callback it also stores the signed HTTP request, and
`worker.py` creates the transfer only after the callback has approved it. Until then, there is nothing that
any other worker could sign.

`bin/campaign stories tests/live/cobo` runs the three tested versions of Cobo's SDKs. After a change of the
routes, run `python -m tests.interface.cobo_operations --update`.
"""

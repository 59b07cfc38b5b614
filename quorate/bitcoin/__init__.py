"""Bitcoin addresses, deposits, balances and transfers.

This app has its own tables, and joins the shared state machine through `transfers/driver.py`.

The worker that leases a network's `NetworkCursor` makes three steps:

1. `scanning/scanner.py` undoes replaced blocks and reads new ones. `recording.py` looks a block's scripts and
   outpoints up in indexes, and writes its coins, deposits and events in the transaction that moves the
   cursor.
2. `transfers/tracking.py` compares each open transfer with the recorded spender of its anchor, and
   broadcasts.
3. `scanning/rescans.py` reads up to ten past blocks for each account that has a rescan.

A reservation has no row of its own. It is an input of an attempt that is not void, of a transfer that is
open. `transfers/funding.py` selects coins under the account's lock, in the transaction that creates the
attempt. `freezes.py` takes the same lock. A transfer with a `kind` names no amount, so its speed-ups keep its
coins, and its `outputs` follow the mined transaction.
"""

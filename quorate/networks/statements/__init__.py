"""Statements of balances and movements by block time.

`statement.py` builds statements from the `Source` objects of each kind of network, and has no record of money
of its own. `quorate/evm/statement.py` turns deposits, the parts of outflows, and what each balance reading
leaves `unrecorded` into movements. Transfers add only their ids and notes.

`DayTotals` caches the sums up to each UTC day, so a past balance needs one cached row and about one day's
movements. Every change of the ledger deletes the cached rows from its block's time on, in the same
transaction, so rows may arrive in any order. At the end of a pass, `quorate/evm/scanning/upkeep.py` makes
them again, and dates the rows of older releases.
"""

"""Transfers: their models, and what all networks share.

The state machine (`lifecycle.py`), the results of Sign requests (`attempts.py`), the space of external ids
and the state Restored (`quorate/restore/`) reach a network only through its `Driver` (`drivers.py`). Networks
also share `allocation.py` and `quorate/deposits/changes.py`.
"""

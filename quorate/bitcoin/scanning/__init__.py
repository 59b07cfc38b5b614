"""The scan of raw blocks, which finds the coins of all vaults and what has spent them.

The scan reads raw blocks, because a provider's wallet would be a second database to restore, and an address
index can omit payments unnoticed.
"""

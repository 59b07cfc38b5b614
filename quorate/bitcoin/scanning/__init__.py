"""The scan of raw blocks, which finds the coins of all vaults and what has spent them."""

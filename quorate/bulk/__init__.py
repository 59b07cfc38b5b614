"""Bulk changes, which request the same change in many vaults, and the off-boarding of members."""

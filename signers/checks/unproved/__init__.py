"""The mechanism for vaults that have no proved history (R40)."""

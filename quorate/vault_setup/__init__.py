"""Vaults that have no key yet: the plan for the first key, and the archive of abandoned vaults."""

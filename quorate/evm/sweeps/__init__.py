"""Sweeps, which fund and empty many addresses in batches (docs/api/deposits.md)."""

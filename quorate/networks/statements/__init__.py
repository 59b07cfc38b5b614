"""Statements of balances and movements by block time (docs/development/deposits.md)."""

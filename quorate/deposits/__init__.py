"""Deposits: their models, and what all networks share (docs/development/deposits.md)."""

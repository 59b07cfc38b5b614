"""Deposits: their models, and what all networks share."""

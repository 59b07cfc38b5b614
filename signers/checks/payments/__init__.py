"""Checks of who has requested a payment, and of whether it repeats an earlier payment."""

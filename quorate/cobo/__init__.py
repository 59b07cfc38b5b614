"""Cobo's wallets and transactions, as a view of addresses, deposits, transfers and Sign requests."""

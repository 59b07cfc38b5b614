"""The endpoints for Cobo's wallets, transactions and callback messages."""

"""The pages and forms of outgoing payments, and a vault's balances and history."""

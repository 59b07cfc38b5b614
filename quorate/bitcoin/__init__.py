"""Bitcoin addresses, deposits, balances and transfers (docs/development/bitcoin.md)."""

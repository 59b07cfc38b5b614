"""The scan of EVM chains for deposits and balances (docs/development/deposits.md)."""

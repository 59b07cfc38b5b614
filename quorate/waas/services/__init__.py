"""Services that change environments, wallets, share sets and ceremonies. Each function is one transaction."""

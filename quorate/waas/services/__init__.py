"""Services that change environments, wallets, share sets, ceremonies and backups."""

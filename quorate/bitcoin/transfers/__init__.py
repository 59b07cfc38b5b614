"""Bitcoin transfers. All transactions of a transfer spend its anchor coin, so at most one is mined."""

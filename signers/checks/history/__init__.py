"""A vault's proved history: its entries, and their effects on the node's tables."""

"""The node's tables, each with the rules for changing it."""

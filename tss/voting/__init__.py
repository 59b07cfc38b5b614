"""Holders' votes: verifying the decisions of nodes and passkeys, and counting them."""
